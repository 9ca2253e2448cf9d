package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// inCluster runs a test in a mesh of n nodes in virtual time, with encoded frames. With
// COFLUX_SLOW=1, it also runs with unencoded frames.
func inCluster(t *testing.T, n, slots int, programs map[string]program, test func(t *testing.T, c *simCluster)) {
	t.Helper()
	t.Parallel()
	modes := []bool{true}
	if os.Getenv("COFLUX_SLOW") != "" {
		modes = append(modes, false)
	}
	for _, encoded := range modes {
		t.Run(fmt.Sprintf("encoded=%v", encoded), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newSimCluster(t, slots)
				c.encodeFrames, c.programs = encoded, withPinnedPrograms(programs, n)
				defer c.stop()
				c.bootstrap(n)
				test(t, c)
				c.checkAtMostOnce()
				c.checkLocks()
			})
		})
	}
}

// withPinnedPrograms adds, for each node, programs that only that node offers.
func withPinnedPrograms(programs map[string]program, n int) map[string]program {
	out := maps.Clone(programs)
	for i := range n {
		out[fmt.Sprint("work@n", i)] = work
		out[fmt.Sprint("retrying@n", i)] = func(p *simProcess, arg string) (string, error) {
			h, err := p.submitWithRetries(2, "work", arg)
			if err != nil {
				return "", err
			}
			return p.result(h)
		}
		out[fmt.Sprint("flow@n", i)] = func(p *simProcess, arg string) (string, error) {
			node, duration, _ := strings.Cut(arg, " ")
			return p.call("work@"+node, duration)
		}
	}
	return out
}

// checkAtMostOnce checks that no execution had more than one process.
func (c *simCluster) checkAtMostOnce() {
	c.t.Helper()
	seen := map[string]int{}
	for _, e := range c.effects.list() {
		if seen[e.execution]++; seen[e.execution] > 1 {
			c.t.Errorf("execution %s was started %d times, most recently on %s", e.execution, seen[e.execution], e.node)
		}
	}
}

// work runs for the duration in its argument.
func work(p *simProcess, arg string) (string, error) {
	d, err := time.ParseDuration(arg)
	p.sleep(d)
	return arg, err
}

// simPrograms holds the targets of the tests by name.
var simPrograms = map[string]program{
	"work": work,
	// flow calls work and waits for the result.
	"flow": func(p *simProcess, arg string) (string, error) { return p.call("work", arg) },
	// recurse calls itself.
	"recurse": func(p *simProcess, arg string) (string, error) {
		n, _ := strconv.Atoi(arg)
		if n == 0 {
			return "0", nil
		}
		childResult, err := p.call("recurse", strconv.Itoa(n-1))
		k, _ := strconv.Atoi(childResult)
		return strconv.Itoa(k + 1), err
	},
	// fanout starts many children and waits for all.
	"fanout": func(p *simProcess, arg string) (string, error) {
		count, duration, _ := strings.Cut(arg, " ")
		n, _ := strconv.Atoi(count)
		var handles []string
		for range n {
			h, err := p.submit("work", duration)
			if err != nil {
				return "", err
			}
			handles = append(handles, h)
		}
		for _, h := range handles {
			if _, err := p.result(h); err != nil {
				return "", err
			}
		}
		return count, nil
	},
	// flaky does its work, and fails on the first attempt.
	"flaky": func(p *simProcess, arg string) (string, error) {
		if _, err := work(p, arg); err != nil || strings.HasSuffix(p.job.ExecutionID, ":1") {
			return "", cmp.Or(err, errors.New("first attempt failed"))
		}
		return arg, nil
	},
	// reader waits for an execution that was submitted by another execution.
	"reader": func(p *simProcess, arg string) (string, error) { return p.result(arg) },
	// nest calls a workflow that calls a task.
	"nest": func(p *simProcess, arg string) (string, error) {
		h, err := p.submitWith(protocol.SubmitRequest{Type: "workflow"}, "flow", arg)
		if err != nil {
			return "", err
		}
		return p.result(h)
	},
	// deferred calls work after a delay, unless a later call replaces it.
	"deferred": func(p *simProcess, arg string) (string, error) {
		h, err := p.submitWith(withOptions(map[string]any{"delay": 300, "defer": map[string]any{"params": true}}), "work", arg)
		if err != nil {
			return "", err
		}
		return p.result(h)
	},
	// pair submits flaky and passes its handle to another execution, which reads the result.
	"pair": func(p *simProcess, arg string) (string, error) {
		h, err := p.submitWithRetries(1, "flaky", arg)
		if err != nil {
			return "", err
		}
		return p.call("reader", h)
	},
	// delayed waits for a child whose start is delayed.
	"delayed": func(p *simProcess, _ string) (string, error) {
		h, err := p.submitDelayed(5*time.Second, "work", "0s")
		if err != nil {
			return "", err
		}
		_, err = p.result(h)
		return "", err
	},
	// chatty submits and waits repeatedly for the given duration.
	"chatty": func(p *simProcess, arg string) (string, error) {
		d, _ := time.ParseDuration(arg)
		n := 0
		for deadline := time.Now().Add(d); time.Now().Before(deadline); n++ {
			if _, err := p.call("work", "40ms"); err != nil {
				return strconv.Itoa(n), err
			}
		}
		return "done", nil
	},
}

