package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A draining session accepts calls that no other session can run, if its node is waiting for the
// caller.
func TestCallsAcceptedByDrainingSession(t *testing.T) {
	t.Parallel()
	task := func(number int64) func(*SubmitStep) { return func(c *SubmitStep) { c.Number = number } }
	onS1 := func(c *SubmitStep) { c.Requires = tagSet("node:S1") }
	for name, c := range map[string]struct {
		durable, singleNode bool // the caller is durable; there is no other session
		setup               func(r *rig, root string)
		call                func(c *SubmitStep)
		want                string // its session, or part of the reason why it waits
	}{
		"another node can run it":           {call: task(1), want: "S2"},
		"same_node=True":                    {call: func(c *SubmitStep) { c.SameNode = true }, want: "S1"},
		"same_node=True in a durable run":   {durable: true, call: func(c *SubmitStep) { c.SameNode = true }, want: "S1"},
		"requires this node":                {call: onS1, want: "S1"},
		"no free slot on this node":         {setup: func(r *rig, _ string) { r.occupy("S1", 8, 1) }, call: onS1, want: "it will start when a slot is free on S1"},
		"no other node":                     {singleNode: true, call: task(1), want: "S1"},
		"a durable caller can resume later": {singleNode: true, durable: true, call: task(1), want: "are being stopped"},
		"a durable caller with a stream":    {singleNode: true, durable: true, setup: func(r *rig, root string) { r.openStreams("S1", root, 0) }, call: task(1), want: "S1"},
		"the workspace is paused": {singleNode: true, setup: func(r *rig, root string) {
			r.ok(&PauseWorkspace{Workspace: r.execution(root).Workspace, RequestID: ulidAt(r.now)})
		}, call: task(1), want: "the workspace is paused"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startDrainingCaller(c.durable, c.singleNode)
			if c.setup != nil {
				c.setup(r, root)
			}
			request := call("S1", root, 1)
			c.call(request)
			if got := r.placementOf(r.ok(request).ExecutionID); got != c.want && !strings.Contains(got, " "+c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// startDrainingCaller starts a run on S1, which then drains. Unless singleNode is set, S2 is
// available for the run's calls.
func (r *rig) startDrainingCaller(durable, singleNode bool) (root string) {
	r.Helper()
	r.openTagged("S1", "", "")
	request := submitRun(r.store.View().WorkspaceByName("p", "w").ID, r.now)
	request.Durable = durable
	root = r.ok(request).ExecutionID
	if !singleNode {
		r.openTagged("S2", "", "")
	}
	r.markDraining("S1")
	return root
}

// placementOf returns the session that an execution is assigned to, or else the reason why it is
// waiting.
func (r *rig) placementOf(id string) string {
	r.Helper()
	e := r.execution(id)
	if e.Session != "" {
		return e.Session
	}
	return NewExplainer(r.store.View()).cause(e, r.now).Reason
}

// A call that the node does not wait for stays in the queue, and does not block the calls behind
// it.
func TestCallsSkippedByDrainingSession(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDrainingCaller(false, false)
	other := r.ok(submitRun(r.execution(root).Workspace, r.now)).ExecutionID // on S2
	fromS2 := call("S2", other, 1)
	fromS2.Requires = tagSet("node:S1")
	skipped := r.ok(fromS2).ExecutionID
	if got := r.placementOf(skipped); !strings.Contains(got, "are being stopped") {
		t.Errorf("a call from another node: %q", got)
	}
	r.now++
	fromS1 := call("S1", root, 1)
	fromS1.Requires = tagSet("node:S1")
	if got := r.placementOf(r.ok(fromS1).ExecutionID); got != "S1" {
		t.Errorf("the call behind the skipped call: %q", got)
	}
	r.ok(&LoseSession{Session: "S2"})
	if got := r.placementOf(r.ok(submitRun(r.execution(root).Workspace, r.now)).ExecutionID); !strings.Contains(got, "are being stopped") {
		t.Errorf("a new run: %q", got)
	}
	r.occupy("S1", 8, 1)
	orphanedCall := r.ok(call("S1", root, 2)).ExecutionID
	r.ok(reportValue("S1", root, "1"))
	r.occupy("S1", 0, 0)
	r.drain()
	if got := r.placementOf(orphanedCall); !strings.Contains(got, "are being stopped") {
		t.Errorf("a call whose caller has returned: %q", got)
	}
}

// The node waits for a durable workflow that another of its executions waits for, so it also
// accepts that workflow's calls.
func TestDrainingSessionAcceptsCallsFromCalledWorkflow(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDrainingCaller(false, true)
	flow := call("S1", root, 1)
	flow.Type, flow.Target, flow.Durable = state.TypeWorkflow, "flow", true
	calledRoot := r.execution(r.ok(flow).ExecutionID).Result.Link
	if got := r.placementOf(calledRoot); got != "S1" {
		t.Fatalf("the workflow: %q", got)
	}
	r.ok(suspend("S1", calledRoot))
	calledRoot = next(calledRoot, 1)
	if got := r.placementOf(calledRoot); got != "S1" {
		t.Fatalf("the workflow's next attempt: %q", got)
	}
	if got := r.placementOf(r.ok(call("S1", calledRoot, 1)).ExecutionID); got != "S1" {
		t.Errorf("the workflow's call: %q", got)
	}
}
