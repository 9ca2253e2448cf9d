//go:build !portable

package pyexec

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const writerModule = `
import pathlib, subprocess, coflux
HERE = pathlib.Path(__file__).parent

@coflux.task(reuse_process=True)
def append(name):
    path = HERE / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write("x")

@coflux.task()
def shell(command):
    subprocess.run(command, shell=True, cwd=HERE, check=True)
`

// checkWriteWarning deploys writerModule, and returns a function that calls one of its tasks and
// checks the warning. An empty want means no warning.
func checkWriteWarning(t *testing.T, e *engine, dir string) func(target, argument, want string) {
	write(t, filepath.Join(dir, "writer.py"), writerModule)
	write(t, filepath.Join(dir, "data/seed.csv"), "")
	if _, err := e.pool.Catalog.Load(context.Background(), Code{Name: "v1", Dir: dir, Path: []string{dir}, Modules: []string{"writer"}}); err != nil {
		t.Fatal(err)
	}
	return func(target, argument, want string) {
		t.Helper()
		h := e.start(protocol.Job{Code: "v1", Module: "writer", Target: target, Arguments: values(t, argument)}).wait(t)
		logs := strings.Join(h.logs, "\n")
		if !strings.Contains(logs, want) || strings.Contains(logs, "outside of the project") != (want != "") {
			t.Errorf("%s(%q): %s, logged %q, want %q", target, argument, h.summary(), logs, want)
		}
	}
}

func TestWritesBesideDeployedCodeAreReported(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Warm, c.MaxIdle = 0, 1 })
	check := checkWriteWarning(t, e, t.TempDir())
	check("append", "media/2026/a.txt", "wrote media/2026/a.txt beside")
	check("append", "media/2026/a.txt", "wrote media/2026/a.txt beside")
	check("append", "data/seed.csv", "wrote data/seed.csv beside")
	check("append", filepath.Join(t.TempDir(), "elsewhere"), "")
	check("shell", "cat data/seed.csv; touch temp; rm temp; mkdir -p __pycache__; touch __pycache__/a .lock", "")
	check("shell", "mkdir -p target/run && cd target/run && touch a b c d", "wrote target/run/a, target/run/b, target/run/c and other files beside")
	if !e.pool.Catalog.Unload("v1") || e.pool.dirs.writes.NumWatched() > 0 {
		t.Errorf("%d directories are still watched", e.pool.dirs.writes.NumWatched())
	}
}

func TestDeniedWritesBesideDeployedCodeAreExplained(t *testing.T) {
	heavy.Skip(t)
	sandbox.RequireRoot(t)
	t.Parallel()
	p := newOtherUserPool(t, "spawn")
	check := checkWriteWarning(t, p.engine, filepath.Join(p.dir, "deployed"))
	check("append", "data/seed.csv", "data/seed.csv cannot be written")
	check("shell", "mkdir logs", "read-only on this node")
	check("append", filepath.Join(p.data, "private"), "")
}
