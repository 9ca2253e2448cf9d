package deployments_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// settingsRig deploys versions of "shop" with settings.
type settingsRig struct {
	*rig.Rig
	w string
}

func newSettingsRig(t *testing.T) settingsRig {
	r := rig.New(t)
	return settingsRig{r, r.Workspace()}
}

func (r settingsRig) version(bundle string, s state.ProjectSettings) *deployments.Deploy {
	q := rig.Deployment(r.w, bundle, 0)
	if d := r.Store.View().Deployment(r.w, q.Name); d != nil {
		q.Expects = d.Current().Number
	}
	if !s.IsEmpty() {
		q.Settings = &s
	}
	return q
}

func (r settingsRig) rollback(to int) *deployments.Deploy {
	v := r.Store.View()
	old := v.OldVersion(v.Deployment(r.w, "shop"), to).Version
	q := r.version(old.BlobKey, old.Settings.OrEmpty())
	q.From = to
	return q
}

// deploy checks the changes that a request makes, and that it has predicted them.
func (r settingsRig) deploy(q *deployments.Deploy, want string) {
	r.Helper()
	before := r.Store.View()
	r.OK(q)
	after := r.Store.View()
	changes := deployments.SettingChanges(before, after, r.w)
	var got []string
	for _, c := range changes {
		got = append(got, c.Action+" "+c.Name)
	}
	if strings.Join(got, ", ") != want {
		r.Errorf("got the changes %q, want %q", got, want)
	}
	if predicted := q.SettingChanges(before); !reflect.DeepEqual(predicted, changes) {
		r.Errorf("predicted %v, got %v", predicted, changes)
	}
	r.wantEnv(fmt.Sprint(q.Variables(before)))
}

func (r settingsRig) wantEnv(want string) {
	r.Helper()
	v := r.Store.View()
	if vars, _ := v.Env(r.w, v.EnvRevision(r.w)); fmt.Sprint(vars) != want {
		r.Errorf("got the variables %v, want %s", vars, want)
	}
}

func (r settingsRig) wantLimit(name string, want int) {
	r.Helper()
	if got := query.NewDeclaredLimits(r.Store.View()).Bound(r.w, name).MaxConcurrency; got != want {
		r.Errorf("limit %s is %d, want %d", name, got, want)
	}
}

func declareEnv(pairs ...string) state.ProjectSettings {
	s := state.ProjectSettings{Env: map[string]string{}}
	for pair := range slices.Chunk(pairs, 2) {
		s.Env[pair[0]] = pair[1]
	}
	return s
}

func declareLimit(name string, limit int) state.ProjectSettings {
	return state.ProjectSettings{Limits: map[string]*state.ProjectLimit{name: {Max: limit}}}
}

func declareAlert(a state.ProjectAlert) state.ProjectSettings {
	return state.ProjectSettings{Alerts: map[string]*state.ProjectAlert{"ops": &a}}
}

func TestDeployAppliesSettings(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.OK(rig.SetEnv(r.w, "MANUAL", "m"))
	r.deploy(r.version("1", declareEnv("A", "1", "B", "1")), "added A, added B")
	revision := r.Store.View().EnvRevision(r.w)
	if got := r.Store.View().Deployment(r.w, "shop").EnvRevision; got != revision {
		t.Errorf("the workflows are registered for revision %d, want %d", got, revision)
	}
	r.deploy(r.version("2", declareEnv("A", "1", "B", "1")), "")
	if r.Store.View().EnvRevision(r.w) != revision {
		t.Error("unchanged variables have a new revision")
	}
	queued := r.OK(rig.SubmitRun(r.w, r.Now)).ExecutionID
	r.deploy(r.version("2", declareEnv("A", "2")), "changed A, removed B") // the same code
	r.wantEnv("map[A:2 MANUAL:m]")
	if got := r.Env(queued); got != "map[A:1 B:1 MANUAL:m]" {
		t.Errorf("a run that keeps its variables has %s", got)
	}

	r.deploy(r.version("3", declareLimit("customer:{id}", 2)), "removed A, added customer:{id}")
	r.wantLimit("customer:7", 2)
	r.OK(&settings.SetLimit{Workspace: r.w, Name: "customer:{id}", Most: 0})
	r.deploy(r.version("4", declareLimit("customer:{id}", 3)), "changed customer:{id}")
	r.wantLimit("customer:7", 0)
	r.OK(&settings.SetLimit{Workspace: r.w, Name: "customer:{id}", Clear: true})
	r.wantLimit("customer:7", 3)
	r.Refused(core.CodeSettingConflict, &settings.SetLimit{Workspace: r.w, Name: "customer:{id}", Clear: true})
	r.OK(&settings.SetLimit{Workspace: r.w, Name: "customer:{id}", Most: 1})
	r.deploy(r.version("5", state.ProjectSettings{}), "released customer:{id}")
	r.wantLimit("customer:7", 1)
}

