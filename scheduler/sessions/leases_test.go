package sessions_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// startLeasedCall starts a run on S1 whose root calls a task there, with the request modified by
// change. It returns the call's execution.
func startLeasedCall(r *rig.Rig, change func(*calls.SubmitStep)) string {
	r.Helper()
	root := r.StartRoot()
	c := rig.Call("S1", root, 1)
	change(c)
	return r.OK(c).ExecutionID
}

// An execution that qualifies for a longer lease has it stored in its row, where no later change
// can shorten it.
func TestExtendLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*calls.SubmitStep)
		want   int64
	}{
		"without retries":                    {func(*calls.SubmitStep) {}, query.LongLease},
		"with retries":                       {func(s *calls.SubmitStep) { s.Retries = &state.Retries{} }, 0},
		"with retries and an explicit lease": {func(s *calls.SubmitStep) { s.Retries, s.Lease = &state.Retries{}, 60_000 }, 60_000},
		"explicit lease":                     {func(s *calls.SubmitStep) { s.Lease = 60_000 }, 60_000},
		"shorter than the minimum":           {func(s *calls.SubmitStep) { s.Lease = 1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			id := startLeasedCall(r, c.change)
			if e := r.Execution(id); e.Lease != 0 {
				t.Errorf("the initial lease is %d", e.Lease)
			}
			extend := &sessions.ExtendLease{Session: "S1", Execution: id}
			if a := r.OK(extend); a.Lease != c.want || r.Execution(id).Lease != c.want {
				t.Errorf("returned %d, the row has %d, want %d", a.Lease, r.Execution(id).Lease, c.want)
			}
			r.OK(&settings.PutSetting{Name: state.SettingLease, Value: 5_000})
			if a := r.OK(extend); a.Lease != c.want || r.Execution(id).Lease != c.want {
				t.Errorf("after the setting changed: returned %d, the row has %d, want %d", a.Lease, r.Execution(id).Lease, c.want)
			}
		})
	}
}

// A manually started attempt waits for its predecessor on an unreachable node, and for nothing else
// on that node.
func TestSuccessorsWaitForLease(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := startLeasedCall(r, func(*calls.SubmitStep) {})
	r.OK(&sessions.ExtendLease{Session: "S1", Execution: id})
	w, root := r.Execution(id).Workspace, r.Store.View().Step(r.Execution(id).ID().StepID()).Parent
	short := r.OK(rig.Call("S1", root, 2)).ExecutionID
	silence := int64(query.ShortLease)
	delete(r.Soft.Sessions, "S1")
	r.Soft.LastMessageAge = func(string) int64 { return silence }
	r.OK(&sessions.RecordContact{Session: "S1", Silent: silence})
	r.Session("S2", 8)
	rerun := func(id string) string {
		return r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: w, Step: r.Execution(id).ID().StepID().String()}).ExecutionID
	}
	successor := rerun(id)
	if e := r.Execution(rerun(short)); e.Session != "S2" {
		t.Errorf("the successor of an attempt with a short lease waits: %+v", e)
	}
	if e := r.Execution(successor); e.Session != "" {
		t.Errorf("the successor of an attempt with a long lease does not wait: %+v", e)
	}
	silence = query.LongLease
	r.Step()
	if e := r.Execution(successor); e.Session != "S2" {
		t.Errorf("the successor waits longer than the lease: %+v", e)
	}
}

// Ending one lease does not affect the session's other leases.
func TestEndLease(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := startLeasedCall(r, func(s *calls.SubmitStep) { s.Retries = &state.Retries{} })
	parsed, _ := state.ParseExecutionID(id)
	delete(r.Soft.Sessions, "S1")
	r.Session("S2", 8)
	r.OK(&sessions.EndLease{Session: "S2", Execution: id, Reason: "impostor"})
	if got := r.Result(id); got != "none" {
		t.Errorf("another session ended the lease: %s", got)
	}
	r.OK(&sessions.EndLease{Session: "S1", Execution: id, Reason: "silence"})
	parsed.Attempt = 2
	if got, next := r.Result(id), r.Execution(parsed.String()); got != "abandoned" || next.Session != "S2" {
		t.Errorf("the result is %s, the next attempt is %+v", got, next)
	}
	if got := r.Result(state.ExecutionID{Run: parsed.Run, Step: 1, Attempt: 1}.String()); got != "none" {
		t.Errorf("the other execution has result %s", got)
	}
	r.OK(rig.ReportValue("S1", id, "1"))
	if got := r.Result(id); got != "abandoned" {
		t.Errorf("a late result was accepted: %s", got)
	}
}

// A user can end the leases of a node only if the node is unreachable.
func TestLoseNode(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	id := startLeasedCall(r, func(*calls.SubmitStep) {})
	r.OK(&sessions.ExtendLease{Session: "S1", Execution: id})
	r.Refused(core.CodeNotFound, &sessions.LoseNode{Node: "S9"})
	r.Refused(core.CodeInContact, &sessions.LoseNode{Node: "S1"})
	r.OK(&sessions.RecordContact{Session: "S1", Silent: query.ShortLease})
	if s := r.Store.View().Session("S1"); s.UnresponsiveSince != r.Now-query.ShortLease {
		t.Errorf("UnresponsiveSince = %d", s.UnresponsiveSince)
	}
	r.OK(&sessions.RecordContact{Session: "S1"})
	r.Refused(core.CodeInContact, &sessions.LoseNode{Node: "S1"})
	r.OK(&sessions.RecordContact{Session: "S1", Silent: query.ShortLease})
	r.OpenRuntime("S2", 1, func(restarted *sessions.OpenSession) { restarted.NodeName = "S1" })
	r.OK(&sessions.LoseNode{Node: "S1"})
	r.Refused(core.CodeInContact, &sessions.LoseNode{Node: "S1"})
	r.Drain()
	if got := r.Result(id); got != "abandoned" {
		t.Errorf("the result is %s", got)
	}
}

// No new call waits for an unreachable node.
func TestUnreachableExecutionsAreNotCacheHits(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	withCache := func(s *calls.SubmitStep) { s.Cache = &state.Cache{All: true} }
	id := startLeasedCall(r, withCache)
	root, _ := state.ParseExecutionID(id)
	root.Step = 1
	submitCall := func(number int64) *state.Execution {
		c := rig.Call("S1", root.String(), number)
		withCache(c)
		return r.Execution(r.OK(c).ExecutionID)
	}
	if e := submitCall(2); e.Result == nil || e.Result.Link != id {
		t.Errorf("no hit while the node is reachable: %+v", e.Result)
	}
	r.OK(&sessions.RecordContact{Session: "S1", Silent: query.ShortLease})
	if e := submitCall(3); e.Result != nil {
		t.Errorf("a hit while the node is unreachable: %+v", e.Result)
	}
}

// If no option for handling losses was set, the reason names the options.
func TestLossReasonSuggestsOptions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*calls.SubmitStep)
		want   string
	}{
		"no options": {func(*calls.SubmitStep) {}, "node c died; with retries=, or durable=True on the workflow, it would have been retried"},
		"retries":    {func(s *calls.SubmitStep) { s.Retries = &state.Retries{} }, "node c died"},
		"no restart": {func(s *calls.SubmitStep) { s.Once = true }, "node c died"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			id := startLeasedCall(r, c.change)
			r.OK(&sessions.EndLease{Session: "S1", Execution: id, Reason: "node c died"})
			if got := r.Execution(id).Result.Reason; got != c.want {
				t.Errorf("the reason is %q, want %q", got, c.want)
			}
		})
	}
}
