package interpreter

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// toolsEnv names a directory with the real poetry and uv.
const toolsEnv = "COFLUX_TEST_TOOLS"

// TestChooseWithRealTools uses the real poetry and uv to manage a project, each with its
// environment outside the project. It depends on the process's environment and directory, so it is
// not parallel.
func TestChooseWithRealTools(t *testing.T) {
	tools := os.Getenv(toolsEnv)
	if tools == "" {
		t.Skip("requires poetry and uv: set " + toolsEnv + " to the directory that contains both")
	}
	project := "[project]\nname = 'shop'\nversion = '1'\nrequires-python = '>=3.10'\ndependencies = []\n"
	for _, c := range []struct {
		tool, extra string
		env         func(dir string) (name, value string) // where it creates environments
		install     []string                              // nil = created on demand
	}{
		{"uv", "[tool.uv]\npackage = false\n", func(dir string) (string, string) { return "UV_PROJECT_ENVIRONMENT", filepath.Join(dir, "venv") }, nil},
		{"poetry", "[tool.poetry]\npackage-mode = false\n", func(dir string) (string, string) { return "POETRY_VIRTUALENVS_PATH", dir }, []string{"install", "-q"}},
	} {
		t.Run(c.tool, func(t *testing.T) {
			dir, projectDir := t.TempDir(), t.TempDir()
			write(t, filepath.Join(projectDir, "pyproject.toml"), project+c.extra)
			t.Setenv("VIRTUAL_ENV", "")
			t.Setenv("PATH", tools+":"+os.Getenv("PATH"))
			t.Setenv(c.env(dir))
			t.Chdir(projectDir)
			if c.install != nil {
				if out, err := exec.Command(c.tool, c.install...).CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
			p, reason, err := Choose(exec.CommandContext, "", nil)
			if err != nil || !strings.HasPrefix(p.Executable, dir) || reason != c.tool+" manages the current directory" {
				t.Errorf("%s, because %s: %v", p.Executable, reason, err)
			}
		})
	}
}
