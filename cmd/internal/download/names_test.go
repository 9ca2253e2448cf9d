package download

import (
	"strings"
	"testing"
)

func TestWindowsNames(t *testing.T) {
	for _, path := range []string{"r-10:00.txt", `..\up.txt`, `a\b.txt`, "C:x.txt", "a?.txt", "nul", "dir/NUL.txt", "com1/a", "a.", "a ", "..."} {
		if err := checkWindowsNames([]string{path}); err == nil || !strings.Contains(err.Error(), "not a valid name") {
			t.Errorf("%s: got %v", path, err)
		}
	}
	if err := checkWindowsNames([]string{"A.txt", "a.txt"}); err == nil || !strings.Contains(err.Error(), "same file") {
		t.Errorf("names that differ in case: got %v", err)
	}
	// Check reports the last path, which escapes on every system.
	if err := checkWindowsNames([]string{"a/b c.txt", ".hidden", "null.txt", "console", "é", "../a"}); err != nil {
		t.Error(err)
	}
}
