package api_test

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/runs"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/google/go-cmp/cmp"
)

// backlogStore returns a store with n queued jobs of different customers, in the queue mail.
func backlogStore(t testing.TB, n int) (*state.Store, func(...state.Row)) {
	limit := state.DeclaredLimit{Name: "customer:{id}", Max: 1, Params: []state.LimitParam{{}}}
	store, put := testkit.Store(t, &state.Workspace{ID: "W", Name: "w"}, &state.Session{ID: "S", Workspace: "W", State: state.SessionOpen,
		Targets: []state.DeclaredTarget{{Module: "m", Name: "job", Type: state.TypeWorkflow, Limits: []state.DeclaredLimit{limit, {Name: "all", Max: 1}}}}})
	var rows []state.Row
	for i := range n {
		run := fmt.Sprint("R", i)
		rows = append(rows, &state.Run{ID: run, Workspace: "W", Labels: state.Labels{"queue": "mail"}},
			&state.Step{Run: run, Number: 1, Arguments: []state.Value{{Data: fmt.Append(nil, i)}}},
			&state.Execution{Run: run, Step: 1, Attempt: 1, Workspace: "W", Module: "m", Target: "job", Type: state.TypeWorkflow, Due: true, CreatedAt: int64(5 + i)})
		if len(rows) >= 600 || i == n-1 {
			put(rows...)
			rows = nil
		}
	}
	return store, put
}

func TestTotalsOfABacklog(t *testing.T) {
	t.Parallel()
	const n = stateapi.MaxLimitNames + 50
	store, put := backlogStore(t, n)
	for i, e := range []state.Execution{{Workspace: "W", Session: "S"}, {Workspace: "W"}, {Workspace: "W", Due: true, Wait: state.WaitNone + 1}, {Workspace: "other"}} {
		e.Run, e.Step, e.Attempt, e.Module, e.Target = "R0", i+2, 1, "m", "task"
		put(&e)
	}
	jobs := apitype.QueueCounts{Queued: n, OldestAt: 5}
	want := &apitype.QueueTotals{Total: apitype.QueueCounts{Running: 1, Queued: n, Waiting: 1, Scheduled: 1, OldestAt: 5},
		Targets: map[string]apitype.QueueCounts{"m/job": jobs, "m/task": {Running: 1, Waiting: 1, Scheduled: 1}}, Queues: map[string]apitype.QueueCounts{"mail": jobs}}
	if diff := cmp.Diff(want, runs.NewQueueTotals(store.View(), "W")); diff != "" {
		t.Error(diff)
	}
	limits := stateapi.NewLimitsDoc(store.View(), "W")
	if all, unlisted := limits["all"].Waiting, limits["customer:{id}"].Waiting; len(limits) != stateapi.MaxLimitNames || all != n || unlisted != n-(stateapi.MaxLimitNames-2) {
		t.Errorf("%d limits are listed; %d calls wait, %d of them for unlisted names", len(limits), all, unlisted)
	}
}

func TestTotalsOfTruncatedLists(t *testing.T) {
	t.Parallel()
	store, put := testkit.Store(t)
	var due apitype.DueTimes
	for i := range 250 {
		put(&state.Workflow{Workspace: "W", Module: "m", Name: fmt.Sprint("job_", i)})
		due = automation.InsertDueTime(due, int64(i))
	}
	if doc := workflows.NewMatches(store.View(), "W", "job"); len(doc.Matches) != workflows.MaxMatches || doc.Total != 250 {
		t.Errorf("the search lists %d of %d matches", len(doc.Matches), doc.Total)
	}
	if len(due.Times) != automation.MaxDueTimes || due.Total != 250 {
		t.Errorf("%d of %d delayed runs are listed", len(due.Times), due.Total)
	}
}

func BenchmarkBacklogTotals(b *testing.B) {
	store, _ := backlogStore(b, 100_000)
	b.Run("queue", func(b *testing.B) {
		for b.Loop() {
			runs.NewQueueTotals(store.View(), "W")
		}
	})
	b.Run("limits", func(b *testing.B) {
		for b.Loop() {
			stateapi.NewLimitsDoc(store.View(), "W")
		}
	})
}
