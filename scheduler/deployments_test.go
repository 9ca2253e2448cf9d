package scheduler

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// deployment returns a request that deploys a version of "shop" with module m. Its bundle is named
// after its content.
func deployment(workspace, bundle string, expectedVersion int) *Deploy {
	return &Deploy{Workspace: workspace, Name: "shop", Expects: expectedVersion, BlobKey: bundle, Size: 1, Imports: []string{"m"}, Modules: []ModuleManifest{module("m", "flow "+bundle)}}
}

// serveBundles makes a session serve the rig's targets with the code of the given bundles.
func (r *rig) serveBundles(session, workspace string, bundles ...string) {
	servedClasses := map[state.Class]bool{}
	for _, b := range bundles {
		code := state.CodeID("shop", b, []string{"m"}, nil)
		servedClasses[state.Class{Workspace: workspace, Module: "m", Target: "flow", Type: state.TypeWorkflow, Code: code}] = true
		servedClasses[state.Class{Workspace: workspace, Module: "m", Target: "task", Type: state.TypeTask, Code: code}] = true
	}
	r.soft.Sessions[session] = SoftSession{Serves: servedClasses}
}

// bundle returns the bundle that holds the code of an execution.
func (r *rig) bundle(execution string) string {
	r.Helper()
	e := r.execution(execution)
	_, v := r.store.View().DeploymentByCode(e.Workspace, e.Code)
	if v == nil {
		return e.Code
	}
	return v.BlobKey
}

func TestConcurrentDeployIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	first := deployment(w, "a", 0)
	first.RequestID, first.By = ulidAt(r.now), "ann"
	for range 2 { // the response was lost
		if v := r.ok(first).Version; v != 1 {
			t.Errorf("version %d, want 1", v)
		}
	}
	reply := r.step(deployment(w, "b", 0))[0]
	if reply.Err == nil || reply.Err.Code != CodeConcurrentDeploy || !strings.Contains(reply.Err.Message, "by ann") {
		t.Errorf("the second deploy returned %+v", reply)
	}
	if got := r.registered(w)["m/flow"]; got != "a" {
		t.Errorf("the workflow is registered from bundle %s", got)
	}
	r.ok(deployment(w, "b", 1))
	if got := r.registered(w)["m/flow"]; got != "b" {
		t.Errorf("the workflow is registered from bundle %s", got)
	}
	if v := r.ok(deployment(w, "b", 2)).Version; v != 2 {
		t.Errorf("redeploying the same code returned version %d, want 2", v)
	}
	r.refused(CodeNotFound, &Deploy{Workspace: w, Name: "other", Expects: 1, Imports: []string{"n"}, Modules: []ModuleManifest{module("n", "a 1")}})
}

func TestModuleIsServedFromOneSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 1)
	r.ok(&UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}})
	shop := deployment(w, "a", 0)
	r.refused(CodeModuleServed, shop)
	shop.Replace = true
	r.ok(shop)
	r.refused(CodeModuleServed, &RegisterManifests{Session: "S1", Modules: []ModuleManifest{module("m", "flow old")}})
	r.ok(deployment(w, "b", 1)) // shop already serves the module

	other := deployment(w, "c", 0)
	other.Name = "other"
	r.refused(CodeModuleServed, other)
	other.Replace = true
	r.ok(other)
	if owner := r.store.View().DeploymentByModule(w, "m"); owner == nil || owner.Name != "other" {
		t.Errorf("the module is served by %+v", owner)
	}
	r.refused(CodeModuleServed, deployment(w, "d", 2))

	withoutModule := deployment(w, "e", 1)
	withoutModule.Name, withoutModule.Imports, withoutModule.Modules = "other", []string{"n"}, []ModuleManifest{module("n", "a 1")}
	r.ok(withoutModule)
	if got := r.registered(w); len(got) != 1 || got["n/a"] == "" {
		t.Errorf("registered workflows: %v", got)
	}
}