func TestRemovingDeploymentRemovesSettings(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	s := declareAlert(state.ProjectAlert{ToSecret: "URL"})
	s.Env = map[string]string{"A": "1"}
	r.deploy(r.version("1", s), "added A, added ops")
	r.OK(&deployments.RemoveDeployment{Workspace: r.w, Name: "shop"})
	r.wantEnv("map[]")
	if r.Store.View().Alert(r.w, "ops") != nil {
		t.Error("the alert remains")
	}
}

func TestSettingConflicts(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.OK(rig.SetEnv(r.w, "A", "manual"))
	r.OK(&settings.SetLimit{Workspace: r.w, Name: "db", Most: 2})
	r.OK(&alerts.PutAlert{Workspace: r.w, Name: "ops", On: []string{alerts.AlertFailed}, To: []byte("x")})
	r.Refused(core.CodeSettingConflict, r.version("1", declareEnv("A", "other")))
	r.Refused(core.CodeSettingConflict, r.version("1", declareLimit("db", 3)))
	r.Refused(core.CodeSettingConflict, r.version("1", declareAlert(state.ProjectAlert{ToSecret: "URL"})))
	r.Refused(core.CodeBadRequest, r.version("1", declareEnv("PATH", "/")))

	r.deploy(r.version("1", declareEnv("A", "manual", "B", "1")), "adopted A, added B")
	r.OK(rig.SetEnv(r.w, "A", "manual"))
	r.Refused(core.CodeSettingConflict, rig.SetEnv(r.w, "A", "other"))
	r.Refused(core.CodeSettingConflict, &deployments.ChangeEnv{Workspace: r.w, Delete: []string{"A"}})

	other := r.version("1", declareEnv("A", "manual"))
	other.Name = "other"
	other.Expects = 0
	other.Modules = []core.ModuleManifest{rig.Module("n", "flow 1")}
	r.Refused(core.CodeSettingConflict, other)

	// A project that was renamed takes over the settings with the modules.
	other.Modules = []core.ModuleManifest{rig.Module("m", "flow 1")}
	other.Replace = true
	r.OK(other)
	r.OK(&deployments.RemoveDeployment{Workspace: r.w, Name: "shop"})
	r.wantEnv("map[A:manual]")
}

func TestRollbackRestoresSettings(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.OK(rig.SetEnv(r.w, "A", "manual"))
	r.OK(&settings.SetLimit{Workspace: r.w, Name: "db", Most: 2})
	r.deploy(r.version("1", declareEnv("OLD", "1")), "added OLD")
	s := declareLimit("db", 2)
	s.Env = map[string]string{"A": "manual"}
	r.deploy(r.version("2", s), "adopted A, removed OLD, adopted db")
	s = declareLimit("db", 9)
	s.Env = map[string]string{"A": "3"}
	r.deploy(r.version("3", s), "changed A, changed db")
	r.wantLimit("db", 9)

	queued := r.OK(rig.SubmitRun(r.w, r.Now)).ExecutionID
	r.deploy(r.rollback(1), "released A, added OLD, released db")
	r.Drain()
	r.wantLimit("db", 2)
	if got := r.Bundle(queued) + " " + r.Env(queued); got != "1 map[A:manual OLD:1]" {
		t.Errorf("the run that has moved has %s", got)
	}
	r.OK(rig.SetEnv(r.w, "A", "manual again"))
}

func TestRollbackPastRemovedAdoption(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.OK(rig.SetEnv(r.w, "A", "manual"))
	r.OK(rig.SetEnv(r.w, "B", "manual"))
	r.OK(r.version("1", declareEnv()))
	r.OK(r.version("2", declareEnv("A", "manual", "B", "manual")))
	r.OK(r.version("3", declareEnv()))
	r.OK(rig.SetEnv(r.w, "B", "newer"))
	r.OK(r.rollback(1))
	r.wantEnv("map[A:manual B:newer]")
}

func TestScriptDoesNotRemoveSettings(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.OK(r.version("1", declareEnv("A", "1")))
	script := r.version("2", declareEnv())
	script.Script = true
	r.Refused(core.CodeSettingConflict, script)
	r.wantEnv("map[A:1]")
}

