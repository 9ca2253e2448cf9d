package pyexec

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func TestTakenModuleNames(t *testing.T) {
	t.Parallel()
	const flow = "import coflux\n@coflux.task\ndef t():\n    return 1\n"
	isTaken := map[string]bool{"site": true, "time": true, "stat.jobs": true, "calendar": false, "mailbox.jobs": false}
	_, python := scratch(t)
	if exec.Command(python, "-c", "import _imp; assert _imp.is_frozen('site')").Run() != nil {
		delete(isTaken, "site") // Python 3.10 imports the project's module in place of its own
	}
	files := map[string]string{"mailbox/__init__.py": ""}
	var modules []string
	for name := range isTaken {
		files[strings.ReplaceAll(name, ".", "/")+".py"] = flow
		modules = append(modules, name)
	}
	dir := source(t, files)
	e := newEngine(t, func(c *Config) {
		c.Executor = "spawn"
		c.Path = []string{dir}
		c.Modules = modules
	})
	d, err := e.pool.Catalog.Discover(t.Context())
	if err != nil || len(d.Modules) != len(modules) {
		t.Fatal(d, err)
	}
	for _, m := range d.Modules {
		if strings.Contains(m.Error, "is taken by Python's standard library") != isTaken[m.Name] {
			t.Errorf("%s: %q", m.Name, m.Error)
		}
		if !isTaken[m.Name] {
			e.expect(protocol.Job{Module: m.Name, Target: "t"}, "1")
		}
	}
}
