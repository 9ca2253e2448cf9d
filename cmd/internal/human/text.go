// Package human parses and formats times, durations, sizes and values for the command line.
package human

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// ShellQuote quotes word for a shell, if necessary.
func ShellQuote(word string) string {
	if regexp.MustCompile(`^[\w.:/=+-]+$`).MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// ShortPath returns dir relative to the working directory if it is inside it, and the cleaned path
// otherwise.
func ShortPath(dir string) string {
	if cwd, err := os.Getwd(); err == nil {
		if short, err := filepath.Rel(cwd, dir); err == nil && !strings.HasPrefix(short, "..") {
			return short
		}
	}
	return filepath.Clean(dir)
}

// Count returns n with the singular or plural of noun.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FormatSize formats a byte count in human-readable units.
func FormatSize(n float64) string {
	if n < 1024 {
		return fmt.Sprintf("%.0f bytes", n)
	}
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	i := -1
	for n >= 1024 && i < len(units)-1 {
		n, i = n/1024, i+1
	}
	return fmt.Sprintf("%.1f%s", n, units[i])
}
