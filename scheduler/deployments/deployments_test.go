package deployments_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestConcurrentDeployIsRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	first := rig.Deployment(w, "a", 0)
	first.RequestID, first.By = rig.ULIDAt(r.Now), "ann"
	for range 2 { // the response was lost
		if v := r.OK(first).Version; v != 1 {
			t.Errorf("version %d, want 1", v)
		}
	}
	reply := r.Step(rig.Deployment(w, "b", 0))[0]
	if reply.Err == nil || reply.Err.Code != core.CodeConcurrentDeploy || !strings.Contains(reply.Err.Message, "by ann") {
		t.Errorf("the second deploy returned %+v", reply)
	}
	if got := registered(r, w)["m/flow"]; got != "a" {
		t.Errorf("the workflow is registered from bundle %s", got)
	}
	r.OK(rig.Deployment(w, "b", 1))
	if got := registered(r, w)["m/flow"]; got != "b" {
		t.Errorf("the workflow is registered from bundle %s", got)
	}
	if v := r.OK(rig.Deployment(w, "b", 2)).Version; v != 2 {
		t.Errorf("redeploying the same code returned version %d, want 2", v)
	}
	r.Refused(core.CodeNotFound, &deployments.Deploy{Workspace: w, Name: "other", Expects: 1, Imports: []string{"n"}, Modules: []core.ModuleManifest{rig.Module("n", "a 1")}})
}

func TestModuleIsServedFromOneSource(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 1)
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}})
	shop := rig.Deployment(w, "a", 0)
	r.Refused(core.CodeModuleServed, shop)
	shop.Replace = true
	r.OK(shop)
	r.Refused(core.CodeModuleServed, &deployments.RegisterManifests{Session: "S1", Modules: []core.ModuleManifest{rig.Module("m", "flow old")}})
	r.OK(rig.Deployment(w, "b", 1)) // shop already serves the module

	other := rig.Deployment(w, "c", 0)
	other.Name = "other"
	r.Refused(core.CodeModuleServed, other)
	other.Replace = true
	r.OK(other)
	if owner := r.Store.View().DeploymentByModule(w, "m"); owner == nil || owner.Name != "other" {
		t.Errorf("the module is served by %+v", owner)
	}
	r.Refused(core.CodeModuleServed, rig.Deployment(w, "d", 2))

	withoutModule := rig.Deployment(w, "e", 1)
	withoutModule.Name, withoutModule.Imports, withoutModule.Modules = "other", []string{"n"}, []core.ModuleManifest{rig.Module("n", "a 1")}
	r.OK(withoutModule)
	if got := registered(r, w); len(got) != 1 || got["n/a"] == "" {
		t.Errorf("registered workflows: %v", got)
	}
}

