package layers

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// isPure reports whether the results of a package must depend only on its arguments. Time and
// randomness are passed in as arguments too.
func isPure(dir string) bool {
	pure := patterns{
		"consensus/state", "scheduler/...",
		"!scheduler/cron", "!scheduler/holidays", "!scheduler/timezones", "!scheduler/internal/rig",
	}
	return pure.contain(dir)
}

// impureImports lists the packages that pure packages must not import.
var impureImports = []string{"os", "net", "net/http", "math/rand", "crypto/rand", "syscall", "os/exec", "golang.org/x/sys/unix"}

// goroutinesAllowed lists the files in pure packages that may start a goroutine, because it exits
// before their functions return and affects no result.
var goroutinesAllowed = []string{"consensus/state/snapshot.go"}

// allowedNames lists the names that pure packages may use from each of these packages. The other
// names read the clock or the global random source.
var allowedNames = map[string][]string{
	"time":         {"Duration", "Time", "Millisecond", "Second", "Minute", "Hour", "UnixMilli", "Unix", "Parse", "DateOnly", "Weekday", "Saturday", "Sunday"},
	"math/rand/v2": {"Rand", "New", "NewPCG", "NewChaCha8", "Source"},
}

func TestPurePackages(t *testing.T) {
	t.Parallel()
	for _, s := range sources(t) {
		if s.isTest() || !isPure(s.dir) {
			continue
		}
		names := map[string][]string{} // import name in this file -> allowed names
		for _, p := range imports(s) {
			if slices.Contains(impureImports, p) {
				t.Errorf("%s/%s imports %s: results in a pure package must depend only on arguments", s.dir, s.name, p)
			}
			if allowed, ok := allowedNames[p]; ok {
				names[importName(s, p)] = allowed
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				if slices.Contains(goroutinesAllowed, s.dir+"/"+s.name) {
					return true
				}
				t.Errorf("%s: goroutine in a pure package", s.location(n.Pos()))
			case *ast.SelectorExpr:
				x, ok := n.X.(*ast.Ident)
				if !ok {
					return true
				}
				if allowed, ok := names[x.Name]; ok && !slices.Contains(allowed, n.Sel.Name) {
					t.Errorf("%s: %s.%s: time and randomness must be passed in as arguments", s.location(n.Pos()), x.Name, n.Sel.Name)
				}
			}
			return true
		})
	}
}

func importName(s source, p string) string {
	for _, spec := range s.file.Imports {
		if strings.Trim(spec.Path.Value, `"`) == p && spec.Name != nil {
			return spec.Name.Name
		}
	}
	if p == "math/rand/v2" {
		return "rand"
	}
	return p[strings.LastIndexByte(p, '/')+1:]
}
