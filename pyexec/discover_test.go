package pyexec

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/fsnotify/fsnotify"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// source writes files into a new directory and returns its path.
func source(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		write(t, filepath.Join(dir, name), text)
	}
	return dir
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	// Write atomically, as editors do.
	if err := os.WriteFile(file+".tmp", []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".tmp", file); err != nil {
		t.Fatal(err)
	}
}

const answerModule = "from coflux import task\nfrom helper import N\n\n@task()\ndef answer():\n    \"\"\"Return N.\"\"\"\n    return N\n"

// sampleModules holds valid modules, and modules that are broken in various ways.
var sampleModules = map[string]string{
	"good.py":             "from coflux import workflow\nprint('noise')\n\n@workflow(timeout=1.5)\ndef w(a: int, b='x', c=object()):\n    'Doc.'\n",
	"missing.py":          "import no_such_module\n",
	"syntax.py":           "def f(:\n",
	"exits.py":            "import sys\nprint('bad config')\nsys.exit(3)\n",
	"dies.py":             "import os\nos._exit(3)\n",
	"exits_zero.py":       "import os, coflux\nos._exit(0)\n",
	"loops.py":            "while True: pass\n",
	"pkg/__init__.py":     "",
	"pkg/a.py":            "from coflux import task\n\n@task(name='other')\ndef t(): pass\n",
	"pkg/_private.py":     "1/0\n",
	"pkg/sub/b.py":        "from pkg.a import t\n",
	"pkg/sub/c.py":        "1/0\n",
	"pkg/sub/__init__.py": "",
}

func TestDiscover(t *testing.T) {
	t.Parallel()
	dir := source(t, sampleModules)
	e := newEngine(t, func(c *Config) {
		c.Path, c.Warm = []string{dir}, 0
		c.Modules = []string{"good", "missing", "syntax", "exits", "dies", "exits_zero", "pkg", "absent"}
	})
	d, err := e.pool.Catalog.Discover(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, m := range d.Modules {
		var names []string
		for _, target := range m.Targets {
			names = append(names, target.Module+"/"+target.Name)
		}
		reason, _, _ := strings.Cut(m.Error, ", install it there with: ") // by pip or uv
		got = append(got, m.Name+" ["+strings.Join(names, " ")+"] "+reason)
	}
	want := []string{
		"good [good/w] ",
		"missing [] ModuleNotFoundError: No module named 'no_such_module' (" + dir + "/missing.py, line 1). Tasks run with " + e.pool.Interpreter().Executable +
			", because it was specified explicitly. If no_such_module is a package",
		"syntax [] SyntaxError: invalid syntax (syntax.py, line 1)",
		"exits [] SystemExit: 3 (" + dir + "/exits.py, line 3): bad config",
		"dies [] discovery failed (exit status 3)",
		"exits_zero [] the importing process exited with status 0 before the import was complete: the code may be calling os._exit",
		"pkg [pkg.a/other] pkg.sub.c: ZeroDivisionError: division by zero (" + dir + "/pkg/sub/c.py, line 1)",
		"absent [] ModuleNotFoundError: No module named 'absent': it is not in " + dir + "; pass the directory that contains it with --path",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatal(diff)
	}
	annotation, def := "int", `"x"`
	w := protocol.Target{
		Module: "good", Name: "w", Type: "workflow", Timeout: 1500, Instruction: "Doc.", Signature: "(a,b=,c=)",
		Parameters: []protocol.Parameter{{Name: "a", Annotation: &annotation, Schema: json.RawMessage(`{"type": "integer"}`)}, {Name: "b", Default: &def}, {Name: "c", Optional: true}},
	}
	w.SourceHash = "55336fdda59caf40"
	if diff := cmp.Diff([]protocol.Target{w}, d.Modules[0].Targets); diff != "" {
		t.Error(diff)
	}
	if tb := d.Modules[1].Traceback; !strings.Contains(tb, "missing.py") || strings.Contains(tb, "_discover.py") {
		t.Errorf("traceback %q", tb)
	}
	if tb := protocol.ParseTraceback(d.Modules[2].Traceback); len(tb) == 0 || tb[0].Code != "def f(:" || tb[0].Line != 1 {
		t.Errorf("frames of a syntax error: %+v", tb)
	}
}

// The timeout is tested with a separate pool, because on a busy machine any import may exceed a
// timeout that is short enough for a test.
func TestDiscoverTimesOutEndlessImport(t *testing.T) {
	t.Parallel()
	dir := source(t, sampleModules)
	e := newEngine(t, func(c *Config) {
		c.Path, c.Warm, c.Modules, c.DiscoverTimeout = []string{dir}, 0, []string{"loops"}, 2*time.Second
	})
	d, err := e.pool.Catalog.Discover(context.Background())
	if err != nil || len(d.Modules) != 1 || d.Modules[0].Error != "the import did not finish within 2s" || len(d.Modules[0].Targets) > 0 {
		t.Errorf("%+v, %v", d, err)
	}
}

// reloadingEngine is a pool whose files are watched.
type reloadingEngine struct {
	*engine
	t           *testing.T
	dir         string
	discoveries chan protocol.Discovery
}

// watch watches the files until the test ends.
func (r *reloadingEngine) watch() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.pool.Watcher.Watch(ctx, func(d protocol.Discovery) { r.discoveries <- d })
	}()
	r.t.Cleanup(func() {
		cancel()
		<-done
	})
}

