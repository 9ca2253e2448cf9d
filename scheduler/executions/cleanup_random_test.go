package executions_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// TestRandomCleanups applies random requests to nested workflows, several per batch. Nothing but a
// clean-up call may start under an interrupted workflow, and every clean-up must end on time.
func TestRandomCleanups(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, random := newCleanupRig(t, state.Options{Durable: seed%3 > 0}), rand.New(rand.NewPCG(seed, 0))
			workspace := r.Workspace()
			for number := int64(2); number < 150; {
				open := slices.Collect(r.Store.View().Unfinished(workspace))
				if len(open) == 0 {
					break
				}
				var requests []core.Request
				for range 1 + random.IntN(3) {
					requests, number = append(requests, randomCleanupRequest(random, open[random.IntN(len(open))], number)), number+1
				}
				r.Now += 1 + random.Int64N(rig.CleanupTimeout/10)
				for _, reply := range r.Step(requests...) {
					if reply.Err != nil && reply.Err.Code == core.CodeInternal {
						t.Fatal(reply.Err)
					}
				}
				r.Drain()
				r.checkCleanups()
			}
			r.cancel(true)
			r.Drain()
			for e := range r.Store.View().Unfinished(workspace) {
				t.Errorf("%s has survived a forced cancellation", e.ID())
			}
		})
	}
}

func randomCleanupRequest(random *rand.Rand, e *state.Execution, number int64) core.Request {
	id := e.ID().String()
	switch random.IntN(16) {
	case 0:
		return &runs.Cancel{Workspace: e.Workspace, Execution: id, Force: random.IntN(5) == 0}
	case 1:
		return &executions.SyncCleanup{Session: "S1", Execution: id, Timeout: rig.CleanupTimeout, TimedOut: "too slow"}
	case 2:
		return &executions.Suspend{Session: "S1", Execution: id, Delay: random.Int64N(rig.CleanupTimeout), Replays: true}
	case 3:
		return &sessions.EndLease{Session: "S1", Execution: id}
	case 4:
		return rig.ReportValue("S1", id, "1")
	case 5, 6, 7, 8:
		return &executions.SyncCleanup{Session: "S1", Execution: id, Timeout: rig.CleanupTimeout, Raised: true}
	}
	c := rig.Call("S1", id, number)
	if c.Equal, c.Cleanup = int(number), e.CleaningUp() && random.IntN(2) == 0; random.IntN(3) == 0 {
		c.Target, c.Type = "flow", state.TypeWorkflow
	}
	return c
}

func (r *cleanupRig) checkCleanups() {
	r.Helper()
	v := r.Store.View()
	for row := range v.Rows() {
		e, ok := row.(*state.Execution)
		switch {
		case !ok:
		case e.CleaningUp() && (e.Interruption.Deadline <= r.Now || !e.Due):
			r.Fatalf("the clean-up of %s is overdue or asleep", e.ID())
		case e.Interruption != nil && e.Result != nil && e.Result.Retry == 0 && e.Result.Type != state.ResultCancelled && e.Result.Type != e.Interruption.Outcome:
			r.Fatalf("%s was interrupted, and has ended with %s", e.ID(), e.Result.Type)
		case e.Result == nil && !e.CleaningUp():
			for step := e.ID().StepID(); !v.Step(step).Cleanup && query.ParentOf(v, step) != nil; {
				if step = query.ParentOf(v, step).ID().StepID(); v.LatestAttempt(step).Interruption != nil {
					r.Fatalf("%s continues, although %s was interrupted", e.ID(), step)
				}
			}
		}
	}
}
