package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/coflux-mesh/coflux"

// source is one Go file of the repository.
type source struct {
	dir, name string // relative to the repository
	lines     int
	file      *ast.File
	fset      *token.FileSet
}

func (s source) location(pos token.Pos) string {
	return path.Join(s.dir, s.name) + ":" + strconv.Itoa(s.fset.Position(pos).Line)
}

func (s source) isTest() bool { return strings.HasSuffix(s.name, "_test.go") }

// sources returns every Go file in the repository. The tests share them, and must not modify them.
func sources(t *testing.T) []source {
	t.Helper()
	all, err := sharedSources()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var sharedSources = sync.OnceValues(parseSources)

func parseSources() ([]source, error) {
	root := filepath.Join("..", "..", "..", "..")
	if _, err := os.Stat(filepath.Join(root, "go.mod")); err != nil {
		return nil, err
	}
	var all []source
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); file != root && (strings.HasPrefix(name, ".") || name == "testdata") {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(file, ".go") {
			return nil
		}
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		fset := token.NewFileSet()
		parsed, err := parser.ParseFile(fset, file, data, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, file)
		if err != nil {
			return err
		}
		dir, name := path.Split(filepath.ToSlash(rel))
		all = append(all, source{strings.TrimSuffix(dir, "/"), name, strings.Count(string(data), "\n"), parsed, fset})
		return nil
	})
	return all, err
}

func imports(s source) []string {
	var out []string
	for _, spec := range s.file.Imports {
		p, _ := strconv.Unquote(spec.Path.Value)
		out = append(out, p)
	}
	return out
}

func TestEveryPackageHasOneComment(t *testing.T) {
	t.Parallel()
	comments, tests := map[string]int{}, map[string]bool{}
	for _, s := range sources(t) {
		if s.isTest() {
			tests[s.dir] = true
			continue
		}
		comments[s.dir] += 0
		if s.file.Doc != nil && !strings.HasPrefix(s.file.Doc.Text(), "Code generated") {
			comments[s.dir]++
		}
	}
	for dir, n := range comments {
		if n != 1 {
			t.Errorf("package %s has %d package comments, want one", dir, n)
		}
	}
	for dir := range tests {
		if _, hasCode := comments[dir]; !hasCode {
			t.Errorf("package %s has only tests and no package comment: add a doc.go", dir)
		}
	}
}

func TestNoInit(t *testing.T) {
	t.Parallel()
	for _, s := range sources(t) {
		if strings.HasPrefix(s.location(s.file.Pos()), "pyexec/supervisor/main.go:") {
			continue // only init() can keep main() on the main thread
		}
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s: init() is not allowed: declare registries as slice literals", s.location(f.Pos()))
			}
		}
	}
}

// A template calls methods by name, so the linker must keep every exported method of a program that
// executes one. That adds a tenth to its size, and slows down every link.
func TestNoTemplates(t *testing.T) {
	t.Parallel()
	for _, s := range sources(t) {
		for _, p := range imports(s) {
			if p == "html/template" || p == "text/template" {
				t.Errorf("%s imports %s: see node/docs/layout.go for an alternative", s.location(s.file.Pos()), p)
			}
		}
	}
}
