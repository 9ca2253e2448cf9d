package deployments_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func TestRunsKeepTheirVariables(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S1", 8)
	before := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(rig.SetEnv(w, "DB", "a"))
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.OK(rig.SetEnv(w, "DB", "b"))

	retried := rig.Call("S1", root, 1)
	retried.Retries = &state.Retries{}
	child := r.OK(retried).ExecutionID
	r.OK(&executions.ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	nested := rig.Call("S1", root, 2)
	nested.Target, nested.Type = "flow", state.TypeWorkflow
	calledRoot := r.Execution(r.OK(nested).ExecutionID).Result.Link
	r.OK(&executions.Suspend{Session: "S1", Execution: root})
	rerun := r.Rerun(strings.TrimSuffix(child, ":1"))
	rerun.SameVersion = true
	for _, c := range []struct{ name, execution, want string }{
		{"a call of a run from before the first variable", r.OK(rig.Call("S1", before, 1)).ExecutionID, "map[]"},
		{"a call", child, "map[DB:a]"},
		{"a retry", rig.Next(child, 1), "map[DB:a]"},
		{"a called workflow", calledRoot, "map[DB:a]"},
		{"a resumed workflow", rig.Next(root, 1), "map[DB:a]"},
		{"a rerun with the same version", r.OK(rerun).ExecutionID, "map[DB:a]"},
		{"a rerun", r.OK(r.Rerun(rerun.Step)).ExecutionID, "map[DB:b]"},
		{"a new run", r.OK(rig.SubmitRun(w, r.Now)).ExecutionID, "map[DB:b]"},
	} {
		if got := r.Env(c.execution); got != c.want {
			t.Errorf("%s has %s, want %s", c.name, got, c.want)
		}
	}
}

// Random changes in a workspace and its base never change what an earlier revision reads as: it is
// either the same or expired, and it does not expire while a run needs it.
func TestEnvRevisionsAreExactOrExpired(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	base := r.Workspace()
	derived := r.OK(&workspaces.CreateWorkspace{Project: r.Store.View().Workspace(base).Project, Name: "derived", Base: base}).WorkspaceID
	random := rand.New(rand.NewPCG(1, 2))
	own := map[string]map[string]string{base: {}, derived: {}}
	history, runs := map[int64]string{}, map[string]string{}
	for i := range 6 * deployments.RetainedEnvVersions {
		w, name := []string{base, derived}[random.IntN(2)], string(rune('A'+random.IntN(3)))
		if _, isSet := own[w][name]; isSet && random.IntN(3) == 0 {
			r.OK(&deployments.ChangeEnv{Workspace: w, Delete: []string{name}})
			delete(own[w], name)
		} else {
			own[w][name] = strconv.Itoa(i)
			r.OK(rig.SetEnv(w, name, own[w][name]))
		}
		want := map[string]string{}
		for _, w := range []string{base, derived} {
			for name, value := range own[w] {
				want[name] = value
			}
		}
		history[r.Store.View().EnvRevision(derived)] = fmt.Sprint(want)
		if i%40 == 5 {
			runs[r.OK(rig.SubmitRun(derived, r.Now)).ExecutionID] = fmt.Sprint(want)
		}
	}
	expired := 0
	for revision, want := range history {
		if vars, ok := r.Store.View().Env(derived, revision); !ok {
			expired++
		} else if fmt.Sprint(vars) != want {
			t.Errorf("revision %d reads as %v, want %s", revision, vars, want)
		}
	}
	for execution, want := range runs {
		if got := r.Env(execution); got != want {
			t.Errorf("%s has %s, want %s", execution, got, want)
		}
	}
	if kept := len(slices.Collect(r.Store.View().EnvVersions(base))); expired == 0 || kept > deployments.RetainedEnvVersions+len(runs) {
		t.Errorf("%d revisions have expired, and %d versions remain", expired, kept)
	}
}

func TestInvalidEnvChangesAreRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.SetEnv(w, "A", ""))
	for _, name := range []string{"", "1A", "A-B", "A=B", "COFLUX_SETUP", "PYTHONPATH", "LD_PRELOAD", "PATH", "LC_ALL"} {
		r.Refused(core.CodeBadRequest, &deployments.ChangeEnv{Workspace: w, Set: []state.EnvVar{{Name: "B", Value: "1"}, {Name: name, Value: "x"}}})
	}
	r.Refused(core.CodeBadRequest, rig.SetEnv(w, "B", "a\x00b"))
	r.Refused(core.CodeTooLarge, rig.SetEnv(w, "B", strings.Repeat("x", deployments.MaxEnvBytes)))
	r.Refused(core.CodeNotFound, &deployments.ChangeEnv{Workspace: w, Delete: []string{"A", "B"}})
	r.OK(rig.SetEnv(w, "A", "")) // no change
	if v := r.Store.View().LatestEnv(w); v.Revision != 1 || len(v.Vars) != 1 {
		t.Errorf("the variables are %+v", v)
	}
}

func TestRedefinitionNeedsCurrentCodeAndVariables(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	r.OK(rig.Deployment(w, "b", 1))
	r.OK(rig.SetEnv(w, "A", "1"))
	r.OK(rig.SetEnv(w, "A", "2"))
	for _, c := range []struct {
		bundle   string
		revision int64
		want     string
	}{{"a", 2, "b"}, {"b", 1, "b"}, {"b", 2, "new"}} {
		r.OK(&deployments.RedefineCode{Workspace: w, Code: state.CodeID("shop", c.bundle, []string{"m"}, nil), EnvRevision: c.revision, Modules: []core.ModuleManifest{rig.Module("m", "flow new")}})
		if got := registered(r, w)["m/flow"]; got != c.want {
			t.Errorf("after a redefinition of %s at revision %d, the workflow is %s", c.bundle, c.revision, got)
		}
	}
}

func TestRedefinitionServesNewModules(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.OK(rig.Deployment(w, "a", 0))
	other := rig.Deployment(w, "b", 0)
	other.Name, other.Modules = "other", []core.ModuleManifest{rig.Module("taken", "flow b")}
	r.OK(other)
	code := state.CodeID("shop", "a", []string{"m"}, nil)
	r.Refused(core.CodeModuleServed, &deployments.RedefineCode{Workspace: w, Code: code, Modules: []core.ModuleManifest{rig.Module("taken", "flow a")}})
	r.OK(&deployments.RedefineCode{Workspace: w, Code: code, Modules: []core.ModuleManifest{{Module: "m"}, rig.Module("added", "flow a")}})
	if got := fmt.Sprint(registered(r, w)); got != "map[added/flow:a taken/flow:b]" || r.Store.View().CodeForModule(w, "added") != code {
		t.Errorf("the registered workflows are %s", got)
	}
}
