package placement_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestPrefetch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limits          []state.DeclaredLimit
		noRetries, long bool
		sharesProcesses bool
		want            int
	}{
		"short calls with retries": {want: 2},
		"no retries":               {noRetries: true},
		"long calls":               {long: true},
		"a limit":                  {limits: []state.DeclaredLimit{{Name: "db", Max: 9}}},
		"beside a shared process":  {sharesProcesses: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartWithLimits(1, c.limits...)
			r.Occupy("S1", 1, 1)
			var ids []string
			for n := range int64(3) {
				call := rig.Call("S1", root, n+1)
				if !c.noRetries {
					call.Retries = &state.Retries{}
				}
				ids = append(ids, r.OK(call).ExecutionID)
			}
			queued, soft := r.Execution(ids[0]), r.Soft.Sessions["S1"]
			soft.Prefetch, soft.Short = 2, map[state.Class]bool{queued.Class(): !c.long}
			if c.sharesProcesses {
				soft.Count(query.Sharing{Calls: 5}, 1, 0)
			}
			r.Soft.Sessions["S1"] = soft
			r.Step()
			if got := r.AssignedIndexes(ids); len(got) != c.want || len(r.Assigned()) > 0 {
				t.Fatalf("prefetched %v and started %v, want %d and none", got, r.Assigned(), c.want)
			}
			scratch := r.Store.Scratch()
			scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Unassign: []state.ExecutionID{queued.ID()}})
			var first *state.Execution
			for first = range scratch.View().Queue(queued.Class()) {
				break
			}
			if first == nil || first.ID() != queued.ID() || first.AssignedAt != 0 {
				t.Errorf("the queue starts with %+v, want %s", first, queued.ID())
			}
		})
	}
}

func TestRestartUnassignsUnreceivedExecutions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limits               []state.DeclaredLimit
		noRetries, received  bool
		unknown, stale, lost bool
		wantQueued           bool
	}{
		"never received":              {wantQueued: true},
		"received":                    {received: true},
		"no record":                   {unknown: true},
		"a record of another session": {stale: true},
		"the session is already lost": {lost: true},
		"no retries":                  {noRetries: true},
		"a limit":                     {limits: []state.DeclaredLimit{{Name: "db", Max: 9}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartWithLimits(2, c.limits...)
			call := rig.Call("S1", root, 1)
			if !c.noRetries {
				call.Retries = &state.Retries{Limit: new(1)}
			}
			id := r.OK(call).ExecutionID
			r.WantPlacedOn(id, "S1")

			open := rig.OpenRequest("S2", "node-S1", "2")
			open.Previous = &sessions.PreviousSession{Session: "S1", Received: []string{root}}
			requests := []core.Request{open, open}
			switch {
			case c.received:
				open.Previous.Received = []string{id, root}
			case c.unknown:
				open.Previous = nil
			case c.stale:
				open.Previous.Session = "S0"
			case c.lost:
				requests[0] = &sessions.LoseSession{Session: "S1"}
			}
			r.Step(requests...)
			r.Drain()
			if e := r.Execution(id); (e.Result == nil) != c.wantQueued || c.wantQueued && e.Session != "" {
				t.Errorf("the execution is on %q with result %+v, want queued = %v", e.Session, e.Result, c.wantQueued)
			}
			if got := r.Result(root); got != "abandoned" {
				t.Errorf("the result of the execution that was running is %s, want abandoned", got)
			}
		})
	}
}

func TestUnassignReleasesLimits(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(9, state.DeclaredLimit{Name: "db", Max: 1})
	e := r.Execution(r.CallWithInts(root, 1, 1)[0])
	if r.Store.View().Hold(e) == nil {
		t.Fatal("the call does not hold its limit")
	}
	scratch := r.Store.Scratch()
	scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Unassign: []state.ExecutionID{e.ID()}})
	if v := scratch.View(); v.Execution(e.ID()).Session != "" || v.Hold(e) != nil {
		t.Errorf("the call is %+v, and holds %+v", v.Execution(e.ID()), v.Hold(e))
	}
}
