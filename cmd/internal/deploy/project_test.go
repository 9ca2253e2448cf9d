package deploy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// FuzzProject deploys from a directory with an arbitrary pyproject.toml. Any error message must
// name the file or the setting to change.
func FuzzProject(f *testing.F) {
	f.Add("[project]\nname = \"shop\"\nrequires-python = \">=3.10\"\ndependencies = [\"idna>=3\"]\n[tool.coflux]\nname = \"till\"\nmodules = [\"flows\"]\ninclude = \"data/*\"")
	f.Add("[tool.coflux]\nmodules = 7\nmodule = []")
	f.Add("[project]\nname = [\"a\"]\n[project.optional-dependencies]\ndev = 1")
	f.Add("[tool.poetry.dependencies]\npython = \"^3.10\"\nidna = {version = \"*\", optional = true}\n[tool.uv]\nindex = 3")
	f.Add("[tool.coflux]\ninclude = [\"..\", \"/nonexistent\", \"[\", \"**/**/**\"]\nname = \"-\"")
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

func TestProjectWithOnlyPackages(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ file, content, refusal string }{
		"library": {file: "models.py", content: "import idna"},
		"secrets": {"pyproject.toml", "[tool.coflux]\nsecrets = [\"KEY\"]", "nothing would read the secrets"},
		"Django":  {"manage.py", "import django", "nothing to run"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			for name, content := range map[string]string{"requirements.txt": "idna", tt.file: tt.content} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			p, err := ReadProject(dir, "", 1<<20)
			if tt.refusal != "" {
				if err == nil || !strings.Contains(err.Error(), tt.refusal) {
					t.Fatalf("got %v, want %q", err, tt.refusal)
				}
				return
			}
			if err != nil || len(p.Modules) > 0 || p.checkKeepsModules(client.Deployment{Version: 1}) != nil {
				t.Fatalf("%+v, %v", p, err)
			}
			if p.checkKeepsModules(client.Deployment{Version: 1, Modules: []string{"flows"}}) == nil {
				t.Error("it may replace a version with modules")
			}
		})
	}
}
