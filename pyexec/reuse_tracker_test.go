package pyexec

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const trackerModule = `
import multiprocessing, subprocess, coflux
from multiprocessing.shared_memory import SharedMemory
calls = []

@coflux.task(reuse_process=True)
def count(leaves_process):
    calls.append(multiprocessing.get_context("spawn").Lock())
    memory = SharedMemory(create=True, size=1)
    memory.close()
    memory.unlink()
    subprocess.run(["true"])
    if leaves_process:
        # The tracker waits for this process, as it does for one that multiprocessing has started.
        subprocess.Popen(["sleep", "1000"], pass_fds=[multiprocessing.resource_tracker.getfd()])
    return len(calls)
`

func TestResourceTrackerIsNoLeftover(t *testing.T) {
	forEachMode(t, func(t *testing.T, mode func(*Config)) {
		dir := source(t, map[string]string{"m.py": trackerModule})
		e := newEngine(t, func(c *Config) {
			mode(c)
			c.Path = []string{dir}
			c.Modules = []string{"m"}
			c.MaxIdle = 4
		}).mustDiscover()
		for i, want := range []string{"1", "2", "3", "1"} {
			leavesProcess := i == 2
			h := e.expect(protocol.Job{Module: "m", Target: "count", Arguments: values(t, leavesProcess)}, want)
			logs := strings.Join(h.logs, "\n")
			if strings.Contains(logs, "left processes running") != leavesProcess || strings.Contains(logs, "tracker") {
				t.Errorf("call %d logged %q", i+1, logs)
			}
		}
	})
}
