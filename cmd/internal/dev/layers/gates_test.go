package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

// schemaFiles lists the files that implement schema numbers. All others use the version gates.
var schemaFiles = []string{
	"consensus/state/downgrade.go",
	"consensus/state/formats.go",
	"consensus/state/features.go",
	"consensus/state/members.go",
	"consensus/state/releases.go",
	"consensus/state/schema.go",
	"consensus/state/scratch.go",
	"node/mesh/gossip/member.go",
	"node/upgrade/upgrade.go",
	"node/upgrade/defaults.go",
	"scheduler/migrate/cron.go",
	"scheduler/migrate/members.go",
	"scheduler/requests.go",
	"scheduler/core/downgrade.go",
	"scheduler/core/schema.go",
	"scheduler/membership/schema.go",
	"scheduler/sessions/versions.go",
	"scheduler/unknown.go",
}

func TestVersionChecksUseGates(t *testing.T) {
	t.Parallel()
	for _, s := range sources(t) {
		if s.isTest() || slices.Contains(schemaFiles, s.dir+"/"+s.name) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if bypassesGates(n) {
				t.Errorf("%s: use a gate in consensus/state/features.go instead of a schema number", s.location(n.Pos()))
			}
			return true
		})
	}
}

func TestBypassesGates(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]bool{
		`v.Schema() >= 4`:                           true,
		`probeSchema > n`:                           true,
		`max(s.Schema, 1) < n`:                      true,
		`m.Schema == 4`:                             true,
		`m.Supports(3)`:                             true,
		`v.OutdatedNodes(3)`:                        true,
		`state.Format{Schema: 4}`:                   true,
		`state.FeatureProbes.SupportedBy(s.Schema)`: false,
		`m.Schema != old.Schema`:                    false,
		`m.SchemaAt > m.JoinedAt`:                   false,
		`len(p.Schema) > 0`:                         false, // a JSON Schema
		`in.Schema == ""`:                           false,
	} {
		expr, err := parser.ParseExpr(code)
		if err != nil {
			t.Fatal(err)
		}
		if got := bypassesGates(expr); got != want {
			t.Errorf("bypassesGates(%s) = %v, want %v", code, got, want)
		}
	}
}

// bypassesGates reports whether n compares a schema number or defines a gate.
func bypassesGates(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		switch n.Op {
		case token.LSS, token.LEQ, token.GTR, token.GEQ:
			return isSchema(n.X) || isSchema(n.Y)
		case token.EQL, token.NEQ:
			literal, ok := n.Y.(*ast.BasicLit)
			return ok && literal.Kind == token.INT && isSchema(n.X)
		}
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		return ok && len(n.Args) == 1 && (method.Sel.Name == "Supports" || method.Sel.Name == "OutdatedNodes")
	case *ast.CompositeLit:
		return n.Type != nil && types.ExprString(n.Type) == "state.Format"
	}
	return false
}

// isSchema reports whether e is named like a schema number.
func isSchema(e ast.Expr) bool {
	if call, ok := e.(*ast.CallExpr); ok {
		if slices.Contains([]string{"min", "max", "int", "int64"}, types.ExprString(call.Fun)) {
			return slices.ContainsFunc(call.Args, isSchema)
		}
		e = call.Fun
	}
	return strings.HasSuffix(strings.ToLower(types.ExprString(e)), "schema")
}
