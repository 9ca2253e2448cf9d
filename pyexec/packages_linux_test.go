//go:build !portable

package pyexec

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Only the module that cannot be forked is imported by each execution, and the warning reports the
// reason.
func TestUnforkableModuleInPackage(t *testing.T) {
	t.Parallel()
	const importer = "import os\nfrom coflux import task\npid = os.readlink('/proc/self')\n@task()\ndef forked():\n    return pid != os.readlink('/proc/self')\n"
	dir := source(t, map[string]string{
		"shop/__init__.py":        "",
		"shop/etl.py":             importer,
		"shop/agent.py":           "import os, sys\nsys.path.append(os.path.dirname(__file__) + '/../site-packages')\nimport dialer\nlink = dialer.dial()\n" + importer,
		"site-packages/dialer.py": "import socket\ndef dial():\n    return socket.socket()\n",
	})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = "fork", []string{dir}, []string{"shop"} }).mustDiscover()
	waitUntil(t, "the modules are imported", e.serversSettled)
	if h := e.start(protocol.Job{Module: "shop.etl", Target: "forked"}).wait(t); string(h.value) != "true" || len(h.logs) > 0 {
		t.Errorf("shop.etl: %s %q", h.summary(), h.logs)
	}
	want := "4 each step imports module shop.agent separately, because its import opens a socket and keeps it open; see " +
		filepath.Join(dir, "shop", "agent.py") + ", line 4, in the library dialer"
	if h := e.start(protocol.Job{Module: "shop.agent", Target: "forked"}).wait(t); string(h.value) != "false" || strings.Join(h.logs, "\n") != want {
		t.Errorf("shop.agent: %s %q", h.summary(), h.logs)
	}
}

func TestImportErrorsAfterBrokenUpgrade(t *testing.T) {
	t.Parallel()
	broken := filepath.Join(t.TempDir(), "broken")
	dir := source(t, map[string]string{"m.py": fmt.Sprintf(`
import os
from coflux import task

if os.path.exists(%q):
    raise RuntimeError("broken on purpose")

@task()
def noop():
    pass
`, broken)})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = modePreloaded, []string{dir}, []string{"m"} })
	e.start(protocol.Job{Module: "m", Target: "noop"}).wait(t)
	mustRun(t, "touch", broken)
	e.pool.mu.Lock()
	py := e.pool.codebases.own.pythonOf("m")
	e.pool.renewal.awaitInstallation(py, e.pool.servers.packagesOf(py), time.Now())
	e.pool.mu.Unlock()
	waitUntil(t, "the error is reported", func() bool { return len(e.pool.Catalog.ImportErrors()) > 0 })
	if got := e.pool.Catalog.ImportErrors()["m"]; !strings.Contains(got, "RuntimeError: broken on purpose") {
		t.Errorf("import error = %q", got)
	}
	mustRun(t, "rm", broken)
	waitUntil(t, "the error is cleared", func() bool { return len(e.pool.Catalog.ImportErrors()) == 0 })
}
