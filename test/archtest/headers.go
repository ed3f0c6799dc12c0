package archtest

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// noHiddenStatements rejects a header such as `if a.calls++; a.denied == h`, in which a reader misses the change of state.
func noHiddenStatements() rule {
	return rule{"a header hides no statement", func(files []source) (lines []string) {
		for _, f := range files {
			for _, line := range f.hiddenStatements {
				lines = append(lines, fmt.Sprintf("%s:%d: the statement in this header declares nothing and assigns nothing that the "+
					"condition reads; put it on a line of its own", f.path, line))
			}
		}
		return lines
	}}
}

// hiddenStatements returns the statements in headers of if and switch that have nothing to do with their condition.
func hiddenStatements(file *ast.File) (hidden []ast.Stmt) {
	ast.Inspect(file, func(n ast.Node) bool {
		statement, condition := header(n)
		if statement != nil && !feeds(statement, condition) {
			hidden = append(hidden, statement)
		}
		return true
	})
	return hidden
}

// header returns the statement of a header, if n has one, and the parts of n that choose the branch.
func header(n ast.Node) (statement ast.Stmt, condition []ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		return n.Init, []ast.Node{n.Cond}
	case *ast.TypeSwitchStmt:
		return n.Init, []ast.Node{n.Assign}
	case *ast.SwitchStmt:
		if n.Tag != nil {
			return n.Init, []ast.Node{n.Tag}
		}
		for _, clause := range n.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				condition = append(condition, e)
			}
		}
		return n.Init, condition
	}
	return nil, nil
}

// feeds reports whether the statement declares something, or assigns something that the condition reads.
func feeds(statement ast.Stmt, condition []ast.Node) bool {
	var assigned []ast.Expr
	switch s := statement.(type) {
	case *ast.AssignStmt:
		if s.Tok == token.DEFINE {
			return true
		}
		assigned = s.Lhs
	case *ast.IncDecStmt:
		assigned = []ast.Expr{s.X}
	}
	return slices.ContainsFunc(assigned, func(target ast.Expr) bool {
		return slices.ContainsFunc(condition, func(part ast.Node) bool { return reads(part, target) })
	})
}

// reads reports whether n contains the expression target.
func reads(n ast.Node, target ast.Expr) (found bool) {
	text := types.ExprString(target)
	ast.Inspect(n, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && types.ExprString(e) == text {
			found = true
		}
		if selector, ok := n.(*ast.SelectorExpr); ok {
			// The name of a field is not a variable of the same name.
			found = found || reads(selector.X, target)
			return false
		}
		return !found
	})
	return found
}
