package scaffold

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestInsertEdition(t *testing.T) {
	t.Parallel()
	const line, table = EditionLine + "\n", "[tool.coflux]\n" + EditionLine + "\n"
	for text, want := range map[string]string{
		"":                                    table,
		"[project]\nname  = 'a' # b":          "[project]\nname  = 'a' # b\n\n" + table,
		"[tool.ruff]\n\n":                     "[tool.ruff]\n\n" + table,
		"[tool.coflux]":                       table,
		"[tool.coflux] # a\nname='b'\n[c]":    "[tool.coflux] # a\n" + line + "name='b'\n[c]",
		" [ tool.\"coflux\" ]\n":              " [ tool.\"coflux\" ]\n" + line,
		"\ufeff[tool.coflux]\r\nname='b'\r\n": "\ufeff[tool.coflux]\r\n" + EditionLine + "\r\nname='b'\r\n",
		"a = '''\n[tool.coflux]\n'''\n":       "a = '''\n[tool.coflux]\n'''\n\n" + table,
		"[tool]\ncoflux.name = 'a'\n":         "",
		"[tool]\ncoflux = {name = 'a'}\n":     "",
		"[invalid":                            "",
	} {
		if got, ok := insertEdition(text); ok != (want != "") || ok && got != want {
			t.Errorf("%q: got %q, %v, want %q", text, got, ok, want)
		}
	}
}

func TestAddEditionKeepsLinkAndPermissions(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shared := filepath.Join(dir, "shared.toml")
	if err := os.WriteFile(shared, []byte("[tool.coflux]\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	before, _ := os.Stat(shared)
	if err := os.Symlink("shared.toml", filepath.Join(dir, "pyproject.toml")); err != nil {
		t.Fatal(err)
	}
	if err := AddEdition(dir); err != nil {
		t.Fatal(err)
	}
	after, _ := os.Stat(shared)
	if text, _ := os.ReadFile(shared); !strings.Contains(string(text), EditionLine) || after.Mode() != before.Mode() {
		t.Errorf("got %q with mode %v", text, after.Mode())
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

func TestProjectChangesOmitExplicitSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := create(filepath.Join(dir, "pyproject.toml"), "[tool.coflux]\nrelease-waiting = false\nqueued-runs = 'latest'\n"); err != nil {
		t.Fatal(err)
	}
	text, err := Pyproject(dir)
	if err != nil {
		t.Fatal(err)
	}
	changes, err := ProjectChanges(dir, text)
	for setting, want := range map[string]bool{"release-waiting": false, "queued-runs": false, "import-calls": true} {
		if got := slices.ContainsFunc(changes, func(c string) bool { return strings.HasPrefix(c, setting) }); got != want || err != nil {
			t.Errorf("%s: got %q, %v", setting, changes, err)
		}
	}
}
