package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

func (r *rig) cancel(id string) *Cancel {
	return &Cancel{Workspace: r.execution(id).Workspace, Execution: id}
}

// Both cancellations start at the first attempt, so they share a sweep.
func TestSecondCancelDoesNotNarrowTheFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first := r.startDurableRun()
	r.ok(call("S1", first, 1))
	second := r.rerunAfterFailure(first)
	q := call("S1", second, 1)
	q.Arguments = intArgs(2)
	child := r.ok(q).ExecutionID
	r.step(r.cancel(second), r.cancel(first))
	if r.drain(); r.result(child) != "cancelled" {
		t.Errorf("the result of the second attempt's call is %s, want cancelled", r.result(child))
	}
}

func TestCancelStopsExecutionAndDescendants(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	a := r.ok(call("S1", root, 1)).ExecutionID
	b := r.ok(call("S1", root, 2)).ExecutionID
	aa := r.ok(call("S1", a, 1)).ExecutionID
	ab := r.ok(call("S1", a, 2)).ExecutionID
	aaa := r.ok(call("S1", aa, 1)).ExecutionID
	r.ok(reportValue("S1", ab, "1"))
	r.ok(reportValue("S1", aa, "1")) // ended, but its child is still running
	r.ok(r.cancel(a))
	r.drain()
	got := map[string]string{}
	for _, id := range []string{root, a, b, aa, ab, aaa} {
		got[id] = r.result(id)
	}
	want := map[string]string{root: "none", a: "cancelled", b: "none", aa: "value", ab: "value", aaa: "cancelled"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for s := range r.store.View().Sweeps() {
		t.Errorf("sweep %s remains", s.ID)
	}
}

func TestCancelEmitsAbortAndFinishedEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.soft.Sessions = nil
	queued := r.ok(call("S1", root, 2)).ExecutionID
	r.ok(r.cancel(root))
	want := []string{
		"finished  " + root, "abort S1 " + root, "finished  " + child, "abort S1 " + child, "finished  " + queued,
	}
	if diff := cmp.Diff(want, r.events()); diff != "" {
		t.Error(diff)
	}
}

func TestCancelFinishedExecutionCancelsDescendants(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(reportValue("S1", root, "1"))
	r.ok(r.cancel(root))
	r.ok(r.cancel(root)) // idempotent
	r.drain()
	if got := [2]string{r.result(root), r.result(child)}; got != [2]string{"value", "cancelled"} {
		t.Errorf("results %v", got)
	}
}

func TestCancelRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.refused(CodeNotFound, &Cancel{Workspace: "Wother", Execution: root})
	r.refused(CodeNotFound, &Cancel{Workspace: r.execution(root).Workspace, Execution: "Rnone:1:1"})
	r.refused(CodeNotFound, &Cancel{Workspace: r.execution(root).Workspace, Execution: "nonsense"})
}

func TestCancelHandles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	a := r.ok(call("S1", root, 1)).ExecutionID
	b := r.ok(call("S1", root, 2)).ExecutionID
	ab := r.ok(call("S1", a, 1)).ExecutionID
	r.ok(reportValue("S1", b, "1"))
	r.ok(&CancelHandles{Session: "S1", Execution: root, Handles: []string{"Rnone:1:1", "nonsense", b, a}})
	r.drain()
	if got := [4]string{r.result(root), r.result(a), r.result(b), r.result(ab)}; got != [4]string{"none", "cancelled", "value", "cancelled"} {
		t.Errorf("results %v", got)
	}
	r.step(&LoseSession{Session: "S1"})
	r.refused(CodeFenced, &CancelHandles{Session: "S1", Execution: root, Handles: []string{b}})
}

// createDescendants creates descendants of the root, as one deep chain or as siblings, while no
// session is ready.
func (r *rig) createDescendants(root string, n int, deep bool) (ids []string) {
	parent := root
	for i := 0; i < n; {
		batch := []Request{}
		for range 100 {
			batch = append(batch, call("S1", root, int64(i+1+len(batch))))
		}
		if deep {
			batch = []Request{call("S1", parent, 1)}
		}
		for _, reply := range r.step(batch...) {
			if reply.Err != nil {
				r.Fatal(reply.Err)
			}
			ids = append(ids, reply.Response.ExecutionID)
			parent = reply.Response.ExecutionID
			i++
		}
	}
	return ids
}

