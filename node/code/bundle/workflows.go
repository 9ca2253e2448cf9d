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
	importAlias = regexp.MustCompile(`(\w+)\s+as\s+(\w+)`)
	assignment  = regexp.MustCompile(`(?m)^(\w+)\s*(?::[^=\n]*)?=\s*(?:[\w.]*partial\(\s*)?(?:\w+\.)*(\w+)\s*(?:$|[,)]|\(\s*(?:\)|\w+\s*=))`)
	function    = regexp.MustCompile(`(?m)^(?:async\s+)?def\s+(\w+).*(?:\n(?:[ \t)].*)?$)*`)
	use         = regexp.MustCompile(`(?m)^\s*@(?:\w+\.)*(\w+)\s*(?:\(|$)|(\w+)\(`)
	// definition matches a decorator, or a top-level call that is given a function.
	definition = regexp.MustCompile(`(?m)^\s*@(?:\w+\.)*(\w+)\s*(?:\(|$)|^(?:\w+\s*=\s*)?(?:\w+\.)*(\w+)\((?:\s*[A-Za-z_][\w.]*\s*[,)]|.*\)\()`)
)

// WorkflowFiles returns the Python files that appear to define a workflow. It follows the decorator
// through the aliases and wrappers in all of the files.
func WorkflowFiles(dir string, files []string) (found []string) {
	unparsed := map[string]string{} // sources by file
	for _, file := range files {
		if strings.HasSuffix(file, ".py") {
			source, _ := os.ReadFile(filepath.Join(dir, filepath.FromSlash(file))) // an unreadable file defines nothing
			unparsed[file] = cleanSource(source)
		}
	}
	derived := map[string][]string{} // names by their source
	applied := map[string][]string{} // names by file
	var decorators map[string]bool
	// Parsing is slow, and a file matters only once it mentions a decorator.
	for {
		known := len(decorators)
		decorators = derivedFrom("workflow", derived)
		if len(decorators) == known {
			break
		}
		for file, source := range unparsed {
			if HasWord(source, decorators) {
				applied[file] = parseNames(source, derived)
				delete(unparsed, file)
			}
		}
	}
	for _, file := range files {
		if slices.ContainsFunc(applied[file], func(name string) bool { return decorators[name] }) {
			found = append(found, file)
		}
	}
	return found
}

// parseNames adds the aliases and wrappers in a module to derived, and returns the names that the
// module applies to functions.
func parseNames(source string, derived map[string][]string) (applied []string) {
	code := replaceStrings(source, `""`)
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
		applied = append(applied, m[1]+m[2])
	}
	return applied
}

// derivedFrom returns a name and all that are derived from it, directly or not.
func derivedFrom(name string, derived map[string][]string) map[string]bool {
	names := map[string]bool{}
	for pending := []string{name}; len(pending) > 0; pending = pending[1:] {
		if next := pending[0]; !names[next] {
			names[next] = true
			pending = append(pending, derived[next]...)
		}
	}
	return names
}
