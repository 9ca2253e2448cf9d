package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// A draining session accepts calls that no other session can run, if its node is waiting for the
// caller.
func TestCallsAcceptedByDrainingSession(t *testing.T) {
	t.Parallel()
	task := func(number int64) func(*calls.SubmitStep) { return func(c *calls.SubmitStep) { c.Number = number } }
	onS1 := func(c *calls.SubmitStep) { c.Requires = rig.TagSet("node:S1") }
	for name, c := range map[string]struct {
		durable, singleNode bool // the caller is durable; there is no other session
		setup               func(r *rig.Rig, root string)
		call                func(c *calls.SubmitStep)
		want                string // its session, or part of the reason why it waits
	}{
		"another node can run it":           {call: task(1), want: "S2"},
		"same_node=True":                    {call: func(c *calls.SubmitStep) { c.SameNode = true }, want: "S1"},
		"same_node=True in a durable run":   {durable: true, call: func(c *calls.SubmitStep) { c.SameNode = true }, want: "S1"},
		"requires this node":                {call: onS1, want: "S1"},
		"no free slot on this node":         {setup: func(r *rig.Rig, _ string) { r.Occupy("S1", 8, 1) }, call: onS1, want: "it will start when a slot is free on S1"},
		"no other node":                     {singleNode: true, call: task(1), want: "S1"},
		"a durable caller can resume later": {singleNode: true, durable: true, call: task(1), want: "are being stopped"},
		"a durable caller with a stream":    {singleNode: true, durable: true, setup: func(r *rig.Rig, root string) { r.OpenStreams("S1", root, 0) }, call: task(1), want: "S1"},
		"the workspace is paused": {singleNode: true, setup: func(r *rig.Rig, root string) {
			r.OK(&workspaces.PauseWorkspace{Workspace: r.Execution(root).Workspace, RequestID: rig.ULIDAt(r.Now)})
		}, call: task(1), want: "the workspace is paused"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := startDrainingCaller(r, c.durable, c.singleNode)
			if c.setup != nil {
				c.setup(r, root)
			}
			request := rig.Call("S1", root, 1)
			c.call(request)
			if got := r.PlacementOf(r.OK(request).ExecutionID); got != c.want && !strings.Contains(got, " "+c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// startDrainingCaller starts a run on S1, which then drains. Unless singleNode is set, S2 is
// available for the run's calls.
func startDrainingCaller(r *rig.Rig, durable, singleNode bool) (root string) {
	r.Helper()
	r.OpenTagged("S1", "", "")
	request := rig.SubmitRun(r.Store.View().WorkspaceByName("p", "w").ID, r.Now)
	request.Durable = durable
	root = r.OK(request).ExecutionID
	if !singleNode {
		r.OpenTagged("S2", "", "")
	}
	r.MarkDraining("S1")
	return root
}

// A call that the node does not wait for stays in the queue, and does not block the calls behind
// it.
func TestCallsSkippedByDrainingSession(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := startDrainingCaller(r, false, false)
	other := r.OK(rig.SubmitRun(r.Execution(root).Workspace, r.Now)).ExecutionID // on S2
	fromS2 := rig.Call("S2", other, 1)
	fromS2.Requires = rig.TagSet("node:S1")
	skipped := r.OK(fromS2).ExecutionID
	if got := r.PlacementOf(skipped); !strings.Contains(got, "are being stopped") {
		t.Errorf("a call from another node: %q", got)
	}
	r.Now++
	fromS1 := rig.Call("S1", root, 1)
	fromS1.Requires = rig.TagSet("node:S1")
	if got := r.PlacementOf(r.OK(fromS1).ExecutionID); got != "S1" {
		t.Errorf("the call behind the skipped call: %q", got)
	}
	r.OK(&sessions.LoseSession{Session: "S2"})
	if got := r.PlacementOf(r.OK(rig.SubmitRun(r.Execution(root).Workspace, r.Now)).ExecutionID); !strings.Contains(got, "are being stopped") {
		t.Errorf("a new run: %q", got)
	}
	r.Occupy("S1", 8, 1)
	orphanedCall := r.OK(rig.Call("S1", root, 2)).ExecutionID
	r.OK(rig.ReportValue("S1", root, "1"))
	r.Occupy("S1", 0, 0)
	r.Drain()
	if got := r.PlacementOf(orphanedCall); !strings.Contains(got, "are being stopped") {
		t.Errorf("a call whose caller has returned: %q", got)
	}
}

// The node waits for a durable workflow that another of its executions waits for, so it also
// accepts that workflow's calls.
func TestDrainingSessionAcceptsCallsFromCalledWorkflow(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := startDrainingCaller(r, false, true)
	flow := rig.Call("S1", root, 1)
	flow.Type, flow.Target, flow.Durable = state.TypeWorkflow, "flow", true
	calledRoot := r.Execution(r.OK(flow).ExecutionID).Result.Link
	if got := r.PlacementOf(calledRoot); got != "S1" {
		t.Fatalf("the workflow: %q", got)
	}
	r.OK(rig.Suspend("S1", calledRoot))
	calledRoot = rig.Next(calledRoot, 1)
	if got := r.PlacementOf(calledRoot); got != "S1" {
		t.Fatalf("the workflow's next attempt: %q", got)
	}
	if got := r.PlacementOf(r.OK(rig.Call("S1", calledRoot, 1)).ExecutionID); got != "S1" {
		t.Errorf("the workflow's call: %q", got)
	}
}
