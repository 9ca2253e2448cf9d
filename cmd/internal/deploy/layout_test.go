package deploy

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

func TestSrcLayoutPath(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range []string{"src/bikes/flows.py", "src/installed.py", "src/both.py", "both.py"} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for module, want := range map[string]int{"bikes.flows": 2, "bikes@venv": 0, "both": 0, "installed": 0} {
		if got := SrcLayoutPath(dir, []string{module}, func(m string) bool { return m != "installed" }); len(got) != want {
			t.Errorf("%s has the path %q, want %d directories", module, got, want)
		}
	}
}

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