func newReloadingEngine(t *testing.T, modules []string, files map[string]string) *reloadingEngine {
	t.Helper()
	return newReloadingEngineWithWatcher(t, nil, modules, files)
}

// newReloadingEngineWithWatcher is like newReloadingEngine with a custom watcher. If watcher is
// nil, it uses fsnotify's.
func newReloadingEngineWithWatcher(t *testing.T, watcher func() (*fsnotify.Watcher, error), modules []string, files map[string]string) *reloadingEngine {
	t.Helper()
	r := &reloadingEngine{t: t, dir: source(t, files), discoveries: make(chan protocol.Discovery, 64)}
	r.engine = newEngine(t, func(c *Config) {
		c.Path, c.Modules = []string{r.dir}, modules
		c.Check = func(t protocol.Target) error {
			if t.Name == "refused" {
				return errors.New("not allowed")
			}
			return nil
		}
	})
	if watcher != nil {
		r.pool.Watcher.newWatcher, r.pool.Watcher.scanInterval = watcher, 100*time.Millisecond
	}
	if _, err := r.pool.Catalog.Discover(context.Background()); err != nil {
		t.Fatal(err)
	}
	r.watch()
	r.waitForDiscovery("the first discovery", func(protocol.Discovery) bool { return true })
	return r
}

func (r *reloadingEngine) write(name, text string) { write(r.t, filepath.Join(r.dir, name), text) }

// waitForDiscovery waits for a discovery that satisfies ok.
func (r *reloadingEngine) waitForDiscovery(desc string, ok func(protocol.Discovery) bool) {
	r.t.Helper()
	timeout := time.After(20 * time.Second)
	for {
		select {
		case d := <-r.discoveries:
			if ok(d) {
				return
			}
		case <-timeout:
			r.t.Fatalf("timed out waiting for discovery: %s", desc)
		}
	}
}

func (r *reloadingEngine) wantResult(module, target, want string) {
	r.t.Helper()
	if h := r.start(protocol.Job{Module: module, Target: target}).wait(r.t); string(h.value) != want {
		r.t.Errorf("%s/%s: %s, want %s", module, target, h.summary(), want)
	}
}

// waitHealthy waits for a newer generation without errors.
func (r *reloadingEngine) waitHealthy() {
	r.t.Helper()
	r.pool.mu.Lock()
	before := r.pool.codebases.own.code.generation
	r.pool.mu.Unlock()
	r.waitForDiscovery("good code", func(d protocol.Discovery) bool {
		for _, m := range d.Modules {
			if m.Error != "" {
				return false
			}
		}
		return d.Generation >= before
	})
}

func TestReload(t *testing.T) {
	t.Parallel()
	r := newReloadingEngine(t, []string{"m"}, map[string]string{"m.py": answerModule, "helper.py": "N = 1\n"})
	r.wantResult("m", "answer", "1")
	r.write("helper.py", "N = 2\n")
	r.waitHealthy()
	r.wantResult("m", "answer", "2")
	r.write("helper.py", "N = \n")
	r.waitForDiscovery("broken code", func(d protocol.Discovery) bool {
		m := d.Modules[0]
		return strings.Contains(m.Error, "SyntaxError") && strings.Contains(m.Error, "last good code") && len(m.Targets) == 1
	})
	r.wantResult("m", "answer", "2")
	if err := os.Remove(filepath.Join(r.dir, "m.py")); err != nil {
		t.Fatal(err)
	}
	r.waitForDiscovery("missing code", func(d protocol.Discovery) bool { return strings.Contains(d.Modules[0].Error, "No module named 'm'") })
	r.wantResult("m", "answer", "2")
	r.write("helper.py", "N = 3\n")
	r.write("m.py", answerModule)
	r.waitHealthy()
	r.wantResult("m", "answer", "3")
}

