package layers

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	// developmentDirs matches the packages that are only for tests, benchmarks and releases.
	developmentDirs = regexp.MustCompile(`^cmd/internal/(bench|dev/)|/simulation|/testkit|test$`)
	// capName matches the name of a constant that caps something.
	capName = regexp.MustCompile(`^(max|retained)[A-Z]|Max(imum|[^a-z]|$)|(Limit|Quota|Cap|[bB]atchSize|PageSize)$|MAX_|LIMIT|_SIZE$`)
	// scriptConstant matches a numeric constant of the web UI.
	scriptConstant = regexp.MustCompile(`const ([A-Z_]+) = (\d[^;,]*)`)
)

type declaredConstant struct {
	file, scope string
	expr        ast.Expr
	isCap       bool
}

// constants has the keys package.name, package.function.name, and for the web UI dir/file.NAME.
// Type checking would take many seconds, so it is built from syntax alone.
type constants map[string]*declaredConstant

// findConstants returns the constants of the nodes, the CLI and the web UI. One is a cap if its name
// says so, or if Go code uses it as the upper bound of a length.
func findConstants(t *testing.T) constants {
	all := constants{}
	var bounds []string
	for _, s := range sources(t) {
		if s.isTest() || developmentDirs.MatchString(s.dir) {
			continue
		}
		for _, decl := range s.file.Decls {
			pkg := path.Base(s.dir)
			scope := pkg
			if f, ok := decl.(*ast.FuncDecl); ok {
				scope += "." + f.Name.Name
			}
			for n := range ast.Preorder(decl) {
				if name := lengthBound(n); name != "" {
					bounds = append(bounds, name, pkg+"."+name, scope+"."+name)
				}
				if d, ok := n.(*ast.GenDecl); ok && d.Tok == token.CONST {
					all.add(t, path.Join(s.dir, s.name), scope, d)
				}
			}
		}
	}
	for _, key := range bounds {
		if c := all[key]; c != nil {
			c.isCap = true
		}
	}
	if err := all.addScripts(os.DirFS("../../../../node/ui/static")); err != nil {
		t.Fatal(err)
	}
	return all
}

func (all constants) add(t *testing.T, file, scope string, d *ast.GenDecl) {
	for _, spec := range d.Specs {
		spec := spec.(*ast.ValueSpec)
		for i, expr := range spec.Values {
			if strings.ContainsAny(types.ExprString(expr), "\"`") {
				continue
			}
			name := spec.Names[i].Name
			key := scope + "." + name
			if other := all[key]; other != nil && other.isCap {
				t.Errorf("%s and %s both declare %s: rename one", file, other.file, key)
			}
			all[key] = &declaredConstant{file, scope, expr, capName.MatchString(name)}
		}
	}
}

func (all constants) addScripts(static fs.FS) error {
	return fs.WalkDir(static, ".", func(file string, _ fs.DirEntry, err error) error {
		scope, isScript := strings.CutSuffix(file, ".js")
		if err != nil || !isScript || strings.HasPrefix(file, "vendor/") {
			return err
		}
		text, err := fs.ReadFile(static, file)
		for _, m := range scriptConstant.FindAllStringSubmatch(string(text), -1) {
			expr, _ := parser.ParseExpr(m[2]) // it has no value unless it is also valid Go
			all[scope+"."+m[1]] = &declaredConstant{file, scope, expr, capName.MatchString(m[1])}
		}
		return err
	})
}

// lengthBound returns the text of N in len(x) > N, len(x) >= N and min(len(x), N), or "".
func lengthBound(n ast.Node) string {
	var length, bound ast.Expr
	if b, ok := n.(*ast.BinaryExpr); ok && (b.Op == token.GTR || b.Op == token.GEQ) {
		length, bound = b.X, b.Y
	} else if args := argumentsOf(n, "min"); len(args) == 2 {
		length, bound = args[0], args[1]
	}
	if argumentsOf(length, "len") == nil {
		return ""
	}
	return types.ExprString(bound)
}

func argumentsOf(n ast.Node, builtin string) []ast.Expr {
	if call, ok := n.(*ast.CallExpr); ok {
		if name, ok := call.Fun.(*ast.Ident); ok && name.Name == builtin {
			return call.Args
		}
	}
	return nil
}

var durations = map[string]time.Duration{"time.Millisecond": time.Millisecond, "time.Second": time.Second, "time.Minute": time.Minute, "time.Hour": time.Hour}

// value evaluates an integer constant.
func (all constants) value(key string) (int64, bool) {
	if c := all[key]; c != nil {
		return constant.Int64Val(constant.ToInt(all.evaluate(c.scope, c.expr)))
	}
	d, ok := durations[key]
	return int64(d), ok
}

func (all constants) evaluate(scope string, expr ast.Expr) constant.Value {
	switch e := ast.Unparen(expr).(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(e.Value, e.Kind, 0)
	case *ast.Ident, *ast.SelectorExpr:
		pkg, _, _ := strings.Cut(scope, ".")
		for _, prefix := range []string{scope + ".", pkg + ".", ""} {
			if n, ok := all.value(prefix + types.ExprString(e)); ok {
				return constant.MakeInt64(n)
			}
		}
	case *ast.BinaryExpr:
		x, y := all.evaluate(scope, e.X), all.evaluate(scope, e.Y)
		if bits, ok := constant.Uint64Val(constant.ToInt(y)); ok && e.Op == token.SHL {
			return constant.Shift(x, e.Op, uint(bits))
		}
		if slices.Contains([]token.Token{token.ADD, token.SUB, token.MUL, token.QUO}, e.Op) {
			return constant.BinaryOp(x, e.Op, y)
		}
	}
	return constant.MakeUnknown()
}