// Rule 9.
func TestRunsKeepTheirVersion(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	r.serveBundles("S1", w, "a")
	r.ok(deployment(w, "a", 0))
	old := r.ok(submitRun(w, r.now)).ExecutionID
	r.ok(deployment(w, "b", 1))
	newRoot := r.ok(submitRun(w, r.now)).ExecutionID
	if r.execution(old).Session != "S1" || r.bundle(old) != "a" || r.bundle(newRoot) != "b" {
		t.Fatalf("the first run has version %s, the second has version %s", r.bundle(old), r.bundle(newRoot))
	}
	if r.execution(newRoot).Session != "" {
		t.Error("version b was assigned to a session that has not imported it")
	}
	retried := call("S1", old, 1)
	retried.Retries = &state.Retries{}
	child := r.ok(retried).ExecutionID
	r.ok(&ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	nested := call("S1", old, 2)
	nested.Target, nested.Type = "flow", state.TypeWorkflow
	calledRoot := r.execution(r.ok(nested).ExecutionID).Result.Link
	suspended := next(old, 1)
	r.ok(&Suspend{Session: "S1", Execution: old})
	for name, id := range map[string]string{"the called task": child, "the task's retry": next(child, 1), "the called workflow": calledRoot, "the suspended workflow": suspended} {
		if got := r.bundle(id); got != "a" {
			t.Errorf("%s has version %s", name, got)
		}
	}
	id, _ := state.ParseExecutionID(child)
	if got := r.bundle(r.ok(r.rerun(id.StepID().String())).ExecutionID); got != "b" {
		t.Errorf("a manual rerun has version %s", got)
	}
	sameVersionRerun := r.rerun(id.StepID().String())
	sameVersionRerun.SameVersion = true
	if got := r.bundle(r.ok(sameVersionRerun).ExecutionID); got != "b" {
		t.Errorf("a rerun with the version of the latest attempt has version %s", got)
	}
	r.serveBundles("S1", w, "a", "b")
	r.drain()
	if r.execution(newRoot).Session != "S1" {
		t.Error("version b was not placed on the session that imported it")
	}
}

func TestOldVersionsAreRemoved(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	r.serveBundles("S1", w, "a")
	r.ok(deployment(w, "a", 0))
	sleepingRoot := r.ok(submitRun(w, r.now)).ExecutionID
	retainedVersions := func() (numbers []int) {
		for v := range r.store.View().Versions(r.store.View().Deployment(w, "shop")) {
			numbers = slices.Insert(numbers, 0, v.Number)
		}
		return numbers
	}
	for i, bundle := range strings.Fields("b c d e f g h") {
		r.ok(deployment(w, bundle, i+1))
	}
	rerunRequest := r.rerun(strings.TrimSuffix(sleepingRoot, ":1"))
	rerunRequest.SameVersion = true
	if got := r.bundle(r.ok(rerunRequest).ExecutionID); got != "a" {
		t.Errorf("a rerun with the first version has version %s", got)
	}
	sleepingRoot = next(sleepingRoot, 1)
	if got, want := retainedVersions(), []int{1, 3, 4, 5, 6, 7, 8}; !slices.Equal(got, want) {
		t.Errorf("retained versions %v while a run uses version 1, want %v", got, want)
	}
	r.ok(reportValue("S1", sleepingRoot, "1"))
	rollback := deployment(w, "d", 8)
	rollback.From = 4
	r.ok(rollback)
	if got, want := retainedVersions(), []int{4, 5, 6, 7, 8, 9}; !slices.Equal(got, want) {
		t.Errorf("retained versions %v, want %v", got, want)
	}
	rerunRequest = r.rerun(strings.TrimSuffix(sleepingRoot, ":2"))
	rerunRequest.SameVersion = true
	r.refused(CodeNotFound, rerunRequest)
	removedVersion := deployment(w, "a", 9)
	removedVersion.From = 1
	r.refused(CodeNotFound, removedVersion)
}

// The bundles of an archived workspace would otherwise be kept forever.
func TestArchivedWorkspacesHaveNoDeployments(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.drain()
	if remaining := r.store.View().Deployment(w, "shop"); remaining != nil {
		t.Errorf("a deployment remains: %+v", remaining)
	}
}

// A project that was stored on the nodes is deployed, and the nodes are then restarted without
// their local copy.
func TestDeploymentTakesOverRunsFromNodes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	w := r.execution(root).Workspace
	r.ok(&UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}}})
	shop := deployment(w, "a", 0)
	shop.Replace = true
	r.ok(shop)
	tagged := call("S1", root, 1)
	tagged.Requires = state.Tags{"gpu": {"1"}}
	child := r.ok(tagged).ExecutionID
	r.ok(&Suspend{Session: "S1", Execution: root, Delay: 1000})
	sleepingRoot := next(root, 1)
	if r.bundle(child) != "" || r.bundle(sleepingRoot) != "" {
		t.Fatal("a run moved to the deployment while its nodes were still up")
	}
	r.ok(&LoseSession{Session: "S1"})
	delete(r.soft.Sessions, "S1")
	r.session("S2", 8)
	r.serveBundles("S2", w, "a")
	r.drain()
	r.now += 1000
	r.drain()
	if r.bundle(child) != "a" || r.bundle(sleepingRoot) != "a" || r.execution(sleepingRoot).Session != "S2" {
		t.Errorf("the call has version %q, the sleeping run %q on %q", r.bundle(child), r.bundle(sleepingRoot), r.execution(sleepingRoot).Session)
	}
}

