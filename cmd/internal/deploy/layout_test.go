package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

func TestUTF16Pyproject(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, project.FileName), []byte("\xff\xfea\x00=\x001\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, deployErr := ReadSettings(dir)
	_, nodeErr := project.Read(dir)
	for _, err := range []error{deployErr, nodeErr} {
		if err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("got error %v", err)
		}
	}
}