func TestPreviewLacksRemovedVariable(t *testing.T) {
	t.Parallel()
	base := newSettingsRig(t)
	base.OK(rig.SetEnv(base.w, "MANUAL", "m"))
	base.OK(base.version("1", declareEnv("A", "1", "B", "1")))
	create := &workspaces.CreateWorkspace{Project: base.Store.View().Project(base.w), Name: "pr/1", Base: base.w}
	r := settingsRig{base.Rig, base.OK(create).WorkspaceID}
	r.deploy(r.version("2", declareEnv("A", "2")), "added A")
	r.wantEnv("map[A:2 MANUAL:m]")
	r.OK(rig.SetEnv(r.w, "C", "c"))
	r.wantEnv("map[A:2 C:c MANUAL:m]")
	r.OK(&deployments.RemoveDeployment{Workspace: r.w, Name: "shop"})
	r.wantEnv("map[A:1 B:1 C:c MANUAL:m]")
}

func TestDeclaredAlerts(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.Session("S1", 8)
	r.ServeBundles("S1", r.w, "1")
	fail := func() { r.OK(rig.Failure(r.OK(rig.SubmitRun(r.w, r.Now)).ExecutionID, "no")) }
	r.Refused(core.CodeBadRequest, r.version("1", declareAlert(state.ProjectAlert{Handler: "m/missing"})))
	r.Refused(
		core.CodeBadRequest,
		r.version("1", declareAlert(state.ProjectAlert{Workflow: "n/flow", ToSecret: "URL"})),
	)
	r.Refused(core.CodeBadRequest, r.version("1", declareAlert(state.ProjectAlert{})))

	r.deploy(r.version("1", declareAlert(state.ProjectAlert{ToSecret: "URL", On: []string{"missed"}})), "added ops")
	r.Drain()
	fail()
	r.Now++
	failed := state.ProjectAlert{ToSecret: "URL", On: []string{"failed"}}
	r.deploy(r.version("1", declareAlert(failed)), "changed ops")
	r.Drain()
	r.WantNotifications(r.Notifications(2 * alerts.AlertBatchWindow)) // that failure was before the change
	fail()
	r.WantNotifications(r.Notifications(2*alerts.AlertBatchWindow), "1 failed m/flow ValueError: no")

	r.Refused(core.CodeSettingConflict, &alerts.DeleteAlert{Workspace: r.w, Name: "ops"})
	r.Refused(core.CodeSettingConflict, &alerts.PutAlert{Workspace: r.w, Name: "ops", On: failed.On, To: []byte("x")})
	r.OK(&alerts.MuteAlert{Workspace: r.w, Name: "ops", For: 3_600_000})
	failed.Remind = 60_000
	r.deploy(r.version("1", declareAlert(failed)), "changed ops")
	r.Drain()
	fail()
	r.WantNotifications(r.Notifications(2 * alerts.AlertBatchWindow))
}

func TestDeclaredAlertsStartMutedInPreviews(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	r.w = r.OK(&workspaces.CreateWorkspace{Project: r.Store.View().Project(r.w), Name: "pr/7", Base: r.w}).WorkspaceID
	heartbeat := declareAlert(state.ProjectAlert{ToSecret: "URL", On: []string{"alive"}})
	r.deploy(r.version("1", heartbeat), "added ops")
	r.WantNotifications(r.Notifications(400 * core.DayMillis))
	r.OK(&alerts.MuteAlert{Workspace: r.w, Name: "ops"})
	heartbeat.Env = map[string]string{"A": "1"}
	r.deploy(r.version("2", heartbeat), "added A")
	r.WantNotifications(r.Notifications(alerts.AlertBatchWindow), "1 alive  the mesh is working")
}

func TestStoredSettingsDoNotShareFields(t *testing.T) {
	t.Parallel()
	r := newSettingsRig(t)
	declared := state.ProjectSettings{
		Alerts: map[string]*state.ProjectAlert{
			"a": {ToSecret: "A", Workflow: "m/flow", On: []string{"failed"}, Remind: 60_000},
			"b": {ToSecret: "B", On: []string{"missed"}},
		},
		Limits: map[string]*state.ProjectLimit{"a": {Max: 1, Rate: &state.Rate{Count: 1, Period: 1000}}, "b": {Max: 2}},
	}
	r.OK(r.version("1", declared))
	if !r.Store.View().Deployment(r.w, "shop").Settings().Equal(declared) {
		t.Error("the stored settings differ")
	}
}
