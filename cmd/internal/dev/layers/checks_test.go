package layers

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// CI scripts select tests by their names. After a rename, such a pattern would silently
// select fewer tests.
func TestScriptPatternsMatchTests(t *testing.T) {
	t.Parallel()
	const root = "../../../.."
	var names []byte
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.isTest() && strings.HasPrefix(f.Name.Name, "Test") {
				names = append(names, f.Name.Name+"\n"...)
			}
		}
	}
	selector := regexp.MustCompile(` -run (?:'([^']+)'|([A-Z][a-z]\w+))`)
	scripts, _ := filepath.Glob(filepath.Join(root, ".ci", "*"))
	checked := 0
	for _, script := range scripts {
		data, _ := os.ReadFile(script) // directories have no patterns
		for _, match := range selector.FindAllStringSubmatch(string(data), -1) {
			for alternative := range strings.SplitSeq(match[1]+match[2], "|") {
				checked++
				if !regexp.MustCompile("(?m)" + alternative).Match(names) {
					t.Errorf(".ci/%s: the pattern %s matches no test", filepath.Base(script), alternative)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("found no patterns in the CI scripts")
	}
}
