package layers

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

var (
	// reference matches the name of a document in the repository, with optional section or item
	// numbers.
	reference = regexp.MustCompile(`((?:\.\./|[a-z][a-z-]*/)*[A-Z]+\.md)(?: (\d+)(?:(?:,| and) (\d+))?)?`)
	// externalReference matches the former way of citing documents outside the repository.
	externalReference = regexp.MustCompile(`\b(rules|semantics|invariants?|adapter-protocol|http-api|cli|style|architecture)(\.md)? \(?[A-Z]?\d`)
	// testNamePattern matches the name of a Go test in a document.
	testNamePattern = regexp.MustCompile("`(Test[A-Z][A-Za-z0-9]*)`")
)

// proseFiles returns the contents of the files that contain prose, keyed by their paths from the
// repository root.
func proseFiles(t *testing.T) map[string]string {
	t.Helper()
	root := filepath.Join("..", "..", "..", "..")
	all := map[string]string{}
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && file != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if d.IsDir() || !slices.Contains([]string{".go", ".py", ".md"}, filepath.Ext(file)) {
			return nil
		}
		text, err := os.ReadFile(file)
		rel, _ := filepath.Rel(root, file)
		all[filepath.ToSlash(rel)] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Every reference in the repository can be resolved within the repository.
func TestReferencesResolve(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	all, tests := proseFiles(t), map[string]bool{}
	for name, text := range all {
		if strings.HasSuffix(name, "_test.go") {
			for _, f := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(text, -1) {
				tests[f[1]] = true
			}
		}
	}
	for name, text := range all {
		if name == "cmd/internal/dev/layers/references_test.go" || name == "CHANGELOG.md" {
			continue
		}
		if found := externalReference.FindString(text); found != "" {
			t.Errorf("%s cites %q, which is not in the repository: state the reason, or add the rule to a RULES.md", name, found)
		}
		for _, m := range reference.FindAllStringSubmatch(text, -1) {
			if m[1] == "AGENTS.md" { // a file of the projects that coflux init creates
				continue
			}
			document, ok := all[strings.TrimPrefix(filepath.ToSlash(filepath.Join(filepath.Dir(name), m[1])), "./")]
			if !ok {
				document, ok = all[m[1]] // relative to the root
			}
			if !ok && (strings.HasSuffix(name, ".go") || strings.Contains(text, "]("+m[1])) { // prose may mention "the DESIGN.md of each package"
				t.Errorf("%s refers to %s, which does not exist at that path", name, m[1])
			}
			for _, number := range m[2:] {
				if item := regexp.MustCompile(`(?m)^(## )?` + number + `\. `); ok && number != "" && !item.MatchString(document) {
					t.Errorf("%s refers to %s %s, which does not exist", name, m[1], number)
				}
			}
		}
		if strings.HasSuffix(name, ".md") {
			for _, m := range testNamePattern.FindAllStringSubmatch(text, -1) {
				if !tests[m[1]] {
					t.Errorf("%s refers to test %s, which does not exist", name, m[1])
				}
			}
		}
	}
}
