//go:build !portable

package pyexec

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// The test runs 5,000 executions, eight at a time, while executors, fork servers and supervisors
// are killed. Every execution ends, and nothing leaks.
func TestNothingLeaksUnderSustainedLoad(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes minutes; set COFLUX_SLOW=1")
	}
	e := newEngine(t, func(c *Config) { c.Executor, c.Warm = modePreloaded, 4 })
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	big := make([]int, 30000)
	startOne := func() *testHost {
		switch r.IntN(20) {
		case 0:
			return e.start(protocol.Job{Target: "echo", Arguments: values(t, big)})
		case 1:
			return e.start(protocol.Job{Target: "os_exit", Arguments: values(t, 1)})
		case 2:
			return e.start(protocol.Job{Target: "kill_self"})
		case 3:
			return e.start(protocol.Job{Target: "modify_directory", Arguments: values(t, "nested")})
		case 4:
			h := e.start(protocol.Job{Target: "sleep", Arguments: values(t, 1000)})
			e.pool.Kill(h.id)
			return h
		}
		return e.start(protocol.Job{Target: "noop"})
	}
	round := func(n int) {
		var inFlight []*testHost
		for range n {
			inFlight = append(inFlight, startOne())
			if len(inFlight) == 8 {
				inFlight[0].wait(t)
				inFlight = inFlight[1:]
			}
		}
		for _, h := range inFlight {
			h.wait(t)
		}
	}
	e.countResources(t)
	round(50)
	before := e.countResources(t)
	for i := range 50 {
		round(100)
		switch i % 10 {
		case 3, 6: // a fork server
			if all := e.pids(); len(all) > 0 {
				syscall.Kill(all[r.IntN(len(all))], syscall.SIGKILL)
			}
		case 8: // an idle executor
			if all := childPids(e.pool.supervision.supervisor.PID()); len(all) > 0 {
				syscall.Kill(all[r.IntN(len(all))], syscall.SIGKILL)
			}
		case 9:
			e.killSupervisor(t)
		}
	}
	e.waitImported()
	after := e.countResources(t)
	if after.exceeds(before) {
		t.Errorf("%+v before, %+v after", before, after)
	}
}

// killSupervisor kills the supervisor as the kernel would, and puts the pool back into service.
func (e *engine) killSupervisor(t *testing.T) {
	t.Helper()
	sup := e.pool.supervision.supervisor
	sup.Kill()
	<-sup.Down()
	if survivors := countMarked(e.pool.cfg.BootID); survivors > 0 {
		t.Errorf("%d processes outlived their supervisor", survivors)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for !e.fenced() { // the pool may not have detected the exit yet
		if time.Sleep(time.Millisecond); ctx.Err() != nil {
			t.Fatal("the pool did not detect that its supervisor exited")
		}
	}
	if err := e.pool.Revive(ctx); err != nil {
		t.Fatal(err)
	}
}

func (e *engine) fenced() bool {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	return e.pool.supervision.state == stateFenced
}

// countMarked counts the live processes that have the given boot ID.
func countMarked(boot string) int {
	n := 0
	all, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range all {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		environ, _ := os.ReadFile(dir + "/environ")
		if slices.Contains(strings.Split(string(environ), "\x00"), supervisor.BootEnv+"="+boot) && running(pid) {
			n++
		}
	}
	return n
}

// resourceCounts holds the counts of resources that could leak.
type resourceCounts struct {
	Node, Supervisor, ForkServers int // open descriptors
	Children, Marked              int // processes
	Dirs, Files                   int // in the scratch directory and in the working directories, respectively
}

func (c resourceCounts) exceeds(baseline resourceCounts) bool {
	// The runtime of the supervisor may have opened an epoll descriptor late.
	return c.Node > baseline.Node || c.Supervisor > baseline.Supervisor+2 || c.ForkServers > baseline.ForkServers || c.Children > baseline.Children ||
		c.Marked > baseline.Marked || c.Dirs > workdir.MaxSpareDirs || c.Files > 0
}

// countResources waits until the pool is idle and counts its resources.
func (e *engine) countResources(t *testing.T) resourceCounts {
	t.Helper()
	count := func() resourceCounts {
		sup := e.pool.supervision.supervisor.PID()
		c := resourceCounts{
			Node: countOpenFDs(os.Getpid()), Supervisor: countOpenFDs(sup), Children: countChildren(sup), Marked: countMarked(e.pool.cfg.BootID),
		}
		for _, pid := range e.pids() {
			c.ForkServers += countOpenFDs(pid)
		}
		dirs, _ := filepath.Glob(e.pool.cfg.Scratch + "/x*")
		files, _ := filepath.Glob(e.pool.cfg.Scratch + "/x*/*")
		values, _ := filepath.Glob(e.pool.cfg.Scratch + "/x*-values")
		c.Dirs, c.Files = len(dirs), len(files)+len(values)
		return c
	}
	stablePolls := 0
	last := resourceCounts{}
	for deadline := time.Now().Add(30 * time.Second); stablePolls < 20 && time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		e.waitIdle(4)
		current := count()
		if stablePolls++; current != last {
			stablePolls, last = 0, current
		}
	}
	if stablePolls < 20 {
		t.Errorf("the pool never became idle: %+v", last)
	}
	return last
}
