package bundle

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// The files that nodes do not import cannot be run to find their workflows, because an import may have
// effects. So this file reads their text, and is used only for warnings.

var (
	stringOrComment = regexp.MustCompile(`(?s)""".*?"""|'''.*?'''|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|#[^\n]*`)
	importAlias     = regexp.MustCompile(`(\w+)\s+as\s+(\w+)`)
	assignment      = regexp.MustCompile(`(?m)^(\w+)\s*(?::[^=\n]*)?=\s*(?:[\w.]*partial\(\s*)?(?:\w+\.)*(\w+)\s*(?:$|[,)]|\(\s*(?:\)|\w+\s*=))`)
	function        = regexp.MustCompile(`(?m)^(?:async\s+)?def\s+(\w+).*(?:\n(?:[ \t)].*)?$)*`)
	use             = regexp.MustCompile(`(?m)^\s*@(?:\w+\.)*(\w+)\s*(?:\(|$)|(\w+)\(`)
	// definition matches a decorator, or a top-level call that is given a function.
	definition = regexp.MustCompile(`(?m)^\s*@(?:\w+\.)*(\w+)\s*(?:\(|$)|^(?:\w+\s*=\s*)?(?:\w+\.)*(\w+)\((?:\s*[A-Za-z_][\w.]*\s*[,)]|.*\)\()`)
)

// WorkflowFiles returns the Python files that appear to define a workflow. It follows the decorator
// through the aliases and wrappers in all of the files.
func WorkflowFiles(dir string, files []string) (found []string) {
	derived, applied := map[string][]string{}, map[string][]string{} // names by their source; names by file
	for _, file := range files {
		if !strings.HasSuffix(file, ".py") {
			continue
		}
		source, _ := os.ReadFile(filepath.Join(dir, filepath.FromSlash(file))) // an unreadable file defines nothing
		code := stringOrComment.ReplaceAllString(cleanSource(source), `""`)
		code = strings.ReplaceAll(code, `""`+"\n", "\n")
		for _, m := range importAlias.FindAllStringSubmatch(code, -1) {
			derived[m[1]] = append(derived[m[1]], m[2])
		}
		for _, m := range assignment.FindAllStringSubmatch(code, -1) {
			derived[m[2]] = append(derived[m[2]], m[1])
		}
		for _, m := range function.FindAllStringSubmatch(code, -1) {
			for _, used := range use.FindAllStringSubmatch(m[0], -1) {
				derived[used[1]+used[2]] = append(derived[used[1]+used[2]], m[1])
			}
		}
		for _, m := range definition.FindAllStringSubmatch(code, -1) {
			applied[file] = append(applied[file], m[1]+m[2])
		}
	}
	decorators := map[string]bool{}
	for pending := []string{"workflow"}; len(pending) > 0; pending = pending[1:] {
		if name := pending[0]; !decorators[name] {
			decorators[name], pending = true, append(pending, derived[name]...)
		}
	}
	for _, file := range files {
		if slices.ContainsFunc(applied[file], func(name string) bool { return decorators[name] }) {
			found = append(found, file)
		}
	}
	return found
}
