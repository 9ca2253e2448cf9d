package scaffold

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyEmptyDirectoryGetsPyproject(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]int{".git": 1, "requirements.txt": 0, "pyproject.toml": 0} {
		dir := t.TempDir()
		if err := create(filepath.Join(dir, name), ""); err != nil {
			t.Fatal(err)
		}
		if created, err := AddPyproject(dir); len(created) != want || err != nil {
			t.Errorf("next to %s: created %v, %v", name, created, err)
		}
	}
}

func TestSampleShadowsNoModule(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"workflows", "workflows.py", "test_workflows.py", "src/workflows"} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		if created, err := AddSample(dir); len(created) > 0 || err != nil {
			t.Errorf("next to %s: created %v, %v", name, created, err)
		}
	}
}
