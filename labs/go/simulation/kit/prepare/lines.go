package main

import (
	"fmt"
	"go/ast"
	"go/token"
)

// withLines returns a file with the calls of kit/lines. Its line n gets the number offset+n.
func withLines(source []byte, offset int) []byte {
	return edited(source, "labLines_", "labs/kit/lines", func(files *token.FileSet, file *ast.File) []insertion {
		m := marker{files: files, offset: offset}
		ast.Inspect(file, m.visit)
		return m.found
	})
}

type marker struct {
	files  *token.FileSet
	offset int
	found  []insertion
}

// mark inserts a call at a position, which notes the line of another position.
func (m *marker) mark(at, line token.Pos) {
	number := m.offset + m.files.PositionFor(line, false).Line
	m.found = append(m.found, insertion{at, fmt.Sprintf("labLines_.Run(%d);", number)})
}

// markBlock notes a line whenever a block is entered.
func (m *marker) markBlock(block *ast.BlockStmt, line token.Pos) {
	if block != nil {
		m.mark(block.Lbrace+1, line)
	}
}

func (m *marker) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.FuncDecl:
		m.markBlock(node.Body, node.Pos())
	case *ast.FuncLit:
		m.markBlock(node.Body, node.Pos())
	case *ast.ForStmt: // a later turn may be in another step
		m.markBlock(node.Body, node.Pos())
	case *ast.RangeStmt:
		m.markBlock(node.Body, node.Pos())
	case *ast.CaseClause:
		m.mark(node.Colon+1, node.Pos())
	case *ast.CommClause:
		m.mark(node.Colon+1, node.Pos())
	case *ast.IfStmt:
		m.markElse(node.Else)
	case *ast.LabeledStmt:
		if needsItsLabel(node.Stmt) {
			m.mark(node.Pos(), node.Stmt.Pos())
			return true
		}
	}
	for _, statement := range statementsOf(node) {
		switch statement.(type) {
		case *ast.CaseClause, *ast.CommClause, *ast.EmptyStmt, *ast.LabeledStmt:
		default:
			m.mark(statement.Pos(), statement.Pos())
		}
	}
	return true
}

func (m *marker) markElse(branch ast.Stmt) {
	switch branch := branch.(type) {
	case *ast.BlockStmt:
		m.markBlock(branch, branch.Pos())
	case *ast.IfStmt: // "else if c {}" becomes "else { Run(); if c {} }"
		m.found = append(m.found, insertion{branch.Pos(), "{"}, insertion{branch.End(), "}"})
		m.mark(branch.Pos(), branch.Pos())
	}
}

// needsItsLabel reports whether a break or a continue can name a statement. Nothing may come between it and its label.
func needsItsLabel(statement ast.Stmt) bool {
	switch statement.(type) {
	case *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
		return true
	}
	return false
}
