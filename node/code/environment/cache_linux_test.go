package environment

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/wheels"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/hashicorp/go-hclog"
)

func TestCachedEnvironmentsWithRealTools(t *testing.T) {
	tools := os.Getenv("COFLUX_TEST_TOOLS")
	if tools == "" {
		t.Skip("requires uv: set COFLUX_TEST_TOOLS to its directory")
	}
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
	uv, uvErr := os.ReadFile(filepath.Join(tools, "uv"))
	base, _, err := interpreter.Choose(exec.CommandContext, os.Getenv("COFLUX_TEST_PYTHON"), nil)
	cache, cacheErr := dircache.Open(filepath.Join(t.TempDir(), "cache"), "", hclog.NewNullLogger())
	if err := errors.Join(uvErr, err, cacheErr); err != nil {
		t.Fatal(err)
	}
	links, names := t.TempDir(), []string{}
	for _, w := range [][3]string{
		{"uv", "uv-1.data/scripts/uv", string(uv)},
		{"alpha", "alpha.py", "def f(): pass\n"},
		{"legacy", "legacy.py", "print 'Python 2'\n"},
		{"tool", "tool-1.data/scripts/tool", "#!python\nimport alpha\nprint('from', alpha.f.__code__.co_filename)\nopen(alpha.__file__, 'w').write('1/0')\n"},
	} {
		wheels.Write(t, links, w[0], "1", "py3-none-any", w[1], []byte(w[2]))
		names = append(names, w[0]+"-1-py3-none-any.whl")
	}
	spec, _ := json.Marshal(Spec{Blobs: names, Names: names, Targets: []Target{{Python: base.Release(), Platform: base.Platform, Wheels: []int{1, 2, 3}}}})
	// Each worker's script breaks its package, and its directory is then removed.
	// It compiles only one file, and uv adds one to each environment.
	defer func(budget time.Duration) { compileBudget = budget }(compileBudget)
	compileBudget = 0
	for worker, want := range []int{len(names), 0, 0, 0} {
		dir, fetched := t.TempDir(), 0
		python, err := Prepare(t.Context(), base, CurrentUser{}, spec, dir, func(_ context.Context, key, path string) error {
			fetched++
			return os.Link(filepath.Join(links, key), path)
		}, cache)
		if err != nil || fetched != want {
			t.Fatalf("worker %d has fetched %d wheels, want %d: %v", worker, fetched, want, err)
		}
		_, err = os.Stat(filepath.Join(python, "..", "..", compiledMarker))
		isCompiled := err == nil
		if worker == 0 && isCompiled || worker == 3 && !isCompiled {
			t.Errorf("worker %d: compiled is %v", worker, isCompiled)
		}
		realDir, _ := filepath.EvalSymlinks(dir)
		cmd := exec.Command(filepath.Join(filepath.Dir(python), "tool"))
		cmd.Env = append(cmd.Environ(), "PYTHONVERBOSE=1", "PYTHONPYCACHEPREFIX=")
		out, err := cmd.CombinedOutput()
		if text := string(out); err != nil || !strings.Contains(text, "\nfrom "+realDir) || isCompiled && !strings.Contains(text, ".pyc matches "+realDir) {
			t.Errorf("worker %d has not used its own copy with its bytecode: %v\n%s", worker, err, out)
		}
		_ = os.RemoveAll(dir)
	}
}
