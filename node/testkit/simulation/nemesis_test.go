package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

// TestSimNemesis injects seeded faults into meshes that run random programs, heals them and checks
// the invariants. COFLUX_SIM_SEED=k replays and prints the faults and programs of one seed. Raft's
// own randomness is not seeded, so repeat a rare failure with -count.
func TestSimNemesis(t *testing.T) {
	t.Parallel()
	forEachSeed(t, 10, 100, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			log := func(string, ...any) {}
			if os.Getenv("COFLUX_SIM_SEED") != "" {
				log = t.Logf
			}
			runNemesis(t, seed, log)
		})
	})
}

// nemesis injects faults into a cluster while clients use it.
type nemesis struct {
	*simCluster
	rng     *rand.Rand
	log     func(string, ...any)
	clients sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	acked []state.ExecutionID
	// faulted holds the nodes that had a fault that may have lost their executions.
	faulted map[string]bool
}

func runNemesis(t *testing.T, seed uint64, log func(string, ...any)) {
	rng := rand.New(rand.NewPCG(seed, 1))
	c := newSimCluster(t, 1+rng.IntN(3))
	c.encodeFrames, c.programs = seed%2 == 0, map[string]program{"tree": tree}
	if rng.IntN(4) > 0 {
		c.shortLease = 3_000
	}
	n := &nemesis{simCluster: c, rng: rng, log: log, faulted: map[string]bool{}}
	defer c.stop()
	c.bootstrap(cmp.Or(map[int]int{0: 1, 1: 5}[rng.IntN(10)], 3))
	stop := n.answerInputs()
	defer stop()
	for range 4 + rng.IntN(5) {
		for range rng.IntN(3) {
			n.client()
		}
		n.fault()
		n.sleepUpTo(600)
	}
	n.heal()
	n.clients.Wait()
	n.quiesce()
	stop()
	n.check()
	n.checkInputAnswers()
}

// sleepUpTo sleeps for a random time of up to ms milliseconds.
func (n *nemesis) sleepUpTo(ms int) { time.Sleep(time.Duration(1+n.rng.IntN(ms)) * time.Millisecond) }

// client triggers a run, and may later cancel it or rerun one of its steps.
func (n *nemesis) client() {
	arg := fmt.Sprintf("%d 2", n.rng.Uint32())
	action, delay := n.rng.IntN(8), time.Duration(n.rng.IntN(1500))*time.Millisecond
	n.log("%v trigger %s, action %d after %v", n.clock(), arg, action, delay)
	n.clients.Go(func() {
		id := n.trigger("tree", arg)
		n.mu.Lock()
		n.acked = append(n.acked, id)
		n.mu.Unlock()
		workspace := n.waitLeader().store.View().WorkspaceByName("p", "w").ID
		time.Sleep(delay)
		switch action {
		case 0:
			n.submit(&runs.Cancel{Workspace: workspace, Execution: id.String()})
		case 1:
			n.submit(&runs.RerunStep{RequestID: ulid.Make().String(), Workspace: workspace, Step: fmt.Sprint(id.Run, ":", 1+len(arg)%3)})
		}
	})
}

// fault injects one fault.
func (n *nemesis) fault() {
	victim := n.all()[n.rng.IntN(n.size)]
	if l := n.leader(); l != nil && n.rng.IntN(3) == 0 {
		victim = l
	}
	kind := n.rng.IntN(10)
	if !slices.Contains(n.live(), victim) {
		return
	}
	switch kind {
	case 0, 1:
		n.log("%v kill %s", n.clock(), victim.name)
		n.markFaulted(victim)
		victim.kill()
		n.undoLater(2500, func() { n.log("%v restart %s", n.clock(), victim.name); n.restart(victim) })
	case 2, 3:
		n.log("%v isolate %s", n.clock(), victim.name)
		n.markFaulted(victim)
		n.isolate(victim, true)
		n.undoLater(6000, func() { n.log("%v reconnect %s", n.clock(), victim.name); n.isolate(victim, false) })
	case 4, 5:
		n.log("%v freeze %s", n.clock(), victim.name)
		n.markFaulted(victim)
		victim.freeze()
		n.undoLater(6000, func() { n.log("%v thaw %s", n.clock(), victim.name); victim.thaw() })
	case 6:
		other := n.all()[n.rng.IntN(n.size)]
		n.log("%v block frames from %s to %s", n.clock(), victim.name, other.name)
		n.markFaulted(victim)
		n.markFaulted(other)
		link := [2]string{victim.name, other.name}
		n.simNet.change(func() { n.simNet.cuts[link] = true })
		n.undoLater(4000, func() { n.simNet.change(func() { n.simNet.cuts[link] = false }) })
	case 7:
		n.log("%v cut streams of %s", n.clock(), victim.name)
		n.cutStreams(victim)
	case 8:
		n.log("%v transfer leadership from %s", n.clock(), victim.name)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_ = victim.host.TransferLeadership(ctx)
		cancel()
	case 9:
		n.log("%v isolate all", n.clock())
		for _, o := range n.live() { // they return at different times
			n.markFaulted(o)
			n.isolate(o, true)
			n.undoLater(8000, func() { n.log("%v reconnect %s", n.clock(), o.name); n.isolate(o, false) })
		}
	}
}

