package pyexec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func (e *engine) load(name, dir string, modules ...string) (protocol.Discovery, error) {
	return e.pool.Catalog.Load(e.t.Context(), Code{Name: name, Dir: dir, Path: []string{dir}, Modules: modules})
}

func TestScriptsImportNeighbors(t *testing.T) {
	forEachExecutor(t, func(t *testing.T, mode string) {
		const script = "import coflux, common\n@coflux.task\ndef name(): return common.__name__\n"
		files := map[string]string{
			".coflux-layout.json": `{"neighbors": {"a": ["common", "helpers", "lazy"], "b": ["common"]}}`,
			"a/run.py": script + `
def in_child(): return common.helpers.db.RATE
@coflux.task
def deep():
    import lazy, multiprocessing, helpers.db, a.helpers.db
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return [lazy.later.module, helpers.db is a.helpers.db, helpers.db.common is common, pool.apply(in_child)]
`,
			"a/common.py": "import helpers.db", "a/helpers/db.py": "import common\nRATE = 19",
			"a/lazy.py": "import coflux\n@coflux.task\ndef later(): return 1",
			"b/run.py":  script, "b/common.py": "", "common/data.txt": "", "both.py": "import a.run, b.run",
		}
		dir := source(t, files)
		e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules, c.Warm = mode, []string{dir}, []string{"b.run"}, 0 })
		d, err := e.load("v1", dir, "a.run", "b.run")
		if err != nil || len(d.Modules[0].Targets) != 3 {
			t.Fatalf("%+v, %v", d, err)
		}
		e.expect(protocol.Job{Code: "v1", Module: "a.run", Target: "name"}, `"a.common"`)
		e.expect(protocol.Job{Code: "v1", Module: "b.run", Target: "name"}, `"b.common"`)
		e.expect(protocol.Job{Code: "v1", Module: "a.run", Target: "deep"}, `["a.lazy",true,true,19]`)
		e.expect(protocol.Job{Code: "v1", Module: "a.lazy", Target: "later"}, `1`)
		if _, err := e.load("v2", dir, "both"); err == nil || !strings.Contains(err.Error(), "means both a.common and b.common") {
			t.Errorf("an ambiguous import: %v", err)
		}
	})
}

func TestProjectWorkingDirectory(t *testing.T) {
	forEachExecutor(t, func(t *testing.T, mode string) {
		dir := source(t, map[string]string{"pyproject.toml": "[tool.coflux]\nworking-directory = 'project'", ".tool/config": "live", "shop.py": `
import coflux, pathlib
@coflux.task(reuse_process=True)
def overwrite():
    text = pathlib.Path(".tool/config").read_text()
    pathlib.Path("link").write_text("changed")
    return text
`})
		if err := os.Symlink(filepath.Join(dir, ".tool/config"), filepath.Join(dir, "link")); err != nil {
			t.Fatal(err)
		}
		e := newEngine(t, func(c *Config) {
			c.Executor, c.Path, c.Modules, c.MaxIdle, c.Warm = mode, []string{dir}, []string{"shop"}, 1, 0
		})
		if _, err := e.pool.Catalog.Discover(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := e.load("v1", dir, "shop"); err != nil {
			t.Fatal(err)
		}
		for _, code := range []string{"", "", "v1", "v1"} {
			e.expect(protocol.Job{Code: code, Module: "shop", Target: "overwrite"}, `"live"`)
		}
	})
}
