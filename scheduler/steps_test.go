package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

func TestSubmitStepCreatesChild(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	group := 3
	request := call("S1", root, 1)
	request.Group, request.Timeout = &group, 500
	resp := r.ok(request)
	run := r.execution(root).Run
	want := Response{RunID: run, StepID: run + ":2", ExecutionID: run + ":2:1", Module: "m", Target: "task"}
	if diff := cmp.Diff(want, resp); diff != "" {
		t.Error(diff)
	}
	step := r.store.View().Step(state.StepID{Run: run, Number: 2})
	if step.Parent != root || step.Request != 1 || *step.Group != 3 || step.Timeout != 500 {
		t.Errorf("step is %+v", step)
	}
	e := r.execution(resp.ExecutionID)
	if e.Tier != state.TierChild || e.Workspace != r.execution(root).Workspace {
		t.Errorf("execution is %+v", e)
	}
	// One commit records the call and its placement.
	if diff := cmp.Diff([]string{"assigned S1 " + resp.ExecutionID}, r.events()); diff != "" {
		t.Error(diff)
	}
}

func TestSubmitStepIsDeduplicatedByNumber(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	a := r.ok(call("S1", root, 1))
	duplicate := call("S1", root, 1)
	duplicate.Target = "other"
	if b := r.ok(duplicate); a != b {
		t.Errorf("the duplicate request returned %+v, want %+v", b, a)
	}
	if replies := r.step(call("S1", root, 2), call("S1", root, 2)); replies[0].Response != replies[1].Response {
		t.Errorf("duplicate requests in one batch returned %+v", replies)
	}
	if c := r.ok(call("S1", root, 3)); c == a {
		t.Error("a different number returned the same step")
	}
	r.ok(reportValue("S1", root, "null"))
	r.now += 48 * hour
	if b := r.ok(call("S1", root, 1)); a != b {
		t.Errorf("a late duplicate request after the caller ended returned %+v, want %+v", b, a)
	}
	if n := r.store.View().Run(a.RunID).Steps; n != 4 {
		t.Errorf("%d steps, want 4", n)
	}
}

func TestSubmitStepRefusals(t *testing.T) {
	t.Parallel()
	mutate := func(change func(*SubmitStep)) func(*SubmitStep) { return change }
	for name, c := range map[string]struct {
		setup  func(r *rig, root string)
		change func(*SubmitStep)
		code   string
	}{
		"unknown session":     {change: mutate(func(s *SubmitStep) { s.Session = "S9" }), code: CodeFenced},
		"another session":     {setup: func(r *rig, _ string) { r.session("S2", 1) }, change: mutate(func(s *SubmitStep) { s.Session = "S2" }), code: CodeFenced},
		"lost session":        {setup: func(r *rig, _ string) { r.step(&LoseSession{Session: "S1"}) }, code: CodeFenced},
		"unknown parent":      {change: mutate(func(s *SubmitStep) { s.Parent = "Rnone:1:1" }), code: CodeFenced},
		"malformed parent ID": {change: mutate(func(s *SubmitStep) { s.Parent = "nonsense" }), code: CodeBadRequest},
		"finished parent":     {setup: func(r *rig, root string) { r.ok(reportValue("S1", root, "1")) }, code: CodeFenced},
		"cancelled parent":    {setup: func(r *rig, root string) { r.ok(r.cancel(root)) }, code: CodeFenced},
		"delay too long":      {change: mutate(func(s *SubmitStep) { s.Delay = maxBackoff + 1 }), code: CodeBadRequest},
		"timeout too long":    {change: mutate(func(s *SubmitStep) { s.Timeout = maxBackoff + 1 }), code: CodeBadRequest},
		"unknown type":        {change: mutate(func(s *SubmitStep) { s.Type = "thing" }), code: CodeBadRequest},
		"no number":           {change: mutate(func(s *SubmitStep) { s.Number = 0 }), code: CodeBadRequest},
		"too large":           {change: mutate(func(s *SubmitStep) { s.Arguments = []state.Value{{Data: make([]byte, state.MaxEntry)}} }), code: CodeTooLarge},
		"attempt not started": {change: mutate(func(s *SubmitStep) { s.Parent = s.Parent[:len(s.Parent)-1] + "2" }), code: CodeFenced},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			if c.setup != nil {
				c.setup(r, root)
			}
			request := call("S1", root, 1)
			if c.change != nil {
				c.change(request)
			}
			r.refused(c.code, request)
			if n := r.store.View().Run(r.execution(root).Run).Steps; n != 1 {
				t.Errorf("%d steps, want 1", n)
			}
		})
	}
}

func TestDuplicateFromFencedSessionIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.ok(call("S1", root, 1))
	r.step(&LoseSession{Session: "S1"})
	r.refused(CodeFenced, call("S1", root, 1))
}

func TestSubmitStepWithDelayWaitsUntilDue(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	request := call("S1", root, 1)
	request.Delay = 100
	child := r.ok(request).ExecutionID
	if e := r.execution(child); e.Due || e.ExecuteAfter != r.now+100 || e.Session != "" {
		t.Errorf("execution is %+v", e)
	}
	r.now += 99
	r.step()
	if e := r.execution(child); e.Due {
		t.Error("due too early")
	}
	r.now++
	r.step()
	if e := r.execution(child); !e.Due || e.Session != "S1" {
		t.Errorf("not due: %+v", e)
	}
}

// The size of an entry does not grow with the number of siblings, except that numbers get slightly
// wider.
func TestChildEntrySizeDoesNotGrow(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.soft.Sessions = nil
	size := map[int64]int{}
	for n := int64(1); n <= 10_000; n++ {
		if n == 10 || n == 9_998 {
			r.step(call("S1", root, n))
			size[n] = r.entrySize
			continue
		}
		batch := []Request{}
		for ; n%100 != 9 && n%100 != 97 && n <= 10_000; n++ {
			batch = append(batch, call("S1", root, n))
		}
		r.step(append(batch, call("S1", root, n))...)
		if len(r.last.Replies) != len(batch)+1 {
			t.Fatalf("%d of %d requests were decided", len(r.last.Replies), len(batch)+1)
		}
	}
	if growth := size[9_998] - size[10]; growth > 16 {
		t.Errorf("child 10 takes %d bytes, child 9,998 takes %d", size[10], size[9_998])
	}
	t.Logf("bytes proposed for one call: %d for child 10, %d for child 9,998", size[10], size[9_998])
}

func TestGroupsAndDependencies(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	child := r.ok(call("S1", root, 1)).ExecutionID
	r.ok(&RegisterGroup{Session: "S1", Execution: root, ID: 0, Name: "first"})
	r.ok(&RegisterGroup{Session: "S1", Execution: root, ID: 0, Name: "renamed"})
	r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{child, child, "Rnone:1:1", "nonsense"}})
	r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{child}})
	id := r.execution(root).ID()
	var got []string
	for g := range r.store.View().Groups(id) {
		got = append(got, g.Name)
	}
	for d := range r.store.View().Dependencies(id) {
		got = append(got, d.On)
	}
	if diff := cmp.Diff([]string{"renamed", child}, got); diff != "" {
		t.Error(diff)
	}
	r.step(&LoseSession{Session: "S1"})
	r.refused(CodeFenced, &RegisterGroup{Session: "S1", Execution: root, ID: 1, Name: "late"})
	r.refused(CodeFenced, &AddDependency{Session: "S1", Execution: root, On: []string{child}})
}
