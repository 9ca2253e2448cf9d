package why_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// TestWhy covers every reason for waiting, and what would unblock the execution.
func TestWhy(t *testing.T) {
	t.Parallel()
	db := state.DeclaredLimit{Name: "db", Max: 1}
	// Each case starts with a root on S1 that has called the task once. Before that, setup creates
	// the condition that makes the call wait.
	for name, c := range map[string]struct {
		limits []state.DeclaredLimit
		setup  func(r *rig.Rig, root string)
		call   func(c *calls.SubmitStep)
		after  func(r *rig.Rig, root, child string)
		want   []string
	}{
		"a running call": {want: []string{"running R:2 is running on S1"}},
		"an unreachable node": {after: func(r *rig.Rig, _, _ string) { r.OK(&sessions.RecordContact{Session: "S1", Silent: 1}) },
			want: []string{"running R:2 is on S1, which is out of contact", "coflux nodes lost S1"}},
		"a full limit": {limits: []state.DeclaredLimit{db}, setup: func(r *rig.Rig, root string) { r.CallWithInts(root, 50, 1) },
			want: []string{"queued R:3 is queued: the concurrency limit 'db' has been reached: executions that need it can run at most 1 at a time", "coflux concurrency set", "held by R:2:1"}},
		"an exhausted rate limit": {limits: []state.DeclaredLimit{rig.RateLimit("api", 1, 900_000)}, setup: func(r *rig.Rig, root string) { r.CallWithInts(root, 50, 1) },
			want: []string{"queued R:3 is queued: the rate limit 'api' has been reached: executions that need it can start at a rate of at most 1 per 15 minutes", "The next one starts at 2023-11-14 22:28:20 UTC, held by ,"}},
		"a rate limit with other waiters": {limits: []state.DeclaredLimit{rig.RateLimit("api", 2, 60_000)}, setup: func(r *rig.Rig, root string) { r.CallWithInts(root, 50, 1, 2, 3, 4) },
			want: []string{"The next one starts at 2023-11-14 22:14:20 UTC, and the last of the 3 waiting executions at about 2023-11-14 22:15:20 UTC"}},
		"a limit of zero": {limits: []state.DeclaredLimit{db}, setup: func(r *rig.Rig, root string) {
			r.OK(&settings.SetLimit{Workspace: r.Execution(root).Workspace, Name: "db"})
		}, want: []string{"queued R:2 is queued: the limit 'db' was set to 0"}},
		"a tag that no node has": {call: func(c *calls.SubmitStep) { c.Requires = state.Tags{"gpu": {"a"}} },
			want: []string{"queued R:2 is queued: no node that serves the task m/task provides gpu:a"}},
		"a module that no node serves": {call: func(c *calls.SubmitStep) { c.Module = "other" },
			want: []string{"queued R:2 is queued: no node serves the task other/task", "--repo other"}},
		"a paused workspace": {setup: func(r *rig.Rig, root string) {
			r.OK(&workspaces.PauseWorkspace{Workspace: r.Execution(root).Workspace})
		},
			want: []string{"queued R:2 is queued: the workspace is paused until 'coflux workspaces resume'"}},
		"a paused mesh": {setup: func(r *rig.Rig, _ string) { r.OK(&settings.PutSetting{Name: state.SettingPaused, Value: 1}) },
			want: []string{"queued R:2 is queued: the mesh was recovered or restored and is paused"}},
		"a delay": {call: func(c *calls.SubmitStep) { c.Delay = 90_000 }, want: []string{"time R:2 starts in 1m30s, at 2023-11-14 22:14:50 UTC"}},
		"the backoff before the next attempt": {call: func(c *calls.SubmitStep) { c.Retries = &state.Retries{BackoffMin: 60_000, BackoffMax: 60_000} },
			after: func(r *rig.Rig, _, child string) {
				r.OK(&executions.ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
			}, want: []string{"time R:2 starts in 1m0s", "because attempt 1 failed"}},
		"all slots are taken": {setup: func(r *rig.Rig, _ string) { r.Occupy("S1", 9, 1) }, want: []string{"slot R:2 is queued: it will start when a slot is free on S1"}},
		"other calls are ahead in the queue": {setup: func(r *rig.Rig, root string) {
			r.Occupy("S1", 9, 1)
			r.CallWithInts(root, 50, 1, 2, 3)
		}, want: []string{"slot R:5 is queued: it will start when a slot is free on S1, held by , others 3, deadlocked false, ahead 3"}},
		"a question": {after: func(r *rig.Rig, _, child string) {
			id := r.OK(&calls.SubmitInput{Session: "S1", Execution: child, Number: 1, Template: "?"}).InputID
			r.OK(&calls.AddDependency{Session: "S1", Execution: child, On: []string{id}})
		}, want: []string{"question R:2 is waiting for an answer: respond with 'coflux inputs respond R/i1 ANSWER'"}},
		"an earlier attempt that may be alive": {call: func(c *calls.SubmitStep) { c.Retries = &state.Retries{} }, after: func(r *rig.Rig, _, child string) {
			r.OK(&sessions.RecordContact{Session: "S1", Silent: 1})
			r.Soft.Sessions = map[string]query.SoftSession{}
			r.Soft.LastMessageAge = func(string) int64 { return 1 }
			r.OK(&executions.ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
		}, want: []string{"queued R:2 is queued: attempt 1 may still be running on S1", "coflux nodes lost S1"}},
		"a stream blocked by its own writer": {after: func(r *rig.Rig, root, child string) {
			id := r.OpenStreams("S1", child, 0)[0]
			r.OK(rig.ReportValue("S1", child, "1"))
			r.OK(rig.WriteItems("S1", child, 0, 0, 3, ""))
			r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{id, "Rnone:1_0"}})
		}, want: []string{"running R:1 is running on S1 and reading stream R:2_0 (items so far: 3)", "running R:2 has returned on S1 and is writing stream R:2_0 (items so far: 3). Without a buffer"}},
		"a finished call": {after: func(r *rig.Rig, root, child string) {
			r.OK(rig.ReportValue("S1", child, "1"))
			r.OK(rig.ReportValue("S1", root, "1"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartWithLimits(9, c.limits...)
			if c.setup != nil {
				c.setup(r, root)
			}
			request := rig.Call("S1", root, 1)
			if c.call != nil {
				c.call(request)
			}
			child := r.OK(request).ExecutionID
			if r.Execution(root).Result == nil {
				r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{child}})
			}
			if c.after != nil {
				c.after(r, root, child)
			}
			r.CheckWaitReason(root, c.want...)
		})
	}
}

