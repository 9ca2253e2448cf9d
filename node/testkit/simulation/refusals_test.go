package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

// TestSimRefusalsAreNotApplied sends writes through the routers of all nodes, while nodes fail,
// replies are lost and the leader loses its majority. A refused write is never applied, and an
// acknowledged one always is.
func TestSimRefusalsAreNotApplied(t *testing.T) {
	t.Parallel()
	forEachSeed(t, 2, 30, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { runRefusalSimulation(t, seed) })
	})
}

// writers creates workspaces, and records the reported outcomes.
type writers struct {
	*nemesis
	writes  sync.WaitGroup
	reports []*writeReport
}

type writeReport struct{ name, outcome string }

func runRefusalSimulation(t *testing.T, seed uint64) {
	c := newSimCluster(t, 1)
	w := &writers{nemesis: &nemesis{simCluster: c, rng: rand.New(rand.NewPCG(seed, 1)), log: t.Logf, faulted: map[string]bool{}}}
	defer c.stop()
	c.bootstrap(3)
	for range 6 {
		w.writeThroughEachNode()
		w.fault()
		w.writeThroughEachNode()
		w.sleepUpTo(1500)
	}
	w.clients.Wait()
	w.waitLeader()
	for _, n := range w.live() {
		w.isolate(n, true)
	}
	for range 2 { // first the leader still accepts writes, and then there is none
		w.writeThroughEachNode()
		w.writes.Wait()
	}
	for _, n := range w.live() {
		w.isolate(n, false)
	}
	w.waitLeader()
	w.writeThroughEachNode()
	w.writes.Wait()
	w.checkReports()
}

func (w *writers) writeThroughEachNode() {
	for _, n := range w.live() {
		report := &writeReport{name: fmt.Sprint("w", len(w.reports))}
		w.reports = append(w.reports, report)
		request := &workspaces.CreateWorkspace{Project: "p", Name: report.name}
		if w.rng.IntN(2) == 0 { // without an ID, the retry of an applied write is refused
			request.RequestID = ulid.Make().String()
		}
		send := w.lossySender(n, request, w.rng.IntN(3) == 0)
		w.writes.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			switch reply, err := (&peers.Router{Host: n.sim}).DecideWith(ctx, send); {
			case errors.As(err, new(*apitype.UnknownOutcomeError)):
				report.outcome = "unknown"
			case err != nil || reply.Err != nil:
				report.outcome = "refused"
			default:
				report.outcome = "acknowledged"
			}
		})
	}
}

// lossySender replaces the peer port. If loseReply is set, it loses the first reply.
func (w *writers) lossySender(from *simNode, request core.Request, loseReply bool) peers.SendFunc {
	return func(ctx context.Context, id string, self bool) (core.Reply, error) {
		if self {
			return from.coord.Decide(ctx, request)
		}
		for _, n := range w.live() {
			if n.id == id {
				reply, err := n.coord.Decide(ctx, request)
				if !loseReply {
					return reply, err
				}
				loseReply = false
			}
		}
		return core.Reply{}, errors.New("connection reset")
	}
}

func (w *writers) checkReports() {
	view, counts := w.waitLeader().store.View(), map[string]int{}
	for _, r := range w.reports {
		counts[r.outcome]++
		applied := view.WorkspaceByName("p", r.name) != nil
		if r.outcome == "refused" && applied || r.outcome == "acknowledged" && !applied {
			w.t.Errorf("write %s was %s, but applied = %v", r.name, r.outcome, applied)
		}
	}
	if len(counts) != 3 {
		w.t.Errorf("not every outcome occurred: %v", counts)
	}
}
