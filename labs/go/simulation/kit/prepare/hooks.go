package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"sort"
)

const alias = "labLockstep_"

type insertion struct {
	at   token.Pos
	text string
}

// withHooks returns a file with the calls of kit/lockstep. All its code keeps its line, but not its column: a line
// directive could change the meaning of its loops. A file with a syntax error stays as it is.
func withHooks(source []byte) []byte {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", source, parser.SkipObjectResolution)
	if err != nil {
		return source
	}
	var insertions []insertion
	for _, declaration := range file.Decls {
		insertions = append(insertions, hooksOf(declaration, file.Name.Name+"."+nameOf(declaration))...)
	}
	sort.SliceStable(insertions, func(i, j int) bool { return insertions[i].at < insertions[j].at })
	name := alias
	if len(insertions) == 0 {
		name = "_" // the import still makes the simulation begin before the variables of this file are set
	}
	imported := insertion{file.Name.End(), fmt.Sprintf("; import %s %q", name, "labs/kit/lockstep")}

	var result []byte
	copied := 0
	for _, each := range append([]insertion{imported}, insertions...) {
		place := files.PositionFor(each.at, false)
		result = append(append(result, source[copied:place.Offset]...), each.text...)
		copied = place.Offset
	}
	return append(result, source[copied:]...)
}

func hooksOf(declaration ast.Decl, name string) (found []insertion) {
	insert := func(at token.Pos, call string) { found = append(found, insertion{at, alias + "." + call + ";"}) }
	hook, locks := "Lock", 0
	if !hasUnlock(declaration) {
		hook = "LockForCaller"
	}
	ast.Inspect(declaration, func(node ast.Node) bool {
		switch loop := node.(type) {
		case *ast.RangeStmt:
			insert(loop.Body.Lbrace+1, "CountedTurn()")
		case *ast.ForStmt:
			if loop.Post != nil && loop.Cond != nil {
				insert(loop.Body.Lbrace+1, "CountedTurn()")
			} else {
				insert(loop.Body.Lbrace+1, "Turn()")
			}
		}
		for _, statement := range statementsOf(node) {
			if jump, isJump := statement.(*ast.BranchStmt); isJump && jump.Tok == token.GOTO {
				insert(statement.Pos(), "Turn()")
			} else if _, isGo := statement.(*ast.GoStmt); isGo {
				insert(statement.Pos(), "Go()")
			} else if isLock(statement) {
				locks++
				insert(statement.Pos(), fmt.Sprintf(`%s("%s#%d")`, hook, name, locks))
			}
		}
		return true
	})
	return found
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

func isLock(statement ast.Stmt) bool {
	expression, isExpression := statement.(*ast.ExprStmt)
	if !isExpression {
		return false
	}
	call, isCall := expression.X.(*ast.CallExpr)
	if !isCall || len(call.Args) > 0 {
		return false
	}
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	return isMethod && (method.Sel.Name == "Lock" || method.Sel.Name == "RLock")
}

func hasUnlock(declaration ast.Decl) (found bool) {
	ast.Inspect(declaration, func(node ast.Node) bool {
		name, isName := node.(*ast.Ident)
		found = found || isName && (name.Name == "Unlock" || name.Name == "RUnlock")
		return true
	})
	return found
}

// nameOf returns "PBServer.Get" for that method.
func nameOf(declaration ast.Decl) string {
	function, isFunction := declaration.(*ast.FuncDecl)
	if !isFunction {
		return "var"
	}
	receiver := ""
	if function.Recv != nil && len(function.Recv.List) > 0 {
		ast.Inspect(function.Recv.List[0].Type, func(node ast.Node) bool {
			if name, isName := node.(*ast.Ident); isName && receiver == "" {
				receiver = name.Name + "."
			}
			return true
		})
	}
	return receiver + function.Name.Name
}
