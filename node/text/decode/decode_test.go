package decode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestClean(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"":                          "",
		"a":                         "a",
		"\xef\xbb\xbfa\r\nb\r\n":    "a\nb\n",
		"a\r":                       "a",
		"a\rb \n\n":                 "a\rb \n\n",
		"\xff\xfea\x00\r\x00\n\x00": "UTF-16",
		"\xfe\xff\x00a":             "UTF-16",
		"a\x00b\x00":                "UTF-16",
		"\xff\xfc":                  "\xff\xfc",
	} {
		file := filepath.Join(t.TempDir(), "x")
		if err := os.WriteFile(file, []byte(raw), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := File(file)
		if want == "UTF-16" {
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), file) {
				t.Errorf("%q: %q, %v", raw, got, err)
			}
		} else if got != want || err != nil {
			t.Errorf("%q: %q, %v", raw, got, err)
		}
	}
}
