package calls_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

func TestSubmitStepCreatesChild(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	group := 3
	request := rig.Call("S1", root, 1)
	request.Group, request.Timeout = &group, 500
	resp := r.OK(request)
	run := r.Execution(root).Run
	want := calls.StepResponse{RunID: run, StepID: run + ":2", ExecutionID: run + ":2:1", Module: "m", Target: "task"}
	if diff := cmp.Diff(want, resp); diff != "" {
		t.Error(diff)
	}
	step := r.Store.View().Step(state.StepID{Run: run, Number: 2})
	if step.Parent != root || step.Request != 1 || *step.Group != 3 || step.Timeout != 500 {
		t.Errorf("step is %+v", step)
	}
	e := r.Execution(resp.ExecutionID)
	if e.Tier != state.TierChild || e.Workspace != r.Execution(root).Workspace {
		t.Errorf("execution is %+v", e)
	}
	// One commit records the call and its placement.
	if diff := cmp.Diff([]string{"assigned S1 " + resp.ExecutionID}, r.Events()); diff != "" {
		t.Error(diff)
	}
}

func TestSubmitStepIsDeduplicatedByNumber(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	a := r.OK(rig.Call("S1", root, 1))
	duplicate := rig.Call("S1", root, 1)
	duplicate.Target = "other"
	if b := r.OK(duplicate); a != b {
		t.Errorf("the duplicate request returned %+v, want %+v", b, a)
	}
	replies := r.Step(rig.Call("S1", root, 2), rig.Call("S1", root, 2))
	if replies[0].As[calls.StepResponse]().Response != replies[1].As[calls.StepResponse]().Response {
		t.Errorf("duplicate requests in one batch returned %+v", replies)
	}
	if c := r.OK(rig.Call("S1", root, 3)); c == a {
		t.Error("a different number returned the same step")
	}
	r.OK(rig.ReportValue("S1", root, "null"))
	r.Now += 48 * rig.Hour
	if b := r.OK(rig.Call("S1", root, 1)); a != b {
		t.Errorf("a late duplicate request after the caller ended returned %+v, want %+v", b, a)
	}
	if n := r.Store.View().Run(a.RunID).Steps; n != 4 {
		t.Errorf("%d steps, want 4", n)
	}
}

func TestSubmitStepRefusals(t *testing.T) {
	t.Parallel()
	mutate := func(change func(*calls.SubmitStep)) func(*calls.SubmitStep) { return change }
	for name, c := range map[string]struct {
		setup  func(r *rig.Rig, root string)
		change func(*calls.SubmitStep)
		code   string
	}{
		"unknown session":     {change: mutate(func(s *calls.SubmitStep) { s.Session = "S9" }), code: core.CodeFenced},
		"another session":     {setup: func(r *rig.Rig, _ string) { r.Session("S2", 1) }, change: mutate(func(s *calls.SubmitStep) { s.Session = "S2" }), code: core.CodeFenced},
		"lost session":        {setup: func(r *rig.Rig, _ string) { r.Step(&sessions.LoseSession{Session: "S1"}) }, code: core.CodeFenced},
		"unknown parent":      {change: mutate(func(s *calls.SubmitStep) { s.Parent = "Rnone:1:1" }), code: core.CodeFenced},
		"malformed parent ID": {change: mutate(func(s *calls.SubmitStep) { s.Parent = "nonsense" }), code: core.CodeBadRequest},
		"finished parent":     {setup: func(r *rig.Rig, root string) { r.OK(rig.ReportValue("S1", root, "1")) }, code: core.CodeFenced},
		"cancelled parent":    {setup: func(r *rig.Rig, root string) { r.OK(r.Cancel(root)) }, code: core.CodeFenced},
		"delay too long":      {change: mutate(func(s *calls.SubmitStep) { s.Delay = core.MaxBackoff + 1 }), code: core.CodeBadRequest},
		"timeout too long":    {change: mutate(func(s *calls.SubmitStep) { s.Timeout = core.MaxBackoff + 1 }), code: core.CodeBadRequest},
		"unknown type":        {change: mutate(func(s *calls.SubmitStep) { s.Type = "thing" }), code: core.CodeBadRequest},
		"no number":           {change: mutate(func(s *calls.SubmitStep) { s.Number = 0 }), code: core.CodeBadRequest},
		"too large":           {change: mutate(func(s *calls.SubmitStep) { s.Arguments = []state.Value{{Data: make([]byte, state.MaxEntry)}} }), code: core.CodeTooLarge},
		"attempt not started": {change: mutate(func(s *calls.SubmitStep) { s.Parent = s.Parent[:len(s.Parent)-1] + "2" }), code: core.CodeFenced},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			if c.setup != nil {
				c.setup(r, root)
			}
			request := rig.Call("S1", root, 1)
			if c.change != nil {
				c.change(request)
			}
			r.Refused(c.code, request)
			if n := r.Store.View().Run(r.Execution(root).Run).Steps; n != 1 {
				t.Errorf("%d steps, want 1", n)
			}
		})
	}
}

func TestDuplicateFromFencedSessionIsRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(rig.Call("S1", root, 1))
	r.Step(&sessions.LoseSession{Session: "S1"})
	r.Refused(core.CodeFenced, rig.Call("S1", root, 1))
}

func TestSubmitStepWithDelayWaitsUntilDue(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	request := rig.Call("S1", root, 1)
	request.Delay = 100
	child := r.OK(request).ExecutionID
	if e := r.Execution(child); e.Due || e.ExecuteAfter != r.Now+100 || e.Session != "" {
		t.Errorf("execution is %+v", e)
	}
	r.Now += 99
	r.Step()
	if e := r.Execution(child); e.Due {
		t.Error("due too early")
	}
	r.Now++
	r.Step()
	if e := r.Execution(child); !e.Due || e.Session != "S1" {
		t.Errorf("not due: %+v", e)
	}
}

// The size of an entry does not grow with the number of siblings, except that numbers get slightly
// wider.
func TestChildEntrySizeDoesNotGrow(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Soft.Sessions = nil
	size := map[int64]int{}
	for n := int64(1); n <= 10_000; n++ {
		if n == 10 || n == 9_998 {
			r.Step(rig.Call("S1", root, n))
			size[n] = r.EntrySize
			continue
		}
		batch := []core.Request{}
		for ; n%100 != 9 && n%100 != 97 && n <= 10_000; n++ {
			batch = append(batch, rig.Call("S1", root, n))
		}
		r.Step(append(batch, rig.Call("S1", root, n))...)
		if len(r.Last.Replies) != len(batch)+1 {
			t.Fatalf("%d of %d requests were decided", len(r.Last.Replies), len(batch)+1)
		}
	}
	if growth := size[9_998] - size[10]; growth > 16 {
		t.Errorf("child 10 takes %d bytes, child 9,998 takes %d", size[10], size[9_998])
	}
	t.Logf("bytes proposed for one call: %d for child 10, %d for child 9,998", size[10], size[9_998])
}

func TestGroupsAndDependencies(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	child := r.OK(rig.Call("S1", root, 1)).ExecutionID
	r.OK(&calls.RegisterGroup{Session: "S1", Execution: root, ID: 0, Name: "first"})
	r.OK(&calls.RegisterGroup{Session: "S1", Execution: root, ID: 0, Name: "renamed"})
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{child, child, "Rnone:1:1", "nonsense"}})
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{child}})
	id := r.Execution(root).ID()
	var got []string
	for g := range r.Store.View().Groups(id) {
		got = append(got, g.Name)
	}
	for d := range r.Store.View().Dependencies(id) {
		got = append(got, d.On)
	}
	if diff := cmp.Diff([]string{"renamed", child}, got); diff != "" {
		t.Error(diff)
	}
	r.Step(&sessions.LoseSession{Session: "S1"})
	r.Refused(core.CodeFenced, &calls.RegisterGroup{Session: "S1", Execution: root, ID: 1, Name: "late"})
	r.Refused(core.CodeFenced, &calls.AddDependency{Session: "S1", Execution: root, On: []string{child}})
}
