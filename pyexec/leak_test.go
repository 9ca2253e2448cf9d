package pyexec

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Executions leave no descriptors, files, zombies or processes behind. COFLUX_SLOW=1 runs 300
// executions.
func TestNothingLeaks(t *testing.T) { forEachMode(t, nothingLeaks) }

func nothingLeaks(t *testing.T, setMode func(*Config)) {
	n := 60
	if os.Getenv("COFLUX_SLOW") != "" {
		n = 300
	}
	e := newEngine(t, func(c *Config) { setMode(c); c.Warm = 3 })
	if !e.pool.codebases.own.py.fork {
		n /= 2 // spawned executors take ten times as long
	}
	children := 3 * (1 + guardsPerExecutor)
	if e.pool.codebases.own.py.fork {
		children += 1 + len(e.pool.servers.recent) // the fork servers
	}
	big := make([]int, 30000) // a result of more than 64 KiB goes through a file
	round := func(n int) {
		var hs []*testHost
		for i := range n {
			switch i % 4 {
			case 0:
				hs = append(hs, e.start(protocol.Job{Target: "echo", Arguments: values(t, big)}))
			case 1:
				hs = append(hs, e.start(protocol.Job{Target: "os_exit", Arguments: values(t, 1)}))
			default:
				hs = append(hs, e.start(protocol.Job{Target: "noop"}))
			}
			if len(hs) == 8 {
				for _, h := range hs {
					h.wait(t)
				}
				hs = hs[:0]
			}
		}
		for _, h := range hs {
			h.wait(t)
		}
		e.waitIdle(3)
	}
	sup := e.pool.supervision.supervisor.PID()
	count := func() [4]int {
		serverFDs := 0
		if e.pool.codebases.own.py.fork {
			for _, pid := range forkServersOf(sup) {
				serverFDs += countOpenFDs(pid)
			}
		}
		fds, _ := os.ReadDir("/proc/" + strconv.Itoa(sup) + "/fd")
		threads, _ := filepath.Glob("/proc/" + strconv.Itoa(sup) + "/task/*")
		files, _ := filepath.Glob(e.pool.cfg.Scratch + "/x*/*")
		values, _ := filepath.Glob(e.pool.cfg.Scratch + "/x*-values")
		return [4]int{len(fds), len(threads), len(files) + len(values), serverFDs}
	}
	round(8)
	before := count()
	round(n)
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		after, numChildren := count(), countChildren(sup)
		if after[0] <= before[0] && after[1] <= before[1]+4 && after[2] == 0 && after[3] <= before[3] && numChildren == children {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("descriptors, threads and files of the supervisor, descriptors of the fork server: %v before, %v after; %d children, want %d", before, after, numChildren, children)
		}
	}
}

// The node's own descriptors are counted in a non-parallel test, because concurrent tests would
// affect the count.
func TestNoDescriptorLeaks(t *testing.T) {
	e := newEngine(t, func(c *Config) { c.Warm = 2 })
	countFDs := func() int {
		fds, _ := os.ReadDir("/proc/self/fd")
		return len(fds)
	}
	e.run("noop")
	e.waitIdle(2)
	before := countFDs()
	for range 10 {
		e.run("noop")
	}
	e.waitIdle(2)
	for deadline := time.Now().Add(5 * time.Second); countFDs() > before; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d descriptors before, %d after", before, countFDs())
		}
	}
}

func countChildren(pid int) int {
	tasks, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children")
	n := 0
	for _, f := range tasks {
		b, _ := os.ReadFile(f)
		for _, c := range b {
			if c == ' ' {
				n++
			}
		}
	}
	return n
}