// The modules that a module imports are served and reloaded with it.
func TestReloadOfImportedModules(t *testing.T) {
	t.Parallel()
	const steps = "from coflux import task\n\n@task()\ndef clean(): return "
	r := newReloadingEngine(t, []string{"flows"}, map[string]string{"flows.py": "import steps\n", "steps.py": steps + "1\n"})
	r.wantResult("steps", "clean", "1")
	r.write("steps.py", steps+"2\n")
	r.waitHealthy()
	r.wantResult("steps", "clean", "2")
}

// A node that serves a module also serves the tasks that its functions import at run time.
func TestTasksFromLazyImports(t *testing.T) {
	t.Parallel()
	dir := source(t, map[string]string{
		"flow.py": `
from coflux import workflow

@workflow()
def w():
    from other import t
    from helper import total
    import broken
    return total(t())

if __name__ == "__main__":
    import script
`,
		"other.py":          "import flow" + trivialTask,
		"helper.py":         "class Helper:\n    def get(self):\n        from shop import clean\n\ndef total(n): return n\n\nimport shop.base\n",
		"shop/base.py":      trivialTask,
		"shop/clean.py":     "def f():\n    from . import deep" + trivialTask,
		"shop/deep.py":      "def f():\n    from .base import t" + trivialTask,
		"shop/unrelated.py": trivialTask,
		"script.py":         trivialTask,
		"broken.py":         "import no_such_module\n" + trivialTask,
	})
	e := newEngine(t, func(c *Config) { c.Path, c.Modules = []string{dir}, []string{"flow"} })
	d, err := e.pool.Catalog.Discover(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, target := range d.Modules[0].Targets {
		got = append(got, target.Module+"/"+target.Name)
	}
	want := []string{"flow/w", "other/t", "shop.base/t", "shop.clean/t", "shop.deep/t"}
	if diff := cmp.Diff(want, got); diff != "" || d.Modules[0].Error != "" {
		t.Error(diff, d.Modules[0].Error)
	}
	if h := e.start(protocol.Job{Module: "other", Target: "t"}).wait(t); h.summary() != "terminated 7" {
		t.Error(h.summary())
	}
}

func TestModuleAssignment(t *testing.T) {
	c := newCodeStore("")
	for name, imports := range map[string][]string{
		"a": {"b", "c", "shop.flows.new", "x"}, "b": {"a", "x"}, "shop": {"shop.flows", "shop.flows.new", "shop.steps"}, "shop.flows": {"shop.flows", "shop.steps"},
	} {
		code := goodCode{snapshot: "snapshot " + name}
		for _, module := range imports {
			code.targets = append(code.targets, protocol.Target{Module: module})
		}
		c.good[name] = code
	}
	c.assign()
	want := map[string]string{"a": "a", "b": "b", "c": "a", "x": "a", "shop": "shop", "shop.flows": "shop.flows", "shop.flows.new": "shop", "shop.steps": "shop"}
	if diff := cmp.Diff(want, c.byModule); diff != "" {
		t.Error(diff)
	}
}

// An execution keeps the code that it started with, including late imports and the source lines in
// its traceback.
func TestCodeIsPinnedDuringExecution(t *testing.T) {
	t.Parallel()
	r := newReloadingEngine(t, []string{"slow", "p.flow"}, map[string]string{
		"p/__init__.py": "",
		"p/flow.py":     "from coflux import task\n\n@task()\ndef lazy():\n    from p import later\n    return later.N\n",
		"p/later.py":    "N = 'original'\n",
		"slow.py":       "from coflux import task\nimport time, os\n\n@task()\ndef wait(flag):\n    while not os.path.exists(flag): time.sleep(0.005)\n    raise ValueError('old')\n",
	})
	flag := filepath.Join(t.TempDir(), "flag")
	old := r.start(protocol.Job{Module: "slow", Target: "wait", Arguments: values(t, flag)})
	r.write("slow.py", "# no targets\n")
	r.write("p/flow.py", "1/0\n")
	r.write("p/later.py", "N = 'broken'\n")
	r.waitForDiscovery("broken code", func(d protocol.Discovery) bool { return d.Modules[1].Error != "" && len(d.Modules[0].Targets) == 0 })
	r.wantResult("p.flow", "lazy", `"original"`)
	write(t, flag, "")
	old.wait(t)
	if e := old.res.Error; e == nil || len(e.Frames) != 1 || e.Frames[0].Code != "raise ValueError('old')" {
		t.Errorf("the running execution: %+v", old.res.Error)
	}
	snapshots, err := os.ReadDir(r.pool.codebases.own.code.dir)
	if err != nil || len(snapshots) != 2 {
		t.Errorf("snapshots kept: %v %v, want one per module", snapshots, err)
	}
}

// A file that changes during its import counts as unchanged, because the content that was read is
// the content that was already being served. The next discovery detects the change.
func TestChangedWhileImported(t *testing.T) {
	t.Parallel()
	const selfEditingModule = "import os\nfrom coflux import task\nif os.path.exists(__file__ + '.edit'):\n    os.rename(__file__ + '.edit', __file__)\n\n@task()\ndef t(): pass\n"
	dir := source(t, map[string]string{"m.py": selfEditingModule})
	// Fork servers import the module too, and would make the edit.
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = "spawn", []string{dir}, []string{"m"} })
	discover := func(want int) {
		t.Helper()
		d, err := e.pool.Catalog.Discover(context.Background())
		if err != nil || d.Modules[0].Error != "" || d.Generation != want {
			t.Errorf("generation %d, want %d: %v %v", d.Generation, want, err, d.Modules)
		}
	}
	discover(1)
	discover(1)
	write(t, filepath.Join(dir, "m.py.edit"), selfEditingModule+"# edited\n")
	discover(1)
	discover(2)
	discover(2)
}

