package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

// reasonFiles lists the files that may compare a field named Reason with a string.
var reasonFiles = []string{
	"cmd/coflux/internal/deploy/localimport.go", // selects a hint; the error of an import has no code
	"cmd/internal/pool/kubernetes_list.go",      // of a pod
	"cmd/internal/runview/fold.go",              // selects what to display; the API has no code
	"consensus/state/reasons.go",                // defines the codes
	"consensus/trust/authority.go",              // of a certificate error
	"node/api/control/bulk.go",                  // groups skipped runs
}

func TestDecisionsUseReasonCodes(t *testing.T) {
	t.Parallel()
	for _, s := range sources(t) {
		if s.isTest() || slices.Contains(reasonFiles, s.dir+"/"+s.name) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if comparesReason(n) {
				t.Errorf("%s: use a code, such as Result.ReasonCode, instead of the text of a reason", s.location(n.Pos()))
			}
			return true
		})
	}
}

func TestComparesReason(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]bool{
		`e.Result.Reason == "it was rerun"`:    true,
		`state.ReasonRerun.Text() != r.Reason`: true,
		`strings.HasPrefix(r.Reason, "it ")`:   true,
		`r.ReasonCode() == state.ReasonRerun`:  false,
		`r.Reason != ""`:                       false,
		`a.Reason == b.Reason`:                 false,
		`s.End.Reason == StreamComplete`:       false,
	} {
		expr, err := parser.ParseExpr(code)
		if err != nil {
			t.Fatal(err)
		}
		if got := comparesReason(expr); got != want {
			t.Errorf("comparesReason(%s) = %v, want %v", code, got, want)
		}
	}
}

var (
	stringSearch = regexp.MustCompile(`^strings\.(Has|Cut|Contains|Index|EqualFold)|MatchString$`)
	streamEnd    = regexp.MustCompile(`\b(End|end|ending)$`) // its Reason is a code
)

// comparesReason reports whether n depends on the wording of a field named Reason.
func comparesReason(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && isReason(n.X) != isReason(n.Y) &&
			!slices.Contains([]string{`""`, "nil"}, types.ExprString(n.Y))
	case *ast.SwitchStmt:
		return isReason(n.Tag)
	case *ast.CallExpr:
		return len(n.Args) > 0 && isReason(n.Args[0]) && stringSearch.MatchString(types.ExprString(n.Fun))
	}
	return false
}

func isReason(e ast.Expr) bool {
	field, ok := e.(*ast.SelectorExpr)
	return ok && field.Sel.Name == "Reason" && !streamEnd.MatchString(types.ExprString(field.X))
}
