package escape

import (
	"regexp"
	"runtime"
	"strings"
)

// ShellQuote quotes word for a shell, if necessary.
func ShellQuote(word string) string {
	if regexp.MustCompile(`^[\w.:/=+-]+$`).MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// QuotePath quotes a path for the shell of this system, if necessary. Windows has no single quotes
// in cmd, and no double quotes in paths.
func QuotePath(path string) string {
	if runtime.GOOS != "windows" {
		return ShellQuote(path)
	}
	if regexp.MustCompile(`^[\pL\w.:/\\~-]+$`).MatchString(path) {
		return path
	}
	return `"` + path + `"`
}
