//go:build e2e

package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// chaosDuration is how long faults are injected, unless COFLUX_CHAOS_TIME (a duration) overrides
// it. chaosSettleTimeout is how long the mesh may take to settle afterwards.
const (
	chaosDuration      = 2 * time.Minute
	chaosSettleTimeout = 30 * time.Second
)

// chaos applies random load and random faults to one mesh.
type chaos struct {
	m    *e2e.Mesh
	ctx  context.Context
	seed uint64
	runs struct {
		sync.Mutex
		ids []string
	}
	ops, faults atomic.Int64
}

// TestChaos submits, reads and cancels runs through all nodes while nodes are killed, stopped and
// restarted at random. The seed determines the actions; set COFLUX_SEED to reproduce them.
func TestChaos(t *testing.T) {
	t.Parallel()
	c := &chaos{m: e2e.StartMesh(t, 3, "--archive-after", "1s"), seed: rand.Uint64()}
	faulttest.NoRetry(t)
	if text := os.Getenv("COFLUX_SEED"); text != "" {
		var err error
		if c.seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("COFLUX_SEED=%d", c.seed)
	var stop context.CancelFunc
	duration := chaosDuration
	if text := os.Getenv("COFLUX_CHAOS_TIME"); text != "" {
		var err error
		if duration, err = time.ParseDuration(text); err != nil {
			t.Fatal(err)
		}
	}
	c.ctx, stop = context.WithTimeout(t.Context(), duration)
	defer stop()
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() { c.client(i, rand.New(rand.NewPCG(c.seed, uint64(i)))) })
	}
	c.nemesis(rand.New(rand.NewPCG(c.seed, 1000)))
	wg.Wait()
	c.healAndSettle()
	t.Logf("%d client operations, %d faults", c.ops.Load(), c.faults.Load())
}

// startRandomLoad runs the clients of TestChaos against a mesh of three nodes until stop is called.
func startRandomLoad(m *e2e.Mesh) (c *chaos, stop func()) {
	faulttest.NoRetry(m.T)
	ctx, cancel := context.WithCancel(m.T.Context())
	c = &chaos{m: m, ctx: ctx, seed: rand.Uint64()}
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() { c.client(i, rand.New(rand.NewPCG(c.seed, uint64(i)))) })
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	m.T.Cleanup(stop)
	return c, stop
}

// awaitRuns waits until n more submissions have been acknowledged.
func (c *chaos) awaitRuns(n int) {
	c.m.T.Helper()
	count := func() int {
		c.runs.Lock()
		defer c.runs.Unlock()
		return len(c.runs.ids)
	}
	want := count() + n
	e2e.Await(c.m.T, e2e.WaitTimeout, func() string {
		if got := count(); got < want {
			return fmt.Sprintf("%d of %d submissions were acknowledged", got, want)
		}
		return ""
	})
}

// healAndSettle undoes all faults and waits for the mesh to settle.
func (c *chaos) healAndSettle() {
	m, t := c.m, c.m.T
	for _, n := range m.Nodes {
		if n.Running() {
			n.Signal(t, syscall.SIGCONT)
		} else {
			n.Start()
		}
	}
	m.Ready()
	healedAt := time.Now()
	m.Settle(chaosSettleTimeout + e2e.WaitTimeout)
	if elapsed := time.Since(healedAt); elapsed > chaosSettleTimeout {
		t.Errorf("the mesh did not settle until %s after the last fault (I7)", elapsed)
	}
	for _, e := range unfinishedTasks(m) {
		if slices.Contains(e2e.ExecutorPIDsOfBoot(e.Boot), e.PID) {
			t.Errorf("the process for execution %s is still running, although the execution has a result", e.Execution)
		}
	}
	m.Verify(false)
}

// unfinishedTasks returns the start effects of the tasks that started but did not finish.
func unfinishedTasks(m *e2e.Mesh) (unfinished []e2e.Effect) {
	_, ended := m.Counts()
	for _, e := range m.Effects() {
		if e.Event == "start" && ended[e.Token] == 0 {
			unfinished = append(unfinished, e)
		}
	}
	return unfinished
}