func TestPlannedRunUsesVersionAtStart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	planned := submitRun(w, r.now)
	planned.At = r.now + 60_000
	id := r.ok(planned).ExecutionID
	r.ok(deployment(w, "b", 1))
	r.now += 60_000
	r.step()
	if got := r.bundle(id); got != "b" {
		t.Errorf("a run that starts after version b was deployed has version %s", got)
	}
}

func TestPlannedRunKeepsVersionIfItsWorkflowIsGone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	planned := submitRun(w, r.now)
	planned.At = r.now + 60_000
	id := r.ok(planned).ExecutionID
	renamed := deployment(w, "b", 1)
	renamed.Modules = []ModuleManifest{module("m", "renamed b")}
	r.ok(renamed)
	r.now += 60_000
	r.step()
	if got := r.bundle(id); got != "a" {
		t.Errorf("the run has version %s, which lacks its workflow", got)
	}
}

func TestRemoveDeployment(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	r.serveBundles("S1", w, "a")
	r.ok(deployment(w, "a", 0))
	running := r.ok(submitRun(w, r.now)).ExecutionID
	r.ok(deployment(w, "b", 1))
	remove := &RemoveDeployment{RequestID: ulidAt(r.now), Workspace: w, Name: "shop"}
	if reply := r.step(remove)[0]; reply.Err == nil || reply.Err.Message != "deployment shop is required by unfinished runs: "+strings.TrimSuffix(running, ":1:1") {
		t.Errorf("while an old version is running, the reply is %+v", reply)
	}
	r.ok(reportValue("S1", running, "1"))
	r.ok(remove)
	if v := r.store.View(); v.Deployment(w, "shop") != nil || len(r.registered(w)) > 0 {
		t.Errorf("deployment %+v and workflows %v remain", v.Deployment(w, "shop"), r.registered(w))
	}
	r.refused(CodeNotFound, &RemoveDeployment{Workspace: w, Name: "shop"})
	r.ok(deployment(w, "c", 0))
	r.ok(remove) // a duplicate request
	if r.registered(w)["m/flow"] != "c" {
		t.Error("a duplicate request removed a later deployment")
	}
}

func TestUnusedScriptsAreEvicted(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	deployNamed := func(name string, script bool) *Deploy {
		m := module(name, "flow 1")
		m.Workflows[0].Schedule = &state.Plan{Every: 1000}
		return &Deploy{Workspace: w, Name: name, BlobKey: "a", Size: 1, Imports: []string{name}, Modules: []ModuleManifest{m}, Script: script}
	}
	r.ok(deployNamed("project", false))
	for i := range maxDeployments - 1 {
		r.now++
		r.ok(deployNamed("s"+strconv.Itoa(i), i < 3))
	}
	inUse := submitRun(w, r.now)
	inUse.Module = "s0"
	r.ok(inUse)
	redeploy := deployNamed("s1", false) // now a project
	redeploy.Expects = 1
	r.ok(redeploy)
	v := r.store.View()
	if v.Schedule(w, "s0/flow") != nil || v.Schedule(w, "s1/flow") == nil {
		t.Errorf("the script has schedule %+v, the project has %+v", v.Schedule(w, "s0/flow"), v.Schedule(w, "s1/flow"))
	}
	r.ok(deployNamed("more", true))
	v = r.store.View()
	if v.Deployment(w, "s2") != nil || v.Deployment(w, "s0") == nil || v.Deployment(w, "s1") == nil || v.Deployment(w, "project") == nil {
		for dep := range v.Deployments(w) {
			if dep.Script || dep.Name == "s1" {
				t.Errorf("%s remains: %+v", dep.Name, dep)
			}
		}
	}
	inUse = submitRun(w, r.now)
	inUse.Module = "more"
	r.ok(inUse)
	r.refused(CodeBadRequest, deployNamed("another", true))
}

// A target that the deployed code lacks is not reported as waiting for a node to import it.
func TestUnservedDeployedTargetReason(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	r.openTagged("S1", "", "")
	code := state.CodeID("shop", "a", []string{"m"}, nil)
	unservedClass := state.Class{Workspace: w, Module: "m", Target: "folw", Type: state.TypeWorkflow, Code: code}
	for _, c := range []struct{ served, want string }{
		{"", "no node has imported version 1 of shop yet: 'coflux deployments' shows what is blocking it"},
		{code, "the workflow m/folw is not in version 1 of shop"},
	} {
		r.ok(&UpdateSession{Session: "S1", Targets: []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: c.served}}})
		if got := NoSessionReason(r.store.View(), unservedClass); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
