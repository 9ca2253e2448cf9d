package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// TestRandomCleanups applies random requests to nested workflows, several per batch. Nothing but a
// clean-up call may start under an interrupted workflow, and every clean-up must end on time.
func TestRandomCleanups(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, random := newCleanupRig(t, state.Options{Durable: seed%3 > 0}), rand.New(rand.NewPCG(seed, 0))
			workspace := r.workspace()
			for number := int64(2); number < 150; {
				open := slices.Collect(r.store.View().Unfinished(workspace))
				if len(open) == 0 {
					break
				}
				var requests []Request
				for range 1 + random.IntN(3) {
					requests, number = append(requests, randomCleanupRequest(random, open[random.IntN(len(open))], number)), number+1
				}
				r.now += 1 + random.Int64N(cleanupTimeout/10)
				for _, reply := range r.step(requests...) {
					if reply.Err != nil && reply.Err.Code == CodeInternal {
						t.Fatal(reply.Err)
					}
				}
				r.drain()
				r.checkCleanups()
			}
			r.cancel(true)
			r.drain()
			for e := range r.store.View().Unfinished(workspace) {
				t.Errorf("%s has survived a forced cancellation", e.ID())
			}
		})
	}
}

func randomCleanupRequest(random *rand.Rand, e *state.Execution, number int64) Request {
	id := e.ID().String()
	switch random.IntN(16) {
	case 0:
		return &Cancel{Workspace: e.Workspace, Execution: id, Force: random.IntN(5) == 0}
	case 1:
		return &SyncCleanup{Session: "S1", Execution: id, Timeout: cleanupTimeout, TimedOut: "too slow"}
	case 2:
		return &Suspend{Session: "S1", Execution: id, Delay: random.Int64N(cleanupTimeout), Replays: true}
	case 3:
		return &EndLease{Session: "S1", Execution: id}
	case 4:
		return reportValue("S1", id, "1")
	case 5, 6, 7, 8:
		return &SyncCleanup{Session: "S1", Execution: id, Timeout: cleanupTimeout, Raised: true}
	}
	c := call("S1", id, number)
	if c.Equal, c.Cleanup = int(number), e.CleaningUp() && random.IntN(2) == 0; random.IntN(3) == 0 {
		c.Target, c.Type = "flow", state.TypeWorkflow
	}
	return c
}

func (r *cleanupRig) checkCleanups() {
	r.Helper()
	v := r.store.View()
	for row := range v.Rows() {
		e, ok := row.(*state.Execution)
		switch {
		case !ok:
		case e.CleaningUp() && (e.Interruption.Deadline <= r.now || !e.Due):
			r.Fatalf("the clean-up of %s is overdue or asleep", e.ID())
		case e.Interruption != nil && e.Result != nil && e.Result.Retry == 0 && e.Result.Type != state.ResultCancelled && e.Result.Type != e.Interruption.Outcome:
			r.Fatalf("%s was interrupted, and has ended with %s", e.ID(), e.Result.Type)
		case e.Result == nil && !e.CleaningUp():
			for step := e.ID().StepID(); !v.Step(step).Cleanup && parentOf(v, step) != nil; {
				if step = parentOf(v, step).ID().StepID(); v.LatestAttempt(step).Interruption != nil {
					r.Fatalf("%s continues, although %s was interrupted", e.ID(), step)
				}
			}
		}
	}
}
