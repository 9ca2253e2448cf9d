//go:build !portable

package pyexec

import (
	"context"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Modules that the setup imports share one fork server, and polls see the setup too.
func TestDeployedProjectSharesForkServer(t *testing.T) {
	t.Parallel()
	const module = "import os, coflux\n@coflux.task()\ndef where(): return __name__ + os.environ['READY']\n"
	dir := source(t, map[string]string{
		"pyproject.toml": setupConfig,
		"boot.py":        "import os\ndef setup():\n    os.environ['READY'] = '!'\n    import a, b",
		"a.py":           module,
		"b.py": module + `
@coflux.trigger(every="1m")
def source(state):
    print("polled" + os.environ["READY"])
    return []
@coflux.workflow(on=source)
def handle(event): pass
`,
		"c.py": module,
	})
	e := newEngine(t, func(c *Config) { c.Executor, c.Modules, c.Warm = "fork", nil, 0 })
	if _, err := e.pool.Catalog.Load(context.Background(), Code{Name: "v1", Dir: dir, Path: []string{dir}, Modules: []string{"a", "b", "c"}}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b", "c"} {
		e.expect(protocol.Job{Code: "v1", Module: name, Target: "where"}, `"`+name+`!"`)
	}
	if h := e.start(protocol.Job{Code: "v1", Module: "b", Target: "handle", Poll: true}).wait(t); !strings.Contains(strings.Join(h.logs, " "), "polled!") {
		t.Errorf("the poll returned %s, and logged %q", h.summary(), h.logs)
	}
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	if len(e.pool.servers.byKey) != 1 {
		t.Errorf("there are %d fork servers", len(e.pool.servers.byKey))
	}
}
