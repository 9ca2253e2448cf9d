package pyexec

import (
	"bytes"
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/hashicorp/go-hclog"
)

const setupConfig = "[tool.coflux]\nsetup = 'boot:setup'\n"

// projectWithSetup has a module that can be imported only after the setup, and a task that the
// setup creates.
var projectWithSetup = map[string]string{
	"pyproject.toml": setupConfig + "secrets = ['B', 'A']\n",
	"boot.py": `
import coflux
calls = 0

def created():
    return calls

def setup():
    global calls
    calls += 1
    coflux.task()(created)
`,
	"shop.py": `
import boot, coflux
assert boot.calls == 1

@coflux.task(reuse_process=True)
def count():
    return boot.calls
`,
}

// forEachExecutor runs a test with each way of creating executors.
func forEachExecutor(t *testing.T, test func(t *testing.T, mode string)) {
	t.Parallel()
	for _, mode := range []string{modePreloaded, "spawn"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			test(t, mode)
		})
	}
}

func (e *engine) expect(job protocol.Job, want string) *testHost {
	e.t.Helper()
	h := e.start(job).wait(e.t)
	if string(h.value) != want {
		e.t.Errorf("%s/%s returned %s (%s), want %s", job.Module, job.Target, h.value, h.summary(), want)
	}
	return h
}

// Every process calls the setup once, and only for the modules of its own project.
func TestSetupRunsOnceBeforeImport(t *testing.T) {
	forEachExecutor(t, func(t *testing.T, mode string) {
		dir := source(t, projectWithSetup)
		other := source(t, map[string]string{"other.py": "import sys, coflux\n@coflux.task()\ndef has_boot(): return 'boot' in sys.modules"})
		e := newEngine(t, func(c *Config) {
			c.Executor, c.Path, c.Modules, c.MaxIdle, c.Warm = mode, []string{dir, other}, []string{"shop", "other"}, 1, 0
		})
		if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
			t.Fatal(err)
		}
		if _, err := e.pool.Catalog.Load(context.Background(), Code{Name: "v1", Dir: dir, Path: []string{dir}, Modules: []string{"shop"}}); err != nil {
			t.Fatal(err)
		}
		for _, code := range []string{"", "v1"} {
			e.expect(protocol.Job{Code: code, Module: "shop", Target: "count"}, "1")
			e.expect(protocol.Job{Code: code, Module: "shop", Target: "count"}, "1")
			e.expect(protocol.Job{Code: code, Module: "boot", Target: "created"}, "1")
		}
		e.expect(protocol.Job{Module: "other", Target: "has_boot"}, "false")
		if got := strings.Join(e.pool.codebases.own.pythonOf("shop").project.Secrets, " "); got != "A B" {
			t.Errorf("the project's secrets are %q", got)
		}
	})
}

// The setup sees the variables of each execution, also while no fork server has those variables.
func TestSetupSeesTheVariablesOfItsExecution(t *testing.T) {
	forEachExecutor(t, func(t *testing.T, mode string) {
		dir := source(t, map[string]string{
			"pyproject.toml": setupConfig,
			"boot.py":        "import os\ndef setup():\n    global db\n    db = os.environ.get('DB', 'fallback')\n",
			"shop.py":        "import boot, coflux\n@coflux.task()\ndef db(): return boot.db\n",
		})
		e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = mode, []string{dir}, []string{"shop"} })
		if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
			t.Fatal(err)
		}
		if _, err := e.pool.Catalog.Load(context.Background(), Code{Name: "v1", Dir: dir, Path: []string{dir}, Modules: []string{"shop"}}); err != nil {
			t.Fatal(err)
		}
		for _, code := range []string{"", "v1"} {
			for _, db := range []string{"a", "b", "a"} {
				e.expect(protocol.Job{Code: code, Module: "shop", Target: "db", Vars: map[string]string{"DB": db}}, `"`+db+`"`)
			}
			e.expect(protocol.Job{Code: code, Module: "shop", Target: "db"}, `"fallback"`)
		}
	})
}

