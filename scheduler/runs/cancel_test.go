package runs_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

// Both cancellations start at the first attempt, so they share a sweep.
func TestSecondCancelDoesNotNarrowTheFirst(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	first := r.StartDurableRun()
	r.OK(rig.Call("S1", first, 1))
	second := r.RerunAfterFailure(first)
	q := rig.Call("S1", second, 1)
	q.Arguments = rig.IntArgs(2)
	child := r.OK(q).ExecutionID
	r.Step(r.Cancel(second), r.Cancel(first))
	if r.Drain(); r.Result(child) != "cancelled" {
		t.Errorf("the result of the second attempt's call is %s, want cancelled", r.Result(child))
	}
}

func TestCancelStopsExecutionAndDescendants(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	a := r.OK(rig.Call("S1", root, 1)).ExecutionID
	b := r.OK(rig.Call("S1", root, 2)).ExecutionID
	aa := r.OK(rig.Call("S1", a, 1)).ExecutionID
	ab := r.OK(rig.Call("S1", a, 2)).ExecutionID
	aaa := r.OK(rig.Call("S1", aa, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", ab, "1"))
	r.OK(rig.ReportValue("S1", aa, "1")) // ended, but its child is still running
	r.OK(r.Cancel(a))
	r.Drain()
	got := map[string]string{}
	for _, id := range []string{root, a, b, aa, ab, aaa} {
		got[id] = r.Result(id)
	}
	want := map[string]string{root: "none", a: "cancelled", b: "none", aa: "value", ab: "value", aaa: "cancelled"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for s := range r.Store.View().Sweeps() {
		t.Errorf("sweep %s remains", s.ID)
	}
}

func TestCancelEmitsAbortAndFinishedEvents(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.Soft.Sessions = nil
	queued := r.OK(rig.Call("S1", root, 2)).ExecutionID
	r.OK(r.Cancel(root))
	want := []string{
		"finished  " + root, "abort S1 " + root, "finished  " + child, "abort S1 " + child, "finished  " + queued,
	}
	if diff := cmp.Diff(want, r.Events()); diff != "" {
		t.Error(diff)
	}
}

func TestCancelFinishedExecutionCancelsDescendants(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", root, "1"))
	r.OK(r.Cancel(root))
	r.OK(r.Cancel(root)) // idempotent
	r.Drain()
	if got := [2]string{r.Result(root), r.Result(child)}; got != [2]string{"value", "cancelled"} {
		t.Errorf("results %v", got)
	}
}

func TestCancelRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Refused(core.CodeNotFound, &runs.Cancel{Workspace: "Wother", Execution: root})
	r.Refused(core.CodeNotFound, &runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: "Rnone:1:1"})
	r.Refused(core.CodeNotFound, &runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: "nonsense"})
}

func TestCancelHandles(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	a := r.OK(rig.Call("S1", root, 1)).ExecutionID
	b := r.OK(rig.Call("S1", root, 2)).ExecutionID
	ab := r.OK(rig.Call("S1", a, 1)).ExecutionID
	r.OK(rig.ReportValue("S1", b, "1"))
	r.OK(&runs.CancelHandles{Session: "S1", Execution: root, Handles: []string{"Rnone:1:1", "nonsense", b, a}})
	r.Drain()
	if got := [4]string{r.Result(root), r.Result(a), r.Result(b), r.Result(ab)}; got != [4]string{"none", "cancelled", "value", "cancelled"} {
		t.Errorf("results %v", got)
	}
	r.Step(&sessions.LoseSession{Session: "S1"})
	r.Refused(core.CodeFenced, &runs.CancelHandles{Session: "S1", Execution: root, Handles: []string{b}})
}

