package deploy

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestDifferencesFromLocalCommands(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pyproject, files, want string }{
		{"", "tox.ini .pre-commit-config.yaml .github/ci.yml tests/a.csv docs/requirements.txt requirements-dev.txt shop/__init__.py shop/sql/a.sql", "^$"},
		{"", "src/requirements.txt", `requirements = "src/requirements.txt"$`},
		{"", "requirements/base.txt requirements/dev.txt", "^the packages in requirements/base.txt are"},
		{"", "requirements.txt src/requirements.txt", "^$"},
		{"tool.coflux.packages = false", "src/requirements.txt", "^$"},
		{"", ".dlt/config.toml", `such as .dlt/config.toml .* = "project"$`},
		{"tool.coflux.working-directory = 'project'", "params.yaml", "^$"},
		{"[tool.pdm.scripts]\nplain = 'ls'\naudit.env = {MODE = 'a', KNOWN = 'b'}\ntest.env.CI = '1'", "", "^PDM's script audit sets MODE, which.*$"},
		{"tool.hatch.envs.default.env-vars.MODE = 'a'", "", "^Hatch's environment default sets MODE,"},
		{"tool.poe.env.MODE = 'a'", "", "^Poe sets MODE,"},
		{"project.optional-dependencies.yaml = ['pyyaml']\ntool.hatch.envs.sim.dependencies = ['six~=1.15']", "", `yaml \(pyyaml\), .* sim \(six~=1.15\)`},
		{"[tool.coflux] secrets = ['A']", "", "on a line of its own"},
	} {
		dir, contents := t.TempDir(), map[string]string{"pyproject.toml": c.pyproject, "flows.py": "import coflux\n"}
		for name := range strings.FieldsSeq("pyproject.toml flows.py " + c.files) {
			file := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(contents[name]), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		var messages []string
		if p, err := ReadProject(dir, "shop", 0); err != nil {
			messages = []string{err.Error()}
		} else {
			readEnv := func() Environment { return Environment{Variables: []string{"KNOWN"}} }
			messages = slices.Concat(p.variableWarnings(readEnv), p.unusedRequirements(), p.optionalPackagesNotes(), p.dataFileNotes())
		}
		if !regexp.MustCompile(c.want).MatchString(strings.Join(messages, "\n")) {
			t.Errorf("%+v: got %q", c, messages)
		}
	}
}

func TestIgnoredFilesThatConfigurationNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"flows.py": "import coflux\n", ".gitignore": "*.csv\n*.sqlite3\n", "job.yaml": "input: ./sales.csv\ndb: club.sqlite3",
		"sales.csv": "", "other.csv": "", "club.sqlite3": "",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p, err := ReadProject(dir, "shop", 0)
	if err != nil {
		t.Fatal(err)
	}
	warnings, _ := p.settingsMessages(nil)
	if !regexp.MustCompile(`^.*club.sqlite3.*absolute path.*\n.* get sales.csv\. .*include.*$`).MatchString(strings.Join(warnings, "\n")) {
		t.Errorf("got %q", warnings)
	}
}