// Rule 9.
func TestRunsKeepTheirVersion(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	r.ServeBundles("S1", w, "a")
	r.OK(rig.Deployment(w, "a", 0))
	old := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(rig.Deployment(w, "b", 1))
	newRoot := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	if r.Execution(old).Session != "S1" || r.Bundle(old) != "a" || r.Bundle(newRoot) != "b" {
		t.Fatalf("the first run has version %s, the second has version %s", r.Bundle(old), r.Bundle(newRoot))
	}
	if r.Execution(newRoot).Session != "" {
		t.Error("version b was assigned to a session that has not imported it")
	}
	retried := rig.Call("S1", old, 1)
	retried.Retries = &state.Retries{}
	child := r.OK(retried).ExecutionID
	r.OK(&executions.ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	nested := rig.Call("S1", old, 2)
	nested.Target, nested.Type = "flow", state.TypeWorkflow
	calledRoot := r.Execution(r.OK(nested).ExecutionID).Result.Link
	suspended := rig.Next(old, 1)
	r.OK(&executions.Suspend{Session: "S1", Execution: old})
	for name, id := range map[string]string{"the called task": child, "the task's retry": rig.Next(child, 1), "the called workflow": calledRoot, "the suspended workflow": suspended} {
		if got := r.Bundle(id); got != "a" {
			t.Errorf("%s has version %s", name, got)
		}
	}
	id, _ := state.ParseExecutionID(child)
	if got := r.Bundle(r.OK(r.Rerun(id.StepID().String())).ExecutionID); got != "b" {
		t.Errorf("a manual rerun has version %s", got)
	}
	sameVersionRerun := r.Rerun(id.StepID().String())
	sameVersionRerun.SameVersion = true
	if got := r.Bundle(r.OK(sameVersionRerun).ExecutionID); got != "b" {
		t.Errorf("a rerun with the version of the latest attempt has version %s", got)
	}
	r.ServeBundles("S1", w, "a", "b")
	r.Drain()
	if r.Execution(newRoot).Session != "S1" {
		t.Error("version b was not placed on the session that imported it")
	}
}

func TestOldVersionsAreRemoved(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	r.ServeBundles("S1", w, "a")
	r.OK(rig.Deployment(w, "a", 0))
	sleepingRoot := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	retainedVersions := func() (numbers []int) {
		for v := range r.Store.View().Versions(r.Store.View().Deployment(w, "shop")) {
			numbers = slices.Insert(numbers, 0, v.Number)
		}
		return numbers
	}
	for i, bundle := range strings.Fields("b c d e f g h") {
		r.OK(rig.Deployment(w, bundle, i+1))
	}
	rerunRequest := r.Rerun(strings.TrimSuffix(sleepingRoot, ":1"))
	rerunRequest.SameVersion = true
	if got := r.Bundle(r.OK(rerunRequest).ExecutionID); got != "a" {
		t.Errorf("a rerun with the first version has version %s", got)
	}
	sleepingRoot = rig.Next(sleepingRoot, 1)
	if got, want := retainedVersions(), []int{1, 3, 4, 5, 6, 7, 8}; !slices.Equal(got, want) {
		t.Errorf("retained versions %v while a run uses version 1, want %v", got, want)
	}
	r.OK(rig.ReportValue("S1", sleepingRoot, "1"))
	rollback := rig.Deployment(w, "d", 8)
	rollback.From = 4
	r.OK(rollback)
	if got, want := retainedVersions(), []int{4, 5, 6, 7, 8, 9}; !slices.Equal(got, want) {
		t.Errorf("retained versions %v, want %v", got, want)
	}
	rerunRequest = r.Rerun(strings.TrimSuffix(sleepingRoot, ":2"))
	rerunRequest.SameVersion = true
	r.Refused(core.CodeNotFound, rerunRequest)
	removedVersion := rig.Deployment(w, "a", 9)
	removedVersion.From = 1
	r.Refused(core.CodeNotFound, removedVersion)
}

// The bundles of an archived workspace would otherwise be kept forever.
func TestArchivedWorkspacesHaveNoDeployments(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Drain()
	if remaining := r.Store.View().Deployment(w, "shop"); remaining != nil {
		t.Errorf("a deployment remains: %+v", remaining)
	}
}

// A project that was stored on the nodes is deployed, and the nodes are then restarted without
// their local copy.
func TestDeploymentTakesOverRunsFromNodes(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	w := r.Execution(root).Workspace
	r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}})
	shop := rig.Deployment(w, "a", 0)
	shop.Replace = true
	r.OK(shop)
	tagged := rig.Call("S1", root, 1)
	tagged.Requires = state.Tags{"gpu": {"1"}}
	child := r.OK(tagged).ExecutionID
	r.OK(&executions.Suspend{Session: "S1", Execution: root, Delay: 1000})
	sleepingRoot := rig.Next(root, 1)
	if r.Bundle(child) != "" || r.Bundle(sleepingRoot) != "" {
		t.Fatal("a run moved to the deployment while its nodes were still up")
	}
	r.OK(&sessions.LoseSession{Session: "S1"})
	delete(r.Soft.Sessions, "S1")
	r.Session("S2", 8)
	r.ServeBundles("S2", w, "a")
	r.Drain()
	r.Now += 1000
	r.Drain()
	if r.Bundle(child) != "a" || r.Bundle(sleepingRoot) != "a" || r.Execution(sleepingRoot).Session != "S2" {
		t.Errorf("the call has version %q, the sleeping run %q on %q", r.Bundle(child), r.Bundle(sleepingRoot), r.Execution(sleepingRoot).Session)
	}
}

func TestPlannedRunUsesVersionAtStart(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	planned := rig.SubmitRun(w, r.Now)
	planned.At = r.Now + 60_000
	id := r.OK(planned).ExecutionID
	r.OK(rig.Deployment(w, "b", 1))
	r.Now += 60_000
	r.Step()
	if got := r.Bundle(id); got != "b" {
		t.Errorf("a run that starts after version b was deployed has version %s", got)
	}
}

func TestPlannedRunKeepsVersionIfItsWorkflowIsGone(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	planned := rig.SubmitRun(w, r.Now)
	planned.At = r.Now + 60_000
	id := r.OK(planned).ExecutionID
	renamed := rig.Deployment(w, "b", 1)
	renamed.Modules = []core.ModuleManifest{rig.Module("m", "renamed b")}
	r.OK(renamed)
	r.Now += 60_000
	r.Step()
	if got := r.Bundle(id); got != "a" {
		t.Errorf("the run has version %s, which lacks its workflow", got)
	}
}