func TestCancelDeepRecursion(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	s := r.Soft.Sessions["S1"]
	s.Running = -1000 // each execution waits for the next, so no slot is used
	r.Soft.Sessions["S1"] = s
	ids := r.CreateDescendants(root, 300, true)
	r.OK(r.Cancel(ids[0]))
	r.Drain()
	for _, id := range ids {
		if r.Result(id) != "cancelled" {
			t.Fatalf("%s ended as %s", id, r.Result(id))
		}
	}
	if r.Result(root) != "none" {
		t.Errorf("the caller ended as %s", r.Result(root))
	}
}

func TestCancel10000StepsSweepsInBoundedEntries(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Soft.Sessions = nil
	r.CreateDescendants(root, 10_000, false)
	r.OK(r.Cancel(root))
	for batches := 0; ; batches++ {
		if batches > 40 {
			t.Fatal("the sweep did not finish")
		}
		finished := 0
		for _, e := range r.Last.Events {
			if e.Kind == core.EventFinished {
				finished++
			}
		}
		if finished > core.MaxSweep+1 || r.EntrySize > 3*state.BatchBytes {
			t.Errorf("batch %d: %d executions in %d bytes", batches, finished, r.EntrySize)
		}
		if !r.Last.More {
			break
		}
		r.Step()
	}
	for e := range r.Store.View().RunExecutions(r.Execution(root).Run, 0) {
		if e.Result == nil || e.Result.Type != state.ResultCancelled {
			t.Fatalf("%s is %+v", e.ID(), e.Result)
		}
	}
}

// Starting with the entry that records a cancellation, every decision treats the descendants as
// cancelled, whether or not they have been swept.
func TestUnsweptDescendantsCountAsCancelled(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	savedSoft := r.Soft
	r.Soft = query.Soft{}
	ids := r.CreateDescendants(root, 2_000, false)
	r.Soft = savedSoft
	r.Step() // places 8
	var assigned string
	for e := range r.Store.View().Assigned("S1") {
		assigned = e.ID().String()
	}
	if assigned == root || assigned == ids[0] {
		t.Fatalf("unexpected assigned execution %s", assigned)
	}
	r.Soft = query.Soft{}
	queued := ids[len(ids)-1]
	grandchild := r.OK(rig.Call("S1", assigned, 1)).ExecutionID
	before := r.Result(assigned)
	replies := r.Step(r.Cancel(root), rig.Call("S1", assigned, 2), rig.ReportValue("S1", assigned, "1"))
	if before != "none" || replies[1].Err == nil || replies[1].Err.Code != core.CodeCancelled {
		t.Errorf("a call during cancellation returned %+v", replies[1])
	}
	if replies[2].Err != nil || r.Result(assigned) != "cancelled" {
		t.Errorf("a result after the cancellation returned %v and was recorded as %s", replies[2].Err, r.Result(assigned))
	}
	r.Soft = savedSoft
	if r.Result(queued) != "none" || r.Result(grandchild) != "none" {
		t.Fatal("the sweep has already finished, so the test proves nothing")
	}
	for r.Last.More {
		r.Step()
		for _, e := range r.Last.Events {
			if e.Kind == core.EventAssigned {
				t.Fatalf("%s was assigned", e.Execution)
			}
		}
	}
	if r.Result(queued) != "cancelled" || r.Result(grandchild) != "cancelled" {
		t.Errorf("got results %s and %s, want both cancelled", r.Result(queued), r.Result(grandchild))
	}
}

func TestBuggySweepDoesNotBlockOtherSweeps(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	scratch := r.Store.Scratch()
	_ = scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Sweep{ID: "a", Kind: 99, Subject: "nothing"})
		return nil
	})
	bugs := 0
	out := scheduler.Step(scratch, core.Input{Now: r.Now, Random: r.IDs, Requests: []core.Request{r.Cancel(root)}, Log: func(string, ...any) { bugs++ }})
	if bugs != 1 || out.More {
		t.Errorf("%d bugs logged, more %v", bugs, out.More)
	}
	id, _ := state.ParseExecutionID(child)
	if e := scratch.View().Execution(id); e.Result == nil {
		t.Error("the other sweep was blocked")
	}
}
