package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func setEnv(workspace, name, value string) *ChangeEnv {
	return &ChangeEnv{Workspace: workspace, Set: []state.EnvVar{{Name: name, Value: value}}}
}

// env returns the variables of an execution.
func (r *rig) env(execution string) string {
	r.Helper()
	e := r.execution(execution)
	vars, ok := r.store.View().Env(e.Workspace, e.EnvRevision)
	if !ok {
		return "expired"
	}
	return fmt.Sprint(vars)
}

func TestRunsKeepTheirVariables(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.session("S1", 8)
	before := r.ok(submitRun(w, r.now)).ExecutionID
	r.ok(setEnv(w, "DB", "a"))
	root := r.ok(submitRun(w, r.now)).ExecutionID
	r.ok(setEnv(w, "DB", "b"))

	retried := call("S1", root, 1)
	retried.Retries = &state.Retries{}
	child := r.ok(retried).ExecutionID
	r.ok(&ReportResult{Session: "S1", Execution: child, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	nested := call("S1", root, 2)
	nested.Target, nested.Type = "flow", state.TypeWorkflow
	calledRoot := r.execution(r.ok(nested).ExecutionID).Result.Link
	r.ok(&Suspend{Session: "S1", Execution: root})
	rerun := r.rerun(strings.TrimSuffix(child, ":1"))
	rerun.SameVersion = true
	for _, c := range []struct{ name, execution, want string }{
		{"a call of a run from before the first variable", r.ok(call("S1", before, 1)).ExecutionID, "map[]"},
		{"a call", child, "map[DB:a]"},
		{"a retry", next(child, 1), "map[DB:a]"},
		{"a called workflow", calledRoot, "map[DB:a]"},
		{"a resumed workflow", next(root, 1), "map[DB:a]"},
		{"a rerun with the same version", r.ok(rerun).ExecutionID, "map[DB:a]"},
		{"a rerun", r.ok(r.rerun(rerun.Step)).ExecutionID, "map[DB:b]"},
		{"a new run", r.ok(submitRun(w, r.now)).ExecutionID, "map[DB:b]"},
	} {
		if got := r.env(c.execution); got != c.want {
			t.Errorf("%s has %s, want %s", c.name, got, c.want)
		}
	}
}

// Random changes in a workspace and its base never change what an earlier revision reads as: it is
// either the same or expired, and it does not expire while a run needs it.
func TestEnvRevisionsAreExactOrExpired(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	base := r.workspace()
	derived := r.ok(&CreateWorkspace{Project: r.store.View().Workspace(base).Project, Name: "derived", Base: base}).WorkspaceID
	random := rand.New(rand.NewPCG(1, 2))
	own := map[string]map[string]string{base: {}, derived: {}}
	history, runs := map[int64]string{}, map[string]string{}
	for i := range 6 * retainedEnvVersions {
		w, name := []string{base, derived}[random.IntN(2)], string(rune('A'+random.IntN(3)))
		if _, isSet := own[w][name]; isSet && random.IntN(3) == 0 {
			r.ok(&ChangeEnv{Workspace: w, Delete: []string{name}})
			delete(own[w], name)
		} else {
			own[w][name] = strconv.Itoa(i)
			r.ok(setEnv(w, name, own[w][name]))
		}
		want := map[string]string{}
		for _, w := range []string{base, derived} {
			for name, value := range own[w] {
				want[name] = value
			}
		}
		history[r.store.View().EnvRevision(derived)] = fmt.Sprint(want)
		if i%40 == 5 {
			runs[r.ok(submitRun(derived, r.now)).ExecutionID] = fmt.Sprint(want)
		}
	}
	expired := 0
	for revision, want := range history {
		if vars, ok := r.store.View().Env(derived, revision); !ok {
			expired++
		} else if fmt.Sprint(vars) != want {
			t.Errorf("revision %d reads as %v, want %s", revision, vars, want)
		}
	}
	for execution, want := range runs {
		if got := r.env(execution); got != want {
			t.Errorf("%s has %s, want %s", execution, got, want)
		}
	}
	if kept := len(slices.Collect(r.store.View().EnvVersions(base))); expired == 0 || kept > retainedEnvVersions+len(runs) {
		t.Errorf("%d revisions have expired, and %d versions remain", expired, kept)
	}
}

func TestInvalidEnvChangesAreRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(setEnv(w, "A", ""))
	for _, name := range []string{"", "1A", "A-B", "A=B", "COFLUX_SETUP", "PYTHONPATH", "LD_PRELOAD", "PATH", "LC_ALL"} {
		r.refused(CodeBadRequest, &ChangeEnv{Workspace: w, Set: []state.EnvVar{{Name: "B", Value: "1"}, {Name: name, Value: "x"}}})
	}
	r.refused(CodeBadRequest, setEnv(w, "B", "a\x00b"))
	r.refused(CodeTooLarge, setEnv(w, "B", strings.Repeat("x", maxEnvBytes)))
	r.refused(CodeNotFound, &ChangeEnv{Workspace: w, Delete: []string{"A", "B"}})
	r.ok(setEnv(w, "A", "")) // no change
	if v := r.store.View().LatestEnv(w); v.Revision != 1 || len(v.Vars) != 1 {
		t.Errorf("the variables are %+v", v)
	}
}

func TestRedefinitionNeedsCurrentCodeAndVariables(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	r.ok(deployment(w, "b", 1))
	r.ok(setEnv(w, "A", "1"))
	r.ok(setEnv(w, "A", "2"))
	for _, c := range []struct {
		bundle   string
		revision int64
		want     string
	}{{"a", 2, "b"}, {"b", 1, "b"}, {"b", 2, "new"}} {
		r.ok(&RedefineCode{Workspace: w, Code: state.CodeID("shop", c.bundle, []string{"m"}, nil), EnvRevision: c.revision, Modules: []ModuleManifest{module("m", "flow new")}})
		if got := r.registered(w)["m/flow"]; got != c.want {
			t.Errorf("after a redefinition of %s at revision %d, the workflow is %s", c.bundle, c.revision, got)
		}
	}
}

func TestRedefinitionServesNewModules(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	r.ok(deployment(w, "a", 0))
	other := deployment(w, "b", 0)
	other.Name, other.Modules = "other", []ModuleManifest{module("taken", "flow b")}
	r.ok(other)
	code := state.CodeID("shop", "a", []string{"m"}, nil)
	r.refused(CodeModuleServed, &RedefineCode{Workspace: w, Code: code, Modules: []ModuleManifest{module("taken", "flow a")}})
	r.ok(&RedefineCode{Workspace: w, Code: code, Modules: []ModuleManifest{{Module: "m"}, module("added", "flow a")}})
	if got := fmt.Sprint(r.registered(w)); got != "map[added/flow:a taken/flow:b]" || r.store.View().CodeForModule(w, "added") != code {
		t.Errorf("the registered workflows are %s", got)
	}
}
