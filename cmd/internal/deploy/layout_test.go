package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

func TestPyprojectInAnotherEncoding(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, project.FileName)
	if err := os.WriteFile(file, []byte("\xff\xfea\x00=\x001\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadSettings(dir); err != nil {
		t.Errorf("UTF-16 with a byte order mark: %v", err)
	}
	if err := os.WriteFile(file, []byte("a = 1\nb = 'M\xfcller'"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, deployErr := ReadSettings(dir)
	_, nodeErr := project.Read(dir)
	for _, err := range []error{deployErr, nodeErr} {
		if err == nil || !strings.Contains(err.Error(), "line 2 is not UTF-8 text") {
			t.Errorf("got error %v", err)
		}
	}
}
