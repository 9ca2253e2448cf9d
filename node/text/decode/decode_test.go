package decode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func readFile(t *testing.T, raw string) (string, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "list.txt")
	if err := os.WriteFile(file, []byte(raw), 0o600); err != nil {
		t.Fatal(err)
	}
	return File(file)
}

func TestFile(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]string{
		"":                                 "",
		"a":                                "a",
		"\xef\xbb\xbfa\r\nb\r\n":           "a\nb\n",
		"a\r":                              "a",
		"a\rb \n\n":                        "a\rb \n\n",
		"Волков \ufffd":                    "Волков \ufffd",
		"\xff\xfe":                         "",
		"\xff\xfe\x12\x04\r\x00\n\x00":     "В\n",
		"\xfe\xff\x00a\xd8\x3d\xde\x00":    "a😀",
		"\xff\xfe\x00\x00a\x00\x00\x00":    "a",
		"\x00\x00\xfe\xff\x00\x00\x04\x12": "В",
	} {
		if got, err := readFile(t, raw); got != want || err != nil {
			t.Errorf("%q: got %q and %v, want %q", raw, got, err, want)
		}
	}
}

func TestErrorNamesTheLine(t *testing.T) {
	t.Parallel()
	for raw, line := range map[string]string{
		"a\nb\r\n\xc2\xee\xeb\xea\xee\xe2": "3", // Windows-1251
		"a\rM\x9fller":                     "2", // Mac Roman
		"\xef\xbb\xbfa\nRen\xe9":           "2",
		"ü\n\xc3":                          "2",
		"a\x00\n\x00":                      "1", // UTF-16 without a mark
		"\x00a\x00\n":                      "1",
		"\xff\xfea\x00\n\x00b":             "2", // truncated
		"\xff\xfe\n\x00\x3d\xd8a\x00":      "2", // half of a surrogate pair
	} {
		_, err := readFile(t, raw)
		if err == nil || !strings.Contains(err.Error(), "list.txt: line "+line+" is not UTF-8 text: save") {
			t.Errorf("%q: got %v, want an error in line %s", raw, err, line)
		}
		if got := TextOrRaw([]byte(raw)); got != raw {
			t.Errorf("TextOrRaw(%q) = %q", raw, got)
		}
	}
}