func TestRemoveDeployment(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	r.ServeBundles("S1", w, "a")
	r.OK(rig.Deployment(w, "a", 0))
	running := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(rig.Deployment(w, "b", 1))
	remove := &deployments.RemoveDeployment{RequestID: rig.ULIDAt(r.Now), Workspace: w, Name: "shop"}
	if reply := r.Step(remove)[0]; reply.Err == nil || reply.Err.Message != "deployment shop is required by unfinished runs: "+strings.TrimSuffix(running, ":1:1") {
		t.Errorf("while an old version is running, the reply is %+v", reply)
	}
	r.OK(rig.ReportValue("S1", running, "1"))
	r.OK(remove)
	if v := r.Store.View(); v.Deployment(w, "shop") != nil || len(registered(r, w)) > 0 {
		t.Errorf("deployment %+v and workflows %v remain", v.Deployment(w, "shop"), registered(r, w))
	}
	r.Refused(core.CodeNotFound, &deployments.RemoveDeployment{Workspace: w, Name: "shop"})
	r.OK(rig.Deployment(w, "c", 0))
	r.OK(remove) // a duplicate request
	if registered(r, w)["m/flow"] != "c" {
		t.Error("a duplicate request removed a later deployment")
	}
}

func TestUnusedScriptsAreEvicted(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	deployNamed := func(name string, script bool) *deployments.Deploy {
		m := rig.Module(name, "flow 1")
		m.Workflows[0].Schedule = &state.Plan{Every: 1000}
		return &deployments.Deploy{Workspace: w, Name: name, BlobKey: "a", Size: 1, Imports: []string{name}, Modules: []core.ModuleManifest{m}, Script: script}
	}
	r.OK(deployNamed("project", false))
	for i := range deployments.MaxDeployments - 1 {
		r.Now++
		r.OK(deployNamed("s"+strconv.Itoa(i), i < 3))
	}
	inUse := rig.SubmitRun(w, r.Now)
	inUse.Module = "s0"
	r.OK(inUse)
	redeploy := deployNamed("s1", false) // now a project
	redeploy.Expects = 1
	r.OK(redeploy)
	v := r.Store.View()
	if v.Schedule(w, "s0/flow") != nil || v.Schedule(w, "s1/flow") == nil {
		t.Errorf("the script has schedule %+v, the project has %+v", v.Schedule(w, "s0/flow"), v.Schedule(w, "s1/flow"))
	}
	r.OK(deployNamed("more", true))
	v = r.Store.View()
	if v.Deployment(w, "s2") != nil || v.Deployment(w, "s0") == nil || v.Deployment(w, "s1") == nil || v.Deployment(w, "project") == nil {
		for dep := range v.Deployments(w) {
			if dep.Script || dep.Name == "s1" {
				t.Errorf("%s remains: %+v", dep.Name, dep)
			}
		}
	}
	inUse = rig.SubmitRun(w, r.Now)
	inUse.Module = "more"
	r.OK(inUse)
	r.Refused(core.CodeBadRequest, deployNamed("another", true))
}

// A target that the deployed code lacks is not reported as waiting for a node to import it.
func TestUnservedDeployedTargetReason(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	r.OpenTagged("S1", "", "")
	code := state.CodeID("shop", "a", []string{"m"}, nil)
	unservedClass := state.Class{Workspace: w, Module: "m", Target: "folw", Type: state.TypeWorkflow, Code: code}
	for _, c := range []struct{ served, want string }{
		{"", "no node has imported version 1 of shop yet: 'coflux deployments' shows what is blocking it"},
		{code, "the workflow m/folw is not in version 1 of shop"},
	} {
		r.OK(&sessions.UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: c.served}}})
		if got := query.NoSessionReason(r.Store.View(), unservedClass); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestSentCodeKeepsItsDeployment(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	r.OpenRuntime("S1", 8, rig.WithBundles("a"))
	id := r.Connect().Submit(rig.SentTask(rig.WithPackages("a")))[0]
	r.Refused(core.CodeBadRequest, &deployments.RemoveDeployment{Workspace: w, Name: "shop"})
	for version := 1; version <= deployments.MaxVersions+1; version++ {
		r.OK(rig.Deployment(w, strconv.Itoa(version), version))
	}
	nested := r.OK(rig.Call("S1", id, 1)).ExecutionID
	if got := r.Bundle(nested); got != "a" {
		t.Errorf("a served task called by sent code runs %q, want the caller's version", got)
	}
	r.OK(r.Cancel(id))
	r.Drain()
	r.OK(&deployments.RemoveDeployment{Workspace: w, Name: "shop"})
	r.Refused(core.CodeBadRequest, r.Rerun(r.Execution(id).ID().StepID().String()))
	r.Refused(core.CodeBadRequest, r.Repair(id, ""))
	r.OK(r.Repair(id, "1"))
}