// wait sleeps for d and reports whether the chaos phase is still running.
func (c *chaos) wait(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-c.ctx.Done():
		return false
	}
}

// randomDuration returns a random duration in [minimum, limit).
func randomDuration(r *rand.Rand, minimum, limit time.Duration) time.Duration {
	return minimum + time.Duration(r.Int64N(int64(limit-minimum)))
}

// nemesis injects faults until the chaos phase ends.
func (c *chaos) nemesis(r *rand.Rand) {
	t := c.m.T
	for c.wait(randomDuration(r, 200*time.Millisecond, 2*time.Second)) {
		n := c.m.Nodes[r.IntN(3)]
		c.faults.Add(1)
		switch kind := r.IntN(11); {
		case kind == 10:
			c.rollBack(n, r)
		case kind < 4:
			c.m.History.Nemesis("kill", n)
			n.HardKill()
			if kind == 0 { // kill a second node, so that the mesh loses quorum
				other := c.m.Nodes[r.IntN(3)]
				c.m.History.Nemesis("kill", other)
				other.HardKill()
				c.wait(randomDuration(r, 0, 2*time.Second))
				if other != n {
					other.Start()
				}
			}
			c.wait(randomDuration(r, 0, 4*time.Second))
			n.Start()
		case kind < 8:
			c.m.History.Nemesis("stop", n)
			n.Signal(t, syscall.SIGSTOP)
			c.wait(randomDuration(r, 100*time.Millisecond, []time.Duration{time.Second, 4 * time.Second, 12 * time.Second}[r.IntN(3)]))
			n.Signal(t, syscall.SIGCONT)
			c.m.History.Nemesis("continue", n)
		default:
			c.m.History.Nemesis("terminate", n)
			n.Signal(t, syscall.SIGTERM)
			if status := n.Wait(t, 30*time.Second); status > 0 { // -1: just started, with no signal handler yet
				t.Errorf("%s exited with status %d after SIGTERM:\n%s", n.Name, status, n.CrashLog())
			}
			c.wait(randomDuration(r, 0, time.Second))
			n.Start()
		}
	}
}

// rollBack restarts a node with an older copy of its data directory, once the other nodes have seen
// newer state that the copy lacks.
func (c *chaos) rollBack(n *e2e.Node, r *rand.Rand) {
	t := c.m.T
	n.HardKill()
	restore, boot := copyDataDir(n), lastSeenBoot(n, n)
	n.Start()
	for _, other := range c.m.Others(n) {
		e2e.Await(t, e2e.WaitTimeout, func() string { return checkSawBoot(other, n, boot) })
	}
	c.wait(randomDuration(r, 0, 2*time.Second))
	n.HardKill()
	c.m.History.Nemesis("rollback", n)
	restore()
	countWarnings := func() int {
		log, _ := os.ReadFile(n.Log)
		return strings.Count(string(log), "it is missing data that this node once had")
	}
	warningsBefore, oldID := countWarnings(), n.ID
	n.ID = ""
	n.Start()
	c.m.Ready()
	if countWarnings() == warningsBefore {
		t.Errorf("%s rejoined with an outdated copy of its data", n.Name)
	}
	awaitRemoval(c.m, oldID) // until the node is a voter again, the mesh cannot survive another fault
}

// client sends requests to random nodes until the chaos phase ends.
func (c *chaos) client(i int, r *rand.Rand) {
	name := "c" + strconv.Itoa(i)
	for k := 0; c.wait(randomDuration(r, 10*time.Millisecond, 300*time.Millisecond)); k++ {
		c.ops.Add(1)
		n := c.m.Nodes[r.IntN(3)]
		run := c.randomRun(r)
		switch kind := r.IntN(10); {
		case kind < 4 || run == "":
			c.submit(name, fmt.Sprintf("%s.%d", name, k), r)
		case kind < 7:
			c.get(name, n, run, false)
		case kind < 8:
			c.get(fmt.Sprintf("%s-stale-%s.%d", name, n.Name, n.Starts.Load()), n, run, true)
		case kind < 9:
			end := c.m.History.Invoke(checker.Event{Op: "result", Client: name + "-waiter", Node: n.Name, Run: run})
			res, err := e2e.AwaitResult(c.ctx, n, c.m.Workspace, run, 5*time.Second)
			end(e2e.FinalOutcome(res), err)
		default:
			c.cancel(name, n, run)
		}
	}
}