// undoLater undoes a fault after a random delay of up to ms milliseconds, possibly long after the
// next fault.
func (n *nemesis) undoLater(ms int, undo func()) {
	d := time.Duration(1+n.rng.IntN(ms)) * time.Millisecond
	n.clients.Go(func() { time.Sleep(d); undo() })
}

// markFaulted records that a node may lose its executions. If the majority is lost, or a failover
// may take longer than the lease, all nodes are marked.
func (n *nemesis) markFaulted(victim *simNode) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faulted[victim.name] = true
	if len(n.faulted) > (n.size-1)/2 || n.shortLease > 0 {
		for _, o := range n.all() {
			n.faulted[o.name] = true
		}
	}
}

// heal waits until all faults have been undone.
func (n *nemesis) heal() {
	n.clients.Wait()
	n.log("%v healed", n.clock())
}

// submit resends a request until it is decided, and ignores the reply.
func (n *nemesis) submit(r core.Request) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if l := n.leader(); l != nil {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			_, err := l.coord.Decide(ctx, r)
			cancel()
			if err == nil {
				return
			}
		}
	}
	n.t.Errorf("%s got no reply within a minute", scheduler.Name(r))
}

// quiesce waits until the cluster is idle.
func (n *nemesis) quiesce() {
	n.eventually("the cluster is idle", 40*time.Second, func() bool {
		l := n.leader()
		if l == nil || len(n.live()) != n.size {
			return false
		}
		view := l.store.View()
		for range view.Unfinished(view.WorkspaceByName("p", "w").ID) {
			return false
		}
		for range view.Sweeps() {
			return false
		}
		for _, o := range n.live() {
			if o.store.Index() != l.store.Index() || !o.agent.Snapshot().Idle {
				return false
			}
		}
		return l.coord.Leader().Agents.Idle(n.size)
	})
}

// tree is a program whose behavior is determined by its argument, which holds a seed and a depth.
// It returns its own execution id.
func tree(p *simProcess, arg string) (string, error) {
	seed, id := arg, p.job.ExecutionID
	if !strings.HasSuffix(id, ":1") {
		seed += id[strings.LastIndexByte(id, ':'):] // each attempt gets a different seed
	}
	r := newProgramRand(seed)
	var depth int
	_, _ = fmt.Sscanf(arg, "%d %d", new(int), &depth)
	if xxhash.Sum64String(arg)%2 == 0 {
		p.lock()
	}
	p.sleep(time.Duration(r.IntN(150)) * time.Millisecond)
	var handles []string
	for range r.IntN(4) {
		if depth == 0 {
			break
		}
		kind, options := "task", map[string]any{"delay": max(0, r.IntN(400)-300)}
		if r.IntN(4) == 0 {
			kind = "workflow" // a separate run
		}
		if r.IntN(3) == 0 {
			retries := &protocol.Retries{BackoffMinMS: protocol.Millis(r.IntN(200)), BackoffMaxMS: 200}
			if limit := r.IntN(4); limit > 0 {
				retries.Limit = &limit
			}
			options["retries"] = retries
		}
		req := withOptions(options)
		req.Type = kind
		h, err := p.submitWith(req, "tree", fmt.Sprintf("%d %d", r.Uint32(), depth-1))
		if err != nil {
			return "", err
		}
		handles = append(handles, h)
		p.sleep(time.Duration(r.IntN(30)) * time.Millisecond)
	}
	if err := waitForChildren(p, r, handles); err != nil {
		return "", err
	}
	if r.IntN(8) == 0 {
		if err := requestSharedInput(p, []string{"", "k"}[r.IntN(2)]); err != nil {
			return "", err
		}
	}
	if r.IntN(10) == 0 {
		p.sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
	}
	if r.IntN(10) == 0 {
		return "", errors.New("raised by " + p.job.ExecutionID)
	}
	return p.job.ExecutionID, nil
}

// waitForChildren waits for children in one of several ways.
func waitForChildren(p *simProcess, r *rand.Rand, handles []string) error {
	mode := r.IntN(6)
	for i, h := range handles {
		var err error
		switch mode {
		case 0:
			return nil // do not wait
		case 1: // the first to finish, then the rest
			_, err = p.waitAny(-1, handles[i:]...)
		case 2:
			_, err = p.waitAny(0, h)
		case 3:
			_, err = p.waitAny(time.Duration(r.IntN(200))*time.Millisecond, handles...)
		default:
			_, err = p.waitAny(-1, h)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