// A mistake in the settings fails the import of that project's modules, and does not stop the pool.
func TestSetupErrors(t *testing.T) {
	t.Parallel()
	cases := map[string]struct{ config, boot, want string }{
		"value":    {"[tool.coflux]\nsetup = 'boot.setup'", "", `invalid setup "boot.setup"`},
		"syntax":   {"[tool.coflux]\nsetup = boot:setup", "", "pyproject.toml: toml: line 2"},
		"module":   {"[tool.coflux]\nsetup = 'missing.boot:setup'", "", "there is no module missing"},
		"function": {"", "", "module boot_function has no function setup"},
		"raises":   {"", "def setup():\n    raise TypeError('no database')", "TypeError: no database"},
		"argument": {"", "def setup(app): pass", "must be a function without arguments"},
		"async":    {"", "async def setup(): pass", "it is async"},
		"foreign":  {"[tool.other\n", "", ""},
	}
	var path, modules []string
	for name, c := range cases {
		if c.config == "" {
			c.config = "[tool.coflux]\nsetup = 'boot_" + name + ":setup'"
		}
		path = append(path, source(t, map[string]string{"pyproject.toml": c.config, "boot_" + name + ".py": c.boot, "shop_" + name + ".py": ""}))
		modules = append(modules, "shop_"+name)
	}
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules, c.Warm = "spawn", path, modules, 0 })
	d, err := e.pool.Catalog.Discover(context.Background())
	if err != nil || len(d.Modules) != len(cases) {
		t.Fatal(d, err)
	}
	for _, m := range d.Modules {
		if want := cases[strings.TrimPrefix(m.Name, "shop_")].want; !strings.Contains(m.Error, want) || want == "" && m.Error != "" {
			t.Errorf("%s: got error %q, want %q", m.Name, m.Error, want)
		}
	}
}

// A module is imported after the module through which it was found, even if that prevents forking.
// The entry module's seed does not make the tasks of other modules draw the same numbers.
func TestEntryModuleIsAlwaysImported(t *testing.T) {
	t.Parallel()
	const draw = "import os, random, coflux\nassert os.environ['READY']\n@coflux.task()\ndef draw(): return random.random()\n"
	dir := source(t, map[string]string{
		"entry.py":    "import os, random, socket\nos.environ['READY'] = '1'\ns = socket.socket()\nimport seed, seeded, unseeded",
		"seed.py":     "import random\nrandom.seed(42)",
		"seeded.py":   "import seed\n" + draw,
		"unseeded.py": draw,
	})
	e := newEngine(t, func(c *Config) { c.Path, c.Modules, c.Warm = []string{dir}, []string{"entry"}, 0 })
	if _, err := e.pool.Catalog.Discover(context.Background()); err != nil {
		t.Fatal(err)
	}
	const first = "0.6394267984578837" // after seed(42)
	e.expect(protocol.Job{Module: "seeded", Target: "draw"}, first)
	if h := e.start(protocol.Job{Module: "unseeded", Target: "draw"}).wait(t); h.res.Error != nil || string(h.value) == first {
		t.Errorf("got %s", h.summary())
	}
	if errs := e.pool.Catalog.ImportErrors(); len(errs) > 0 {
		t.Error(errs)
	}
}

func TestChangedProjectNeedsRestart(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{"src/shop.py": "", "pyproject.toml": setupConfig})
	scratchDir, python := scratch(t)
	p, err := New(Config{Path: []string{filepath.Join(dir, "src")}, Modules: []string{"shop"}, Scratch: scratchDir, Python: python})
	if err != nil {
		t.Fatal(err)
	}
	var logged bytes.Buffer
	var stamp string
	p.log = hclog.New(&hclog.LoggerOptions{Output: &logged})
	for _, step := range []struct {
		config   string
		warnings int
	}{{setupConfig, 0}, {setupConfig + "name = 'shop'", 0}, {"", 1}} {
		write(t, filepath.Join(dir, "pyproject.toml"), step.config)
		p.Watcher.warnIfProjectsChanged(&stamp)
		p.Watcher.warnIfProjectsChanged(&stamp)
		if got := strings.Count(logged.String(), "restart"); got != step.warnings {
			t.Errorf("after %q, the log is %q", step.config, logged.String())
		}
	}
}
