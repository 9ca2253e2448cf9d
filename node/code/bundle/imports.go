package bundle

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var importStatement = regexp.MustCompile(`(?m)(?:^|[:;])[ \t]*(?:lazy[ \t]+)?(?:from[ \t]+([\pL_][\pL\pN_.]*)[ \t]+)?import\b[ \t]*(?:\(([^)]*)|([^\n;]*))`)

// Imports returns the names in the absolute import statements of a Python file. "from a import b"
// yields a and a.b.
func Imports(dir, file string) (names []string) {
	source, _ := os.ReadFile(filepath.Join(dir, filepath.FromSlash(file))) // an unreadable file imports nothing
	code := strings.ReplaceAll(replaceStrings(cleanSource(source), " "), "\\\n", " ")
	for _, m := range importStatement.FindAllStringSubmatch(importLines(code), -1) {
		if m[1] != "" {
			names = append(names, m[1])
		}
		for item := range strings.SplitSeq(m[2]+m[3], ",") {
			if words := strings.Fields(item); len(words) > 0 && words[0] != "*" {
				names = append(names, strings.TrimPrefix(m[1]+"."+words[0], "."))
			}
		}
	}
	return names
}

// importLines returns the lines that contain "import", and those that continue them in parentheses.
func importLines(code string) string {
	var kept strings.Builder
	isOpen := false
	for line := range strings.Lines(code) {
		if !isOpen && !strings.Contains(line, "import") {
			continue
		}
		kept.WriteString(line)
		if i := strings.LastIndexAny(line, "()"); i >= 0 {
			isOpen = line[i] == '('
		}
	}
	return kept.String()
}
