package pyexec

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Versions of the same module run side by side, each with its own helpers and files.
func TestDeployedCodeRunsAlongsideLocalCode(t *testing.T) { forEachMode(t, deployedCode) }

func deployedCode(t *testing.T, setMode func(*Config)) {
	const shop = `
import time, pathlib, helper
from coflux import task
text = pathlib.Path("data.txt").read_text() if pathlib.Path("data.txt").exists() else ""

@task()
def version(gate=None):
    while gate and not pathlib.Path(gate).exists():
        time.sleep(0.02)
    import helper
    return helper.version + text
`
	version := func(text string) string {
		return source(t, map[string]string{"shop.py": shop, "helper.py": "version = '" + text + "'", "data.txt": ", data " + text})
	}
	localDir := source(t, map[string]string{"shop.py": shop, "helper.py": "version = 'local'"})
	e := newEngine(t, func(c *Config) {
		setMode(c)
		c.Path, c.Modules = []string{localDir}, []string{"shop"}
	})
	if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
		t.Fatal(err)
	}
	load := func(name, dir string) error {
		_, err := e.pool.Catalog.Load(context.Background(), Code{Name: name, Dir: dir, Path: []string{dir}, Modules: []string{"shop"}})
		return err
	}
	for _, name := range []string{"one", "two"} {
		if err := load(name, version(name)); err != nil {
			t.Fatal(err)
		}
	}
	gate := filepath.Join(t.TempDir(), "gate")
	slow := e.start(protocol.Job{Code: "one", Module: "shop", Target: "version", Arguments: values(t, gate)})
	check := func(code, want string) {
		t.Helper()
		if h := e.start(protocol.Job{Code: code, Module: "shop", Target: "version"}).wait(t); string(h.value) != `"`+want+`"` {
			t.Errorf("code %q returned %s (%s), want %s", code, h.value, h.summary(), want)
		}
	}
	for range 3 {
		check("one", "one, data one")
		check("two", "two, data two")
		check("", "local")
	}
	if e.pool.Catalog.Unload("one") {
		t.Error("code was unloaded while in use")
	}
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if slow.wait(t); string(slow.value) != `"one, data one"` {
		t.Errorf("the slow execution returned %s (%s)", slow.value, slow.summary())
	}
	if !e.pool.Catalog.Unload("one") {
		t.Error("unused code was not unloaded")
	}
	check("two", "two, data two")
	if err := e.pool.Run(protocol.Job{ExecutionID: "x", Code: "one", Module: "shop", Target: "version"}, nil); err == nil {
		t.Error("a job was accepted for code that is not served")
	}

	var importErr *ImportError
	broken := source(t, map[string]string{"shop.py": "import no_such_module"})
	if err := load("three", broken); !errors.As(err, &importErr) || importErr.Traceback == "" {
		t.Errorf("broken code was loaded: %v", err)
	}
	if err := load("four", source(t, map[string]string{"shop.py": shop, "json.py": ""})); !errors.As(err, &importErr) || !strings.Contains(importErr.Reason, "json.py shadows the standard library module json") {
		t.Errorf("code that shadows a standard library module: %v", err)
	}
	if err := load("five", source(t, nil)); err == nil || !strings.Contains(err.Error(), "[tool.coflux]") {
		t.Errorf("a missing module: %v", err)
	}
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	if len(e.pool.codebases.deployed) != 1 || len(e.pool.servers.plainServers) != 2 {
		t.Errorf("%d deployed and %d plain fork servers are left", len(e.pool.codebases.deployed), len(e.pool.servers.plainServers))
	}
	if snapshots, _ := filepath.Glob(filepath.Join(e.pool.codebases.own.code.dir, "*")); len(snapshots) != 2 {
		t.Errorf("%d snapshots are left, want one for each served codebase", len(snapshots))
	}
}

// The digest of Cache(code=True) is the same wherever it is computed: during discovery, for
// external submissions, and in the executions that call the task.
func TestCodeDigestIsSameEverywhere(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"m.py": `
from coflux import Cache, task
import helper

@task(cache=Cache(code=True))
def t(x):
    import late
    return helper.one(x) + late.two(x)

@task()
def version():
    return t.wire()["cache"]["version"]
`, "helper.py": "def one(x): return x in {'a', 'b', 'c'}", "late.py": "def two(x): return 2"})
	for _, mode := range supportedModes("fork", "spawn") {
		e := newEngine(t, func(c *Config) { c.Executor, c.Modules = mode, nil })
		for _, name := range []string{"one", "two"} {
			discovery, err := e.pool.Catalog.Load(context.Background(), Code{Name: name, Dir: dir, Path: []string{dir}, Modules: []string{"m"}})
			if err != nil {
				t.Fatal(err)
			}
			want := `"` + discovery.Modules[0].Targets[0].Cache.Version + `"`
			if h := e.start(protocol.Job{Code: name, Module: "m", Target: "version"}).wait(t); string(h.value) != want {
				t.Errorf("%s: %s, discovered as %s (%s)", mode, h.value, want, h.summary())
			}
		}
	}
}
