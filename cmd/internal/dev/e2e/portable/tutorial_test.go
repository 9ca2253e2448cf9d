//go:build e2e

package portable

import (
	"archive/zip"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestTutorial(t *testing.T) {
	t.Parallel()
	e2e.FollowTutorial(t)
}

// The deploy downloads uv for the node, unless COFLUX_TEST_WHEELS has it.
func TestDeployWithPackages(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	links := m.WriteProject("wheels", map[string]string{"greeting-1.0-py3-none-any.whl": greetingWheel(t)})
	env := append(e2e.DeveloperEnvironment(), "COFLUX_HOST="+n.Host(), "UV_FIND_LINKS="+links, "UV_CACHE_DIR="+t.TempDir())
	if wheels := os.Getenv("COFLUX_TEST_WHEELS"); wheels != "" {
		must(t, os.CopyFS(links, os.DirFS(wheels)))
		env = append(env, "UV_OFFLINE=1")
	}
	project := m.WriteProject("shop", map[string]string{"requirements.txt": "greeting\n", "flows.py": flows(t)})
	if o := e2e.RunBinary(t, project, env, e2e.WaitTimeout, "coflux", "deploy"); o.Status != 0 {
		t.Fatal(o)
	}
	n.ExpectResult(e2e.SubmitNoWait(n, "flows/greet"), `"hello from a wheel"`)
	n.ExpectResult(e2e.SubmitNoWait(n, "flows/is_portable"), "true")
}

func greetingWheel(t *testing.T) string {
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	for name, text := range map[string]string{
		"greeting.py":                     "TEXT = 'hello from a wheel'\n",
		"greeting-1.0.dist-info/METADATA": "Metadata-Version: 2.1\nName: greeting\nVersion: 1.0\n",
		"greeting-1.0.dist-info/WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		"greeting-1.0.dist-info/RECORD":   "",
	} {
		w, err := archive.Create(name)
		must(t, err)
		_, err = io.WriteString(w, text)
		must(t, err)
	}
	must(t, archive.Close())
	return content.String()
}

// TestFixture runs the examples of the manual. With COFLUX_SLOW=1, it runs all tests of the plugin.
func TestFixture(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), e2e.LibrariesPython(), "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "coflux.pytest_plugin")
	if os.Getenv("COFLUX_SLOW") == "" {
		cmd.Args = append(cmd.Args, "test_process.py::test_documentation_examples")
	}
	cmd.Dir = e2e.Source("pyexec/sdk/tests/plugin")
	cmd.Env = append(e2e.Environment(), e2e.DeveloperEnvironment()...)
	cmd.Env = append(cmd.Env, "PYTEST_PLUGINS=", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=", "COFLUX_PYTEST_NODE="+filepath.Join(e2e.Bin, "coflux-node"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
