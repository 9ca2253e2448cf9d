package examples

import (
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestEveryFileIsEmbedded(t *testing.T) {
	t.Parallel()
	tracked, err := exec.CommandContext(t.Context(), "git", "ls-files").Output()
	if err != nil || len(tracked) == 0 {
		t.Fatal("cannot list the examples: ", err)
	}
	for file := range strings.FieldsSeq(string(tracked)) {
		example, _, _ := strings.Cut(file, "/")
		if _, err := os.Stat(example + "/README.md"); err != nil {
			continue
		}
		if _, err := fs.Stat(Files, file); err != nil {
			t.Errorf("add %s to examples.go", file)
		}
	}
}
