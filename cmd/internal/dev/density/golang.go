package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	lineWidth = 120
	tabWidth  = 4
)

// checkGo returns the findings in the syntax of a file, and those of its added lines that are too long.
func checkGo(root, file string, added lines) ([]finding, error) {
	positions := token.NewFileSet()
	tree, err := parser.ParseFile(positions, filepath.Join(root, file), nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	findings, err := checkLength(root, file, added)
	report := func(pos token.Pos, message string) {
		findings = append(findings, finding{file, positions.Position(pos).Line, message})
	}
	for node := range ast.Preorder(tree) {
		switch node := node.(type) {
		case *ast.IfStmt:
			if node.Init != nil && !usesAny(node.Cond, assignedBy(node.Init)) {
				report(node.If, unrelatedInit)
			}
		case *ast.BinaryExpr:
			for _, operand := range []ast.Expr{node.X, node.Y} {
				inner, isBinary := operand.(*ast.BinaryExpr)
				if isBinary && node.Op == token.LOR && inner.Op == token.LAND {
					report(inner.OpPos, mixedOperators)
				}
			}
		case *ast.AssignStmt:
			isSwap := node.Tok == token.ASSIGN && slices.Equal(sortedTexts(node.Lhs), sortedTexts(node.Rhs))
			if len(node.Rhs) > 1 && !isSwap {
				report(node.TokPos, multipleAssign)
			}
		case *ast.ValueSpec:
			if len(node.Values) > 1 {
				report(node.Pos(), multipleAssign)
			}
		}
	}
	return findings, err
}

// assignedBy returns the expressions that a statement assigns to.
func assignedBy(statement ast.Stmt) []ast.Expr {
	switch statement := statement.(type) {
	case *ast.AssignStmt:
		return statement.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{statement.X}
	}
	return nil
}

// usesAny reports whether condition contains one of the targets.
func usesAny(condition ast.Expr, targets []ast.Expr) bool {
	texts := sortedTexts(targets)
	fields := map[ast.Expr]bool{} // the field in r.name is not the variable name
	for node := range ast.Preorder(condition) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			fields[selector.Sel] = true
		}
		expression, ok := node.(ast.Expr)
		if ok && !fields[expression] && slices.Contains(texts, types.ExprString(expression)) {
			return true
		}
	}
	return false
}

func sortedTexts(expressions []ast.Expr) []string {
	var texts []string
	for _, expression := range expressions {
		texts = append(texts, types.ExprString(expression))
	}
	slices.Sort(texts)
	return texts
}

// checkLength returns the added lines that are too long, and that golines would break.
func checkLength(root, file string, added lines) ([]finding, error) {
	var long []finding
	for number, text := range added {
		if utf8.RuneCountInString(text)+(tabWidth-1)*strings.Count(text, "\t") > lineWidth {
			long = append(long, finding{file, number, longLine})
		}
	}
	if len(long) == 0 {
		return nil, nil
	}
	widths := []string{"-m", strconv.Itoa(lineWidth), "-t", strconv.Itoa(tabWidth)}
	options := []string{"--base-formatter=gofmt", "--no-reformat-tags", "--no-ignore-generated", file}
	formatted, err := run(root, "golines", append(widths, options...)...)
	if err != nil {
		return nil, err
	}
	kept := map[string]bool{}
	for line := range strings.Lines(formatted) {
		kept[withoutSpaces(line)] = true
	}
	return slices.DeleteFunc(long, func(f finding) bool { return kept[withoutSpaces(added[f.line])] }), nil
}
