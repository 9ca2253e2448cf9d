package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// startLeasedCall starts a run on S1 whose root calls a task there, with the request modified by
// change. It returns the call's execution.
func (r *rig) startLeasedCall(change func(*SubmitStep)) string {
	r.Helper()
	root := r.startRoot()
	c := call("S1", root, 1)
	change(c)
	return r.ok(c).ExecutionID
}

// An execution that qualifies for a longer lease has it stored in its row, where no later change
// can shorten it.
func TestExtendLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*SubmitStep)
		want   int64
	}{
		"without retries":                    {func(*SubmitStep) {}, LongLease},
		"with retries":                       {func(s *SubmitStep) { s.Retries = &state.Retries{} }, 0},
		"with retries and an explicit lease": {func(s *SubmitStep) { s.Retries, s.Lease = &state.Retries{}, 60_000 }, 60_000},
		"explicit lease":                     {func(s *SubmitStep) { s.Lease = 60_000 }, 60_000},
		"shorter than the minimum":           {func(s *SubmitStep) { s.Lease = 1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			id := r.startLeasedCall(c.change)
			if e := r.execution(id); e.Lease != 0 {
				t.Errorf("the initial lease is %d", e.Lease)
			}
			extend := &ExtendLease{Session: "S1", Execution: id}
			if a := r.ok(extend); a.Lease != c.want || r.execution(id).Lease != c.want {
				t.Errorf("returned %d, the row has %d, want %d", a.Lease, r.execution(id).Lease, c.want)
			}
			r.ok(&PutSetting{Name: state.SettingLease, Value: 5_000})
			if a := r.ok(extend); a.Lease != c.want || r.execution(id).Lease != c.want {
				t.Errorf("after the setting changed: returned %d, the row has %d, want %d", a.Lease, r.execution(id).Lease, c.want)
			}
		})
	}
}

// A manually started attempt waits for its predecessor on an unreachable node, and for nothing else
// on that node.
func TestSuccessorsWaitForLease(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.startLeasedCall(func(*SubmitStep) {})
	r.ok(&ExtendLease{Session: "S1", Execution: id})
	w, root := r.execution(id).Workspace, r.store.View().Step(r.execution(id).ID().StepID()).Parent
	short := r.ok(call("S1", root, 2)).ExecutionID
	silence := int64(ShortLease)
	delete(r.soft.Sessions, "S1")
	r.soft.LastMessageAge = func(string) int64 { return silence }
	r.ok(&RecordContact{Session: "S1", Silent: silence})
	r.session("S2", 8)
	rerun := func(id string) string {
		return r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: w, Step: r.execution(id).ID().StepID().String()}).ExecutionID
	}
	successor := rerun(id)
	if e := r.execution(rerun(short)); e.Session != "S2" {
		t.Errorf("the successor of an attempt with a short lease waits: %+v", e)
	}
	if e := r.execution(successor); e.Session != "" {
		t.Errorf("the successor of an attempt with a long lease does not wait: %+v", e)
	}
	silence = LongLease
	r.step()
	if e := r.execution(successor); e.Session != "S2" {
		t.Errorf("the successor waits longer than the lease: %+v", e)
	}
}

// Ending one lease does not affect the session's other leases.
func TestEndLease(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.startLeasedCall(func(s *SubmitStep) { s.Retries = &state.Retries{} })
	parsed, _ := state.ParseExecutionID(id)
	delete(r.soft.Sessions, "S1")
	r.session("S2", 8)
	r.ok(&EndLease{Session: "S2", Execution: id, Reason: "impostor"})
	if got := r.result(id); got != "none" {
		t.Errorf("another session ended the lease: %s", got)
	}
	r.ok(&EndLease{Session: "S1", Execution: id, Reason: "silence"})
	parsed.Attempt = 2
	if got, next := r.result(id), r.execution(parsed.String()); got != "abandoned" || next.Session != "S2" {
		t.Errorf("the result is %s, the next attempt is %+v", got, next)
	}
	if got := r.result(state.ExecutionID{Run: parsed.Run, Step: 1, Attempt: 1}.String()); got != "none" {
		t.Errorf("the other execution has result %s", got)
	}
	r.ok(reportValue("S1", id, "1"))
	if got := r.result(id); got != "abandoned" {
		t.Errorf("a late result was accepted: %s", got)
	}
}

// A user can end the leases of a node only if the node is unreachable.
func TestLoseNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.startLeasedCall(func(*SubmitStep) {})
	r.ok(&ExtendLease{Session: "S1", Execution: id})
	r.refused(CodeNotFound, &LoseNode{Node: "S9"})
	r.refused(CodeInContact, &LoseNode{Node: "S1"})
	r.ok(&RecordContact{Session: "S1", Silent: ShortLease})
	if s := r.store.View().Session("S1"); s.UnresponsiveSince != r.now-ShortLease {
		t.Errorf("UnresponsiveSince = %d", s.UnresponsiveSince)
	}
	r.ok(&RecordContact{Session: "S1"})
	r.refused(CodeInContact, &LoseNode{Node: "S1"})
	r.ok(&RecordContact{Session: "S1", Silent: ShortLease})
	r.ok(&LoseNode{Node: "S1"})
	r.drain()
	if got := r.result(id); got != "abandoned" {
		t.Errorf("the result is %s", got)
	}
}

// No new call waits for an unreachable node.
func TestUnreachableExecutionsAreNotCacheHits(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	withCache := func(s *SubmitStep) { s.Cache = &state.Cache{All: true} }
	id := r.startLeasedCall(withCache)
	root, _ := state.ParseExecutionID(id)
	root.Step = 1
	submitCall := func(number int64) *state.Execution {
		c := call("S1", root.String(), number)
		withCache(c)
		return r.execution(r.ok(c).ExecutionID)
	}
	if e := submitCall(2); e.Result == nil || e.Result.Link != id {
		t.Errorf("no hit while the node is reachable: %+v", e.Result)
	}
	r.ok(&RecordContact{Session: "S1", Silent: ShortLease})
	if e := submitCall(3); e.Result != nil {
		t.Errorf("a hit while the node is unreachable: %+v", e.Result)
	}
}

// If no option for handling losses was set, the reason names the options.
func TestLossReasonSuggestsOptions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*SubmitStep)
		want   string
	}{
		"no options": {func(*SubmitStep) {}, "node c died; with retries=, or durable=True on the workflow, it would have been retried"},
		"retries":    {func(s *SubmitStep) { s.Retries = &state.Retries{} }, "node c died"},
		"no restart": {func(s *SubmitStep) { s.Once = true }, "node c died"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			id := r.startLeasedCall(c.change)
			r.ok(&EndLease{Session: "S1", Execution: id, Reason: "node c died"})
			if got := r.execution(id).Result.Reason; got != c.want {
				t.Errorf("the reason is %q, want %q", got, c.want)
			}
		})
	}
}
