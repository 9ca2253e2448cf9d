package mutation

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// staleMessage returns the failure message for a row that no longer matches the code.
func staleMessage(t testing.TB, b Bug, reason error) string {
	subtest := regexp.QuoteMeta(strings.ReplaceAll(b[0], " ", "_"))
	return fmt.Sprintf(`mutation %q is stale: %v
Update its row in mutation_test.go so that it injects the same bug into the current code. Verify
that a test still catches it:
	%s`, b[0], reason, commandLine(t, "DetectsMutations/^"+subtest+"$"))
}

// CheckSource fails for each bug whose text does not occur exactly once in its file, or that names
// a test that does not exist. It only reads files, so it is fast enough for every test run.
func (s Suite) CheckSource(t testing.TB) {
	root := repoRoot(t)
	tests := testNames(t, root, s.Packages...)
	checkTests := func(pattern string) error {
		for _, prefix := range identifier.FindAllString(pattern, -1) {
			if !slices.ContainsFunc(tests, func(name string) bool { return strings.HasPrefix(name, "Test"+prefix) }) {
				return fmt.Errorf("no test in %v has a name that starts with Test%s", s.Packages, prefix)
			}
		}
		return nil
	}
	if err := checkTests(s.DefaultTests); err != nil {
		t.Errorf("%v: update the default tests of the suite in mutation_test.go", err)
	}
	for i, b := range s.Bugs {
		if slices.ContainsFunc(s.Bugs[:i], func(other Bug) bool { return other[0] == b[0] }) {
			t.Errorf("two mutations are named %q", b[0])
		}
		_, _, err := b.apply(root)
		if err = cmp.Or(err, checkTests(b[1])); err != nil {
			t.Error(staleMessage(t, b, err))
		}
	}
}

var (
	identifier = regexp.MustCompile(`\w+`)
	testFunc   = regexp.MustCompile(`\nfunc (Test\w+)`)
)

// testNames returns the names of the tests in the packages.
func testNames(t testing.TB, root string, packages ...string) (names []string) {
	for _, pkg := range packages {
		files, _ := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range testFunc.FindAllSubmatch(data, -1) {
				names = append(names, string(match[1]))
			}
		}
	}
	return names
}

// CheckTypes fails for each bug that makes its Go package fail to compile. It type-checks in
// process against the export data of the dependencies, which is much faster than a build per bug.
func (s Suite) CheckTypes(t testing.TB) {
	root := repoRoot(t)
	c := newTypeChecker(t, root, s.Bugs)
	for _, b := range s.Bugs {
		_, mutated, err := b.apply(root)
		if err == nil && path.Ext(b[2]) == ".go" {
			err = c.check(filepath.Join(root, b[2]), mutated)
		}
		if err != nil {
			t.Error(staleMessage(t, b, err))
		}
	}
}

type typeChecker struct {
	fset     *token.FileSet
	importer types.Importer
	sources  map[string][]string  // the Go files of a package, by directory
	parsed   map[string]*ast.File // by path
}

func newTypeChecker(t testing.TB, root string, bugs []Bug) *typeChecker {
	cmd := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-json=ImportPath,Dir,GoFiles,Export")
	for _, b := range bugs {
		if path.Ext(b[2]) == ".go" {
			cmd.Args = append(cmd.Args, "./"+path.Dir(b[2]))
		}
	}
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	c := &typeChecker{fset: token.NewFileSet(), sources: map[string][]string{}, parsed: map[string]*ast.File{}}
	exports := map[string]string{}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var pkg struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		if err := dec.Decode(&pkg); err != nil {
			t.Fatalf("go list: %v", err)
		}
		exports[pkg.ImportPath], c.sources[pkg.Dir] = pkg.Export, pkg.GoFiles
	}
	c.importer = importer.ForCompiler(c.fset, "gc", func(importPath string) (io.ReadCloser, error) {
		return os.Open(exports[importPath])
	})
	return c
}

// check type-checks a file with the given content. For speed, the other files of its package
// contribute only their declarations.
func (c *typeChecker) check(file, content string) error {
	mutated, err := parser.ParseFile(c.fset, file, content, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	dir, files := filepath.Dir(file), []*ast.File{mutated}
	for _, name := range c.sources[dir] {
		other := filepath.Join(dir, name)
		if other == file {
			continue
		}
		if c.parsed[other] == nil {
			if c.parsed[other], err = parser.ParseFile(c.fset, other, nil, parser.SkipObjectResolution); err != nil {
				return err
			}
			for _, decl := range c.parsed[other].Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok {
					fn.Body = nil
				}
			}
		}
		files = append(files, c.parsed[other])
	}
	var errs []error
	config := types.Config{Importer: c.importer, Error: func(err error) {
		// Missing bodies, and the imports that only they use, are soft errors.
		if e := err.(types.Error); !e.Soft || c.fset.File(e.Pos).Name() == file {
			errs = append(errs, err)
		}
	}}
	_, _ = config.Check(dir, c.fset, files, nil)
	return errors.Join(errs...)
}