func TestCancelDeepRecursion(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	s := r.soft.Sessions["S1"]
	s.Running = -1000 // each execution waits for the next, so no slot is used
	r.soft.Sessions["S1"] = s
	ids := r.createDescendants(root, 300, true)
	r.ok(r.cancel(ids[0]))
	r.drain()
	for _, id := range ids {
		if r.result(id) != "cancelled" {
			t.Fatalf("%s ended as %s", id, r.result(id))
		}
	}
	if r.result(root) != "none" {
		t.Errorf("the caller ended as %s", r.result(root))
	}
}

func TestCancel10000StepsSweepsInBoundedEntries(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.soft.Sessions = nil
	r.createDescendants(root, 10_000, false)
	r.ok(r.cancel(root))
	for batches := 0; ; batches++ {
		if batches > 40 {
			t.Fatal("the sweep did not finish")
		}
		finished := 0
		for _, e := range r.last.Events {
			if e.Kind == EventFinished {
				finished++
			}
		}
		if finished > maxSweep+1 || r.entrySize > 3*state.BatchBytes {
			t.Errorf("batch %d: %d executions in %d bytes", batches, finished, r.entrySize)
		}
		if !r.last.More {
			break
		}
		r.step()
	}
	for e := range r.store.View().RunExecutions(r.execution(root).Run, 0) {
		if e.Result == nil || e.Result.Type != state.ResultCancelled {
			t.Fatalf("%s is %+v", e.ID(), e.Result)
		}
	}
}

// Starting with the entry that records a cancellation, every decision treats the descendants as
// cancelled, whether or not they have been swept.
func TestUnsweptDescendantsCountAsCancelled(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	savedSoft := r.soft
	r.soft = Soft{}
	ids := r.createDescendants(root, 2_000, false)
	r.soft = savedSoft
	r.step() // places 8
	var assigned string
	for e := range r.store.View().Assigned("S1") {
		assigned = e.ID().String()
	}
	if assigned == root || assigned == ids[0] {
		t.Fatalf("unexpected assigned execution %s", assigned)
	}
	r.soft = Soft{}
	queued := ids[len(ids)-1]
	grandchild := r.ok(call("S1", assigned, 1)).ExecutionID
	before := r.result(assigned)
	replies := r.step(r.cancel(root), call("S1", assigned, 2), reportValue("S1", assigned, "1"))
	if before != "none" || replies[1].Err == nil || replies[1].Err.Code != CodeCancelled {
		t.Errorf("a call during cancellation returned %+v", replies[1])
	}
	if replies[2].Err != nil || r.result(assigned) != "cancelled" {
		t.Errorf("a result after the cancellation returned %v and was recorded as %s", replies[2].Err, r.result(assigned))
	}
	r.soft = savedSoft
	if r.result(queued) != "none" || r.result(grandchild) != "none" {
		t.Fatal("the sweep has already finished, so the test proves nothing")
	}
	for r.last.More {
		r.step()
		for _, e := range r.last.Events {
			if e.Kind == EventAssigned {
				t.Fatalf("%s was assigned", e.Execution)
			}
		}
	}
	if r.result(queued) != "cancelled" || r.result(grandchild) != "cancelled" {
		t.Errorf("got results %s and %s, want both cancelled", r.result(queued), r.result(grandchild))
	}
}

func TestBuggySweepDoesNotBlockOtherSweeps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	scratch := r.store.Scratch()
	_ = scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Sweep{ID: "a", Kind: 99, Subject: "nothing"})
		return nil
	})
	bugs := 0
	out := Step(scratch, Input{Now: r.now, Random: r.ids, Requests: []Request{r.cancel(root)}, Log: func(string, ...any) { bugs++ }})
	if bugs != 1 || out.More {
		t.Errorf("%d bugs logged, more %v", bugs, out.More)
	}
	id, _ := state.ParseExecutionID(child)
	if e := scratch.View().Execution(id); e.Result == nil {
		t.Error("the other sweep was blocked")
	}
}