// A caller that holds a limit and waits for a call that needs it is deadlocked.
func TestWhyDeadlock(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(9, state.DeclaredLimit{Name: "db", Max: 1})
	outer := r.CallWithInts(root, 1, 1)[0]
	inner := r.CallWithInts(outer, 1, 1, 2, 3)
	r.CheckWaitReason(inner[0], "held by "+strings.ReplaceAll(outer, state.ExtractRunID(root), "R"), "deadlocked false")
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{outer}})
	r.OK(&calls.AddDependency{Session: "S1", Execution: outer, On: inner[:1]})
	r.CheckWaitReason(root, "R:3 is queued", "others 2, deadlocked true")
}

// Several holders of a limit wait for calls that need it. Other executions that are only waiting
// for the limit are also reported as deadlocked.
func TestWhyDeadlockWithManyHolders(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartWithLimits(9, state.DeclaredLimit{Name: "db", Max: 2})
	outer := r.CallWithInts(root, 1, 1, 2, 3)
	for i, o := range outer[:2] {
		r.CheckWaitReason(outer[2], "deadlocked false")
		inner := r.OK(rig.Call("S1", o, 1)).ExecutionID
		r.OK(&calls.AddDependency{Session: "S1", Execution: outer[i], On: []string{inner}})
	}
	r.CheckWaitReason(outer[2], "deadlocked true")
}

// TestWhyResources covers resources that no node has and resources that are in use.
func TestWhyResources(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.OpenWithResources("S1", rig.Amounts(t, "gpu=1"), state.Amounts{"gpu": 2 * state.AmountUnit})
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	first := r.CallWithInts(root, 1, 1)[0]
	r.CheckWaitReason(first, "queued R:2 is queued: no node that serves the task m/task has gpu=2, which it needs: S1 has gpu=1, held by , others 0")
	r.OpenWithResources("S2", rig.Amounts(t, "gpu=2"), state.Amounts{"gpu": 2 * state.AmountUnit})
	r.Step()
	r.CheckWaitReason(first, "running R:2 is running on S2")
	second := r.OK(rig.Call("S2", first, 1)).ExecutionID
	r.CheckWaitReason(second, "queued R:3 is queued: it needs gpu=2, but other executions are using gpu=2 of 2 on S2, held by R:2:1, others 0, deadlocked false")
	r.OK(&calls.AddDependency{Session: "S2", Execution: first, On: []string{second}})
	r.CheckWaitReason(second, "deadlocked true")
}

func TestWhyIncludesTheCallsOfAnEarlierAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	running := r.DurableCall(root, 1, "1", 0)
	r.OK(&workspaces.PauseWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace()})
	r.DurableCall(root, 2, "2", 0)
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	r.Occupy("S1", 7, 0)
	root = rig.Next(root, 1)
	r.Soft.Sessions["S1"].Serves[state.Class{Workspace: r.Workspace(), Module: "m", Target: "task", Type: state.TypeTask}] = false
	r.OK(&workspaces.ResumeWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace()})
	r.DurableCall(root, 1, "1", 0)
	queued := r.DurableCall(root, 2, "2", 0)
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{running}})
	causes := why.NewExplainer(r.Store.View()).Causes(r.Execution(root).ID(), r.Now)
	if len(causes) != 2 || causes[1].Execution.ID().String() != queued {
		t.Errorf("the causes are %+v, want the running call and the queued one", causes)
	}
}
