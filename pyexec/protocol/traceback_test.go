package protocol

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTraceback(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/traceback/*.txt")
	if len(files) == 0 {
		t.Fatal("no test files")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		golden, err := os.ReadFile(strings.TrimSuffix(file, ".txt") + ".json")
		if err != nil {
			t.Fatal(err)
		}
		var want []Frame
		if err := json.Unmarshal(golden, &want); err != nil {
			t.Fatal(err)
		}
		got := ParseTraceback(string(text))
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", file, diff)
		}
		if len(want) > 1 {
			if diff := cmp.Diff(want, ParseTraceback(FormatTraceback(got))); diff != "" {
				t.Errorf("%s does not round-trip through FormatTraceback: %s", file, diff)
			}
		}
	}
}
