package scaffold

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAddSetupOnlyInsertsLines(t *testing.T) {
	t.Parallel()
	const line = `setup = "a:b"`
	for before, want := range map[string]string{ // "" if it must refuse
		"# ours\n[project]\nname = 'x'":       "# ours\n[project]\nname = 'x'\n\n[tool.coflux]\n" + line + "\n",
		"[tool.coflux] # c\r\nname = 'x'\r\n": "[tool.coflux] # c\r\n" + line + "\r\nname = 'x'\r\n",
		"[tool.coflux.env]\nA = 'x'\n":        "[tool.coflux.env]\nA = 'x'\n\n[tool.coflux]\n" + line + "\n",
		"[tool]\ncoflux = {name = 'x'}\n":     "",
		"[tool]\ncoflux.name = 'x'\n":         "",
		"text = '''\n[tool.coflux]\n'''\n":    "",
		"\xff\xfe[\x00a\x00]\x00\n\x00":       "",
	} {
		file := filepath.Join(t.TempDir(), "pyproject.toml")
		if err := create(file, before); err != nil {
			t.Fatal(err)
		}
		_, err := AddSetup(filepath.Dir(file), "a:b")
		if (err != nil) != (want == "") {
			t.Errorf("%q: %v", before, err)
		}
		if want == "" {
			want = before
		}
		if got, _ := os.ReadFile(file); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