// A workflow calls a workflow, which is a separate run, in a mesh whose slots are all taken by
// callers.
func TestSimWorkflowsCallWorkflows(t *testing.T) {
	inCluster(t, 3, 1, simPrograms, func(t *testing.T, c *simCluster) {
		var roots []state.ExecutionID
		for range 10 {
			roots = append(roots, c.trigger("nest", "10ms"))
		}
		for _, root := range roots {
			c.awaitValue(root, 30*time.Second, `"10ms"`)
		}
	})
}

// The basic case: a workflow that calls a task, on three nodes, without a fault.
func TestSimBasicWorkflow(t *testing.T) {
	inCluster(t, 3, 4, simPrograms, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("flow", "10ms"), time.Second, `"10ms"`)
	})
}

// One slot is enough for any depth of nested calls, because a blocked caller releases its slot.
func TestSimFiftyDeepOnOneSlot(t *testing.T) {
	inCluster(t, 1, 1, simPrograms, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("recurse", "50"), 10*time.Second, `"50"`)
	})
}

// Children must not starve behind roots: 500 runs on eight slots all finish.
func TestSimFiveHundredRootsOnEightSlots(t *testing.T) {
	inCluster(t, 1, 8, simPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		var mu sync.Mutex
		var clients sync.WaitGroup
		for range 50 {
			clients.Go(func() {
				for range 10 {
					id := c.trigger("flow", "10ms")
					mu.Lock()
					ids = append(ids, id)
					mu.Unlock()
				}
			})
		}
		clients.Wait()
		for _, id := range ids {
			c.awaitValue(id, time.Minute, `"10ms"`)
		}
	})
}

// A caller that starts to wait frees its slot, and its call starts although no request has arrived.
func TestSimFreedSlotIsUsedAtOnce(t *testing.T) {
	waitsLater := func(p *simProcess, _ string) (string, error) {
		h, err := p.submit("work", "0s")
		if err != nil {
			return "", err
		}
		p.sleep(1300 * time.Millisecond)
		start := time.Now()
		if _, err := p.result(h); err != nil || time.Since(start) >= 40*time.Millisecond { // less than leader.LazyDelay
			return time.Since(start).String(), err
		}
		return "at once", nil
	}
	inCluster(t, 1, 1, map[string]program{"work": work, "waitsLater": waitsLater}, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("waitsLater", ""), time.Minute, `"at once"`)
	})
}

// Blocked roots use no slots, but they are processes, so at most 16 per slot are alive at a time.
func TestSimBlockedRootsAreCapped(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 50 {
			ids = append(ids, c.trigger("delayed", ""))
		}
		for _, id := range ids {
			c.awaitValue(id, time.Minute, `""`)
		}
		roots := 0
		c.forEachStartTime(func(alive map[string]effect) {
			n := 0
			for id := range alive {
				if strings.HasSuffix(id, ":1:1") {
					n++
				}
			}
			roots = max(roots, n)
		})
		if roots != 16*2 {
			t.Errorf("%d roots were alive at the same time, want 32", roots)
		}
	})
}

// The leader dies while a child runs on another node. The run completes, and no process runs twice
// or is killed.
func TestSimLeaderDiesWhileAChildRuns(t *testing.T) {
	inCluster(t, 3, 1, simPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 3 {
			ids = append(ids, c.trigger("flow", "2s"))
		}
		time.Sleep(500 * time.Millisecond)
		l := c.waitLeader()
		l.kill()
		survived := 0
		for _, id := range ids {
			if r := c.await(id, 20*time.Second); r.Type == state.ResultValue {
				survived++
				continue
			}
			if !c.ranOn(id.Run, l.name) {
				c.dump()
				t.Errorf("run %s failed although none of its executions ran on the dead node", id.Run)
			}
		}
		for _, e := range c.effects.list() {
			if e.killed && e.node != l.name {
				t.Errorf("a leader change killed %s on %s", e.execution, e.node)
			}
		}
	})
}

// ranOn reports whether a process of the run was on the node.
func (c *simCluster) ranOn(run, node string) bool {
	for _, e := range c.effects.list() {
		if e.node == node && strings.HasPrefix(e.execution, run+":") {
			return true
		}
	}
	return false
}

// While there is no leader, results are kept, submissions wait, and no process is affected.
func TestSimNothingIsLostWithoutALeader(t *testing.T) {
	inCluster(t, 3, 4, simPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 4 {
			ids = append(ids, c.trigger("chatty", "4s"))
		}
		for range 3 {
			time.Sleep(700 * time.Millisecond)
			l := c.waitLeader()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_ = l.host.TransferLeadership(ctx)
			cancel()
		}
		for _, id := range ids {
			c.awaitValue(id, 30*time.Second, `"done"`)
		}
	})
}

// forEachStartTime calls f once for each process's start time, with the processes that were alive
// at that time.
func (c *simCluster) forEachStartTime(f func(open map[string]effect)) {
	all := c.effects.list()
	for _, started := range all {
		alive := map[string]effect{}
		for _, e := range all {
			if e.start <= started.start && (e.end == 0 || e.end > started.start) {
				alive[e.execution] = e
			}
		}
		f(alive)
	}
}
