package deploy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// FuzzProject deploys from a directory with an arbitrary pyproject.toml. Any error message must
// name the file or the setting to change.
func FuzzProject(f *testing.F) {
	f.Add("[project]\nname = \"shop\"\nrequires-python = \">=3.10\"\ndependencies = [\"idna>=3\"]\n[tool.coflux]\nname = \"till\"\nmodules = [\"flows\"]\ninclude = \"data/*\"")
	f.Add("[tool.coflux]\nmodules = 7\nmodule = []")
	f.Add("[project]\nname = [\"a\"]\n[project.optional-dependencies]\ndev = 1")
	f.Add("[tool.poetry.dependencies]\npython = \"^3.10\"\nidna = {version = \"*\", optional = true}\n[tool.uv]\nindex = 3")
	f.Add("[tool.coflux]\ninclude = [\"../..\", \"/\", \"[\", \"**/**/**\"]\nname = \"-\"")
	f.Fuzz(func(t *testing.T, text string) {
		dir := t.TempDir()
		for name, content := range map[string]string{"pyproject.toml": text, "flows.py": "import coflux\n"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		p, err := ReadProject(dir, "", 1<<20)
		if err != nil {
			mentions := func(substring string) bool { return strings.Contains(err.Error(), substring) }
			if !slices.ContainsFunc([]string{dir, "include", "is not a valid deployment name"}, mentions) {
				t.Errorf("%q: %v", text, err)
			}
			return
		}
		if !deploymentName.MatchString(p.Name) || len(p.Modules) == 0 {
			t.Errorf("%q: %+v", text, p)
		}
	})
}