// randomRun returns an acknowledged run, preferring recent ones, or "" if there is none.
func (c *chaos) randomRun(r *rand.Rand) string {
	c.runs.Lock()
	defer c.runs.Unlock()
	if len(c.runs.ids) == 0 {
		return ""
	}
	recent := min(len(c.runs.ids), 20)
	return c.runs.ids[len(c.runs.ids)-1-r.IntN(recent)]
}

func (c *chaos) submit(name, token string, r *rand.Rand) {
	ctx, cancel := context.WithTimeout(c.ctx, randomDuration(r, time.Second, 10*time.Second))
	defer cancel()
	first := r.IntN(3)
	nodes := append(append([]*e2e.Node{}, c.m.Nodes[first:]...), c.m.Nodes[:first]...)
	var run string
	var err error
	kind := r.IntN(10)
	key := "" // some keys are used by several clients, for the same workflow
	if r.IntN(4) == 0 {
		key = "key" + strconv.Itoa(10*r.IntN(6)+kind)
	}
	switch kind {
	case 8:
		run, err = c.m.SubmitWithKey(ctx, nodes, key, "timed_steps", token+".t")
	case 9:
		run, err = c.m.SubmitWithKey(ctx, nodes, key, "suspends_on_child", token+".p", float64(r.IntN(1500))/1000)
	case 0:
		run, err = c.m.SubmitWithKey(ctx, nodes, key, "mixed_calls", token, strconv.Itoa(r.IntN(30)))
	case 1, 2:
		run, err = c.m.SubmitWithKey(ctx, nodes, key, "sleeps", token, float64(r.IntN(4000))/1000)
	case 3, 4:
		run, err = c.m.SubmitWithKey(ctx, nodes, key, "parent", token, "")
	default:
		run, err = c.m.SubmitWithKey(ctx, nodes, key, "single", token, "")
	}
	if err == nil {
		c.runs.Lock()
		c.runs.ids = append(c.runs.ids, run)
		c.runs.Unlock()
	}
}

func (c *chaos) get(name string, n *e2e.Node, run string, stale bool) {
	end := c.m.History.Invoke(checker.Event{Op: "get", Client: name, Node: n.Name, Run: run, Stale: stale})
	ctx, cancel := context.WithTimeout(c.ctx, 6*time.Second)
	defer cancel()
	var observed checker.Event
	var doc client.Document[client.Run]
	var err error
	boot := n.Starts.Load()
	if stale {
		doc, err = readStale(n, ctx, c.m.Workspace, run)
	} else {
		doc, err = n.Client.Run(ctx, c.m.Workspace, run)
	}
	if err == nil {
		step := doc.Value.Steps[run+":1"]
		if step == nil {
			err = errors.New("the run has no root step")
			c.m.T.Errorf("%s returned run %s without its root step", n.Name, run)
		} else {
			_, root := step.Latest()
			observed = e2e.FinalOutcome(root.Result)
		}
		if !stale || boot == n.Starts.Load() { // a restarted node may be further behind than before
			observed.Index = doc.Index
		}
	}
	end(observed, err)
}

func (c *chaos) cancel(name string, n *e2e.Node, run string) {
	end := c.m.History.Invoke(checker.Event{Op: "cancel", Client: name, Node: n.Name, Run: run, MayCleanUp: true})
	ctx, cancel := context.WithTimeout(c.ctx, 6*time.Second)
	defer cancel()
	end(checker.Event{}, n.Client.CancelExecution(ctx, c.m.Workspace, run+":1:1", false))
}
