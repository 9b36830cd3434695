package main

import (
	"fmt"
	"go/ast"
	"go/token"
)

const alias = "labLockstep_"

// withHooks returns a file with the calls of kit/lockstep.
func withHooks(source []byte) []byte {
	return edited(source, alias, "labs/kit/lockstep", func(_ *token.FileSet, file *ast.File) (found []insertion) {
		for _, declaration := range file.Decls {
			found = append(found, hooksOf(declaration, file.Name.Name+"."+nameOf(declaration))...)
		}
		return found
	})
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
