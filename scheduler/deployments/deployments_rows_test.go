package deployments_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// versionsRig deploys a project with 100 packages.
type versionsRig struct {
	*rig.Rig
	w      string
	number int // of the current version
}

func newVersionsRig(t *testing.T) *versionsRig {
	r := &versionsRig{Rig: rig.New(t)}
	r.w = r.Workspace()
	r.Session("S1", 8)
	return r
}

func (r *versionsRig) request(bundle int) *deployments.Deploy {
	q := rig.Deployment(r.w, fmt.Sprint(bundle), r.number)
	q.Environment = fmt.Appendf(nil, `{"blobs":[%s""]}`, strings.Repeat(`"`+strings.Repeat("a", 64)+`",`, 100))
	return q
}

func (r *versionsRig) code(bundle int) string {
	q := r.request(bundle)
	return state.CodeID(q.Name, q.BlobKey, q.Imports, q.Environment)
}

// deploy deploys a bundle, or rolls back to it if it is an earlier one.
func (r *versionsRig) deploy(bundle int) *core.Error {
	r.Helper()
	q := r.request(bundle)
	if bundle <= r.number {
		q.From = bundle
	}
	reply := r.Step(q)[0]
	r.number = max(r.number, reply.As[deployments.DeployResponse]().Response.Version)
	return reply.Err
}

func (r *versionsRig) mustDeploy(bundle int) {
	r.Helper()
	if err := r.deploy(bundle); err != nil {
		r.Fatalf("bundle %d: %v", bundle, err)
	}
}

// declare makes the session serve only one bundle, and only its workflow if partial is set.
func (r *versionsRig) declare(bundle int, partial bool) {
	targets := []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: r.code(bundle), Partial: partial}}
	if !partial {
		targets = append(targets, state.DeclaredTarget{Module: "m", Name: "task", Type: state.TypeTask, Code: r.code(bundle)})
	}
	r.Soft.Sessions["S1"] = query.SoftSession{Serves: map[state.Class]bool{targets[0].Class(r.w): true}}
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: targets})
}

// sleep starts a durable run that sleeps for 30 days on the current version, and returns its next
// attempt.
func (r *versionsRig) sleep() string {
	r.declare(r.number, false)
	submit := rig.SubmitRun(r.w, r.Now)
	submit.Options.Durable = true
	root := r.OK(submit).ExecutionID
	r.OK(&executions.SyncCleanup{Session: "S1", Execution: root, Timeout: rig.CleanupTimeout})
	r.OK(&executions.Suspend{Session: "S1", Execution: root, Delay: 30 * core.DayMillis, Replays: true})
	return rig.Next(root, 1)
}

func (r *versionsRig) retained() int {
	v := r.Store.View()
	return len(slices.Collect(v.Versions(v.Deployment(r.w, "shop"))))
}

func TestManyVersionsInUse(t *testing.T) {
	t.Parallel()
	r := newVersionsRig(t)
	var runs []string
	for bundle := 1; bundle <= 300; bundle++ {
		r.mustDeploy(bundle)
		if r.EntrySize > 32<<10 {
			t.Fatalf("deploy %d wrote %d bytes", bundle, r.EntrySize)
		}
		runs = append(runs, r.sleep())
	}
	r.mustDeploy(301)
	if demand := r.Store.View().CodeDemand(r.w); len(demand) > 0 || r.retained() != 301 {
		t.Fatalf("%d versions are retained, with the demand %v", r.retained(), demand)
	}
	r.declare(301, false)
	r.Now += 30 * core.DayMillis
	r.Drain()
	for i, run := range runs {
		if demand := r.Store.View().CodeDemand(r.w)[r.code(i+1)]; !demand.Queued || !slices.Equal(demand.Targets, []string{"m/flow"}) {
			t.Fatalf("version %d has the demand %+v", i+1, demand)
		}
		if r.declare(i+1, true); i < 100 {
			r.OK(rig.Failure(run, "no"))
		} else {
			r.OK(rig.ReportValue("S1", run, "1"))
		}
	}
	r.mustDeploy(1) // the new version inherits the failure
	for range deployments.RetainedVersions {
		r.mustDeploy(r.number + 1)
	}
	if got := r.retained(); got != 100+deployments.RetainedVersions {
		t.Errorf("%d versions are retained after 100 have failed", got)
	}
	r.Now += deployments.FailedVersionRetention + core.DayMillis
	if r.mustDeploy(r.number + 1); r.retained() != deployments.RetainedVersions {
		t.Errorf("%d versions are retained in the end", r.retained())
	}
	r.OK(&deployments.RemoveDeployment{Workspace: r.w, Name: "shop"})
	for row := range r.Store.View().OldVersions(r.w) {
		t.Errorf("version %d has outlived its deployment", row.Version.Number)
	}
}

func TestOldCodeThatIsNotFullyDeclared(t *testing.T) {
	t.Parallel()
	r := newVersionsRig(t)
	r.mustDeploy(1)
	run := r.sleep()
	r.mustDeploy(2)
	r.declare(2, false)
	r.OK(&runs.Cancel{Workspace: r.w, Execution: run})
	r.Now += rig.CleanupTimeout + 1
	if r.Drain(); !r.Store.View().CodeDemand(r.w)[r.code(1)].Urgent {
		t.Fatalf("the clean-up does not wait for the import: %+v", r.Execution(run).Result)
	}
	r.declare(1, true)
	v, e := r.Store.View(), r.Execution(run)
	if left := e.Interruption.Deadline - r.Now; e.Session == "" || left != rig.CleanupTimeout {
		t.Errorf("the clean-up has %d ms on %q", left, e.Session)
	}
	for target, want := range map[string]bool{"task": false, "renamed": true} {
		if got := calls.TargetIsGone(v, &state.Step{Module: "m", Target: target}, e); got != want {
			t.Errorf("%s is gone: %v", target, got)
		}
	}
	if reason := query.NoSessionReason(v, state.Class{Workspace: r.w, Module: "m", Target: "task", Type: state.TypeTask, Code: e.Code}); !strings.Contains(reason, "when a run needs it") {
		t.Errorf("a call of an undeclared task waits because %s", reason)
	}
}