// A module whose import hangs does not block other modules, regardless of the number of CPUs, and
// is served once it is fixed.
func TestSlowImports(t *testing.T) {
	t.Parallel()
	files := map[string]string{"good.py": constantModule("1")}
	modules := []string{}
	for i := range 2*runtime.NumCPU() + 1 {
		name := fmt.Sprintf("hangs%d", i)
		files[name+".py"] = "import time\ntime.sleep(1000)\n"
		modules = append(modules, name)
	}
	modules = append(modules, "good")
	dir := source(t, files)
	var log lockedBuffer
	e := newEngine(t, func(c *Config) {
		c.Path, c.Modules, c.Logger = []string{dir}, modules, hclog.New(&hclog.LoggerOptions{Output: &log})
	}, func(p *Pool) { p.importer.slowImport = 300 * time.Millisecond })
	r := &reloadingEngine{t: t, dir: dir, discoveries: make(chan protocol.Discovery, 64), engine: e}
	r.watch()
	r.waitForDiscovery("the good module", func(d protocol.Discovery) bool {
		return len(d.Modules) == 1 && d.Modules[0].Name == "good" && d.Modules[0].Fresh && slices.Equal(d.Importing, modules[:len(modules)-1])
	})
	r.wantResult("good", "answer", "1")
	for start := time.Now(); !strings.Contains(log.String(), "still being imported; the other modules will not wait for it: module=hangs0 for=300ms"); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > 20*time.Second { // the modules are imported in arbitrary order, so this one may be among the last
			t.Fatalf("the log does not name the slow module: %s", log.String())
		}
	}
	for _, name := range modules {
		r.write(name+".py", constantModule("2"))
	}
	r.waitForDiscovery("the fixed modules", func(d protocol.Discovery) bool { return len(d.Importing) == 0 && len(d.Modules) == len(modules) })
	r.wantResult("hangs0", "answer", "2")
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// A target that is refused counts as an error of its module: the last good code keeps serving.
func TestRefusedTarget(t *testing.T) {
	t.Parallel()
	r := newReloadingEngine(t, []string{"m"}, map[string]string{"m.py": answerModule, "helper.py": "N = 1\n"})
	r.write("m.py", strings.Replace(answerModule, "@task()", "@task(name='refused')", 1))
	r.waitForDiscovery("the refusal", func(d protocol.Discovery) bool {
		m := d.Modules[0]
		return strings.HasPrefix(m.Error, "m/refused: not allowed; the last good code") && len(m.Targets) == 1
	})
	r.wantResult("m", "answer", "1")
}
