package deployments_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// openStandby opens a node with one target, and a worker without code. Placement uses neither.
func openStandby(r *rig.Rig, target state.DeclaredTarget) {
	for _, id := range []string{"node", "worker"} {
		r.OK(&sessions.OpenSession{Session: id, Project: "p", Workspace: "w", Node: id + "-1", NodeName: id, Boot: "1", Slots: 1, Schema: state.Supported.MaxSchema()})
	}
	r.OK(&sessions.UpdateSession{Session: "node", Targets: []state.DeclaredTarget{target}})
	r.OK(&sessions.UpdateSession{Session: "worker", Report: &state.CodeReport{Python: "3.12.1"}})
}

func TestWantedCode(t *testing.T) {
	for name, c := range map[string]struct {
		target state.DeclaredTarget
		want   bool
	}{
		"busy node":        {want: true},
		"open limit":       {state.DeclaredTarget{Limits: []state.DeclaredLimit{{Name: "db", Max: 1}}}, true},
		"full limit":       {state.DeclaredTarget{Limits: []state.DeclaredLimit{{Name: "db"}}}, false},
		"missing resource": {state.DeclaredTarget{Resources: state.Amounts{"gpu": state.AmountUnit}}, false},
	} {
		r := rig.New(t)
		w, code := r.Workspace(), rig.ShopCode("a")
		r.OK(rig.Deployment(w, "a", 0))
		c.target.Module, c.target.Name, c.target.Type, c.target.Code = "m", "flow", state.TypeWorkflow, code
		openStandby(r, c.target)
		isWanted := func() bool {
			v := r.Store.View()
			return deployments.WantedCode(v, v.Session("worker"), r.Now)[code]
		}
		if isWanted() {
			t.Errorf("%s: the code is wanted without work", name)
		}
		if r.OK(rig.SubmitRun(w, r.Now)); isWanted() != c.want {
			t.Errorf("%s: wanted is not %v", name, c.want)
		}
	}
}

func TestWorkflowWaitsForPermanentWorkerToInstall(t *testing.T) {
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	target := state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: rig.ShopCode("a")}
	openStandby(r, target)
	r.OK(&sessions.UpdateSession{Session: "node", Targets: []state.DeclaredTarget{target}, TimeLeft: rig.Hour})
	e := r.Execution(r.OK(rig.SubmitRun(w, r.Now)).ExecutionID)
	if v := r.Store.View(); query.NewDeadlines(v, r.Now).Obstacle(v.Session("node"), e) == "" {
		t.Error("a session with a time limit takes a workflow that cannot restart")
	}
}

func TestCeleryListsStandbyWorkers(t *testing.T) {
	r := rig.New(t)
	w := r.Workspace()
	deploy := rig.Deployment(w, "a", 0)
	deploy.Modules[0].Module = query.CeleryModule
	r.OK(deploy)
	openStandby(r, state.DeclaredTarget{Module: query.CeleryModule, Name: query.CeleryCancelled, Type: state.TypeWorkflow, Code: rig.ShopCode("a")})
	if report, err := (celery.Query{Subject: celery.Registered}).Report(r.Store.View(), w, r.Now); err != nil || len(report.Workers) != 2 {
		t.Errorf("%+v %v", report, err)
	}
}
