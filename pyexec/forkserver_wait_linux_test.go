//go:build !portable

package pyexec

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// A backlog shares the import of the fork server, also if more modules have one than stay imported.
func TestCallsWaitForForkServer(t *testing.T) {
	t.Parallel()
	const module = detectForkServer + `
import time
from coflux import task
while in_fork_server and os.path.exists(os.path.dirname(__file__) + "/hold"):
    time.sleep(0.01)
importer = eval("os.getpid()")  # a direct call would make each process run the module

@task
def t():
    return importer
`
	files, names := map[string]string{}, []string{}
	for i := range maxForkServers + 2 {
		names = append(names, fmt.Sprint("m", i))
		files[names[i]+".py"] = module
	}
	dir := source(t, files)
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = "fork", []string{dir}, names })
	if _, err := e.pool.Catalog.Discover(t.Context()); err != nil {
		t.Fatal(err)
	}
	hold := filepath.Join(dir, "hold")
	if err := os.WriteFile(hold, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	e.pool.mu.Lock()
	for _, fs := range slices.Clone(e.pool.servers.recent) {
		e.pool.servers.restartServer(fs)
	}
	e.pool.mu.Unlock()
	var hosts [][2]*testHost
	for _, name := range names {
		hosts = append(hosts, [2]*testHost{e.start(protocol.Job{Module: name, Target: "t"}), e.start(protocol.Job{Module: name, Target: "t"})})
	}
	if err := os.Remove(hold); err != nil {
		t.Fatal(err)
	}
	for i, pair := range hosts {
		if a, b := pair[0].wait(t).summary(), pair[1].wait(t).summary(); a != b {
			t.Errorf("%s was imported by %s and by %s", names[i], a, b)
		}
	}
}

// Each import makes the other one out of date.
func TestImportsThatRotateOneLogStillServeCalls(t *testing.T) {
	t.Parallel()
	const module = `
import logging, os
log = os.path.dirname(__file__) + "/log"
open(f"{log}.{os.getpid()}", "a").close()
os.replace(f"{log}.{os.getpid()}", log)
handler = logging.FileHandler(log)
` + trivialTask
	dir := source(t, map[string]string{"a.py": module, "b.py": module})
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = modePreloaded, []string{dir}, []string{"a", "b"} })
	var hosts []*testHost
	for range 3 {
		hosts = append(hosts, e.start(protocol.Job{Module: "a", Target: "t"}), e.start(protocol.Job{Module: "b", Target: "t"}))
	}
	for _, h := range hosts {
		if string(h.wait(t).value) != "7" {
			t.Error(h.summary())
		}
	}
}
