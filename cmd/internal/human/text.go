// Package human parses and formats times, durations, sizes and values for the command line.
package human

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// ShortPath returns dir relative to the working directory if it is inside it, and the cleaned path
// otherwise.
func ShortPath(dir string) string {
	if cwd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(cwd, dir); err == nil && !strings.HasPrefix(rel, "..") {
			return rel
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
