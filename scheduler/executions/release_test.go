package executions_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// release releases the process of a workflow that waits for a handle, and returns the next attempt.
func release(r *rig.Rig, root, handle string, wakeAfter int64) string {
	r.Helper()
	request := rig.Suspend("S1", root, handle)
	request.Release = &executions.Release{WakeAfter: wakeAfter}
	r.OK(request)
	return rig.Next(root, 1)
}

func TestReleaseContinuesDeadlineAndTimeout(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun(func(s *core.SubmitRun) { s.Timeout = 60_000 })
	start, child := r.Execution(root).AssignedAt, r.DurableCall(root, 1, "1", 0)
	advanceTo := func(ms int64) {
		r.Now = start + ms
		r.Step()
		r.Drain()
	}
	advanceTo(10_000)
	second := release(r, root, child, 20_000)
	if advanceTo(29_000); r.Execution(second).Session != "" {
		t.Fatal("resumed before its deadline")
	}
	advanceTo(31_000)
	if e := r.Execution(second); e.Session == "" || e.AssignedAt+query.TimeoutLeft(e) != start+60_000 {
		t.Fatalf("after the deadline, %d ms are left for %+v", query.TimeoutLeft(e), e)
	}
	third := release(r, second, child, 100_000)
	if e := r.Execution(third); e.SortKey(0) != r.Execution(root).SortKey(0) || query.CountReleases(r.Store.View(), e) != 2 {
		t.Errorf("the third attempt has lost its place in the queue, or a release: %+v", e.Resumption)
	}
	if advanceTo(59_000); r.Outcome(root) != "none" {
		t.Fatal("ended before its timeout")
	}
	if advanceTo(60_000); r.Outcome(root) != "timeout" || r.Result(child) != "cancelled" {
		t.Errorf("the workflow ended with %s, and its call with %s", r.Outcome(root), r.Result(child))
	}
	if at := query.NextResumptionTimer(r.Store.View()); at != 0 {
		t.Errorf("a timer is left for %d", at)
	}
}

func TestReleasedWorkflowCleansUpAfterTimeout(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun(func(s *core.SubmitRun) { s.Timeout = 60_000 })
	r.OK(&executions.SyncCleanup{Session: "S1", Execution: root, Timeout: 60_000})
	next := release(r, root, r.DurableCall(root, 1, "1", 0), 0)
	r.Now += 60_000
	r.Step()
	r.Drain()
	if e := r.Execution(next); !e.CleaningUp() || e.Session == "" || query.TimeoutLeft(e) != 0 {
		t.Errorf("the next attempt is %+v", e)
	}
}

func TestReleasedWorkflowWarnsAboutSkippedBlock(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		block           string
		timesOut, warns bool
	}{
		"cancelled": {block: "flows.py:7", warns: true},
		"timed out": {block: "flows.py:7", timesOut: true, warns: true},
		"no block":  {},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			root := r.StartDurableRun(func(s *core.SubmitRun) { s.Timeout = 60_000 })
			request := rig.Suspend("S1", root, r.DurableCall(root, 1, "1", 0))
			request.Release = &executions.Release{OpenBlock: c.block}
			if r.OK(request); c.timesOut {
				r.Now += 60_000
				r.Step()
			} else {
				r.OK(&runs.Cancel{Workspace: r.Execution(root).Workspace, Execution: root})
			}
			got := r.Execution(rig.Next(root, 1)).Warnings
			if warned := len(got) == 1 && strings.Contains(got[0], c.block); warned != c.warns {
				t.Errorf("got warnings %q", got)
			}
		})
	}
}
