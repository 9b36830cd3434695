package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"sort"
)

type insertion struct {
	at   token.Pos
	text string
}

// edited returns a file with the insertions that find chooses, and with an import of the package that they call.
//
// All its code keeps its line, but not its column: a line directive could change the meaning of its loops. A file with a
// syntax error stays as it is.
func edited(source []byte, name, path string, find func(*token.FileSet, *ast.File) []insertion) []byte {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, parser.SkipObjectResolution)
	if err != nil {
		return source
	}
	insertions := find(files, file)
	sort.SliceStable(insertions, func(i, j int) bool { return insertions[i].at < insertions[j].at })
	if len(insertions) == 0 {
		name = "_" // the import still makes the simulation begin before the variables of this file are set
	}
	imported := insertion{file.Name.End(), fmt.Sprintf("; import %s %q", name, path)}

	var result []byte
	copied := 0
	for _, each := range append([]insertion{imported}, insertions...) {
		place := files.PositionFor(each.at, false)
		result = append(append(result, source[copied:place.Offset]...), each.text...)
		copied = place.Offset
	}
	return append(result, source[copied:]...)
}

// statementsOf returns the statements directly in a node before which there is room for another one.
func statementsOf(node ast.Node) []ast.Stmt {
	switch node := node.(type) {
	case *ast.BlockStmt:
		return node.List
	case *ast.CaseClause:
		return node.Body
	case *ast.CommClause:
		return node.Body
	case *ast.LabeledStmt:
		return []ast.Stmt{node.Stmt}
	}
	return nil
}
