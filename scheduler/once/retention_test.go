package once_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// newOnceRig returns a rig whose workspace has four keys, each named after its status.
func newOnceRig(t *testing.T) (r *rig.Rig, workspace, root string) {
	r = rig.New(t)
	root = r.StartRoot()
	useKey(r, root, 1, "succeeded", rig.ReportValue("", "", "1").Result)
	useKey(r, root, 2, "failed", state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}})
	useKey(r, root, 3, "unknown", state.Result{Type: state.ResultTimeout})
	useKey(r, root, 4, "running")
	return r, r.Execution(root).Workspace, root
}

func useKey(r *rig.Rig, root string, number int64, key string, results ...state.Result) {
	claim := r.Claim(r.OK(rig.Call("S1", root, number)).ExecutionID)
	claim.Key = key
	r.OK(claim)
	for _, result := range results {
		r.OK(&executions.ReportResult{Session: "S1", Execution: claim.Execution, Result: result})
	}
}

func expectKeys(r *rig.Rig, workspace, want string) {
	r.Helper()
	r.Step()
	var keys []string
	for k := range r.Store.View().OnceKeys(workspace, "", "") {
		keys = append(keys, k.Key)
	}
	if got := strings.Join(keys, " "); got != want {
		r.Fatalf("the keys are %q, want %q", got, want)
	}
}

func TestOnceLifetime(t *testing.T) {
	t.Parallel()
	set := func(workspace string, days int64) *settings.PutSetting {
		return &settings.PutSetting{Name: state.ScopedName(state.SettingOnceLifetime, workspace, ""), Value: days * core.DayMillis}
	}
	for _, days := range []int64{30, 1000} {
		r, w, _ := newOnceRig(t)
		start := r.Now
		r.Refused(core.CodeBadRequest, set(w, 0))
		r.OK(set(w, days))
		r.OK(set(r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "other"}).WorkspaceID, 1))
		r.Now = start + (days-1)*core.DayMillis
		expectKeys(r, w, "failed running succeeded unknown")
		if r.Now += core.DayMillis; days == 30 {
			expectKeys(r, w, "running unknown")
			r.Now = start + once.OnceKeyLifetime
		}
		expectKeys(r, w, "running")
	}
}

func TestForgetOnceKeysChecksEachKeyAgain(t *testing.T) {
	t.Parallel()
	r, w, root := newOnceRig(t)
	r.Now++
	forget := &once.ForgetOnceKeys{
		Workspace: w,
		Keys:      []string{"failed", "missing", "running", "succeeded", "unknown"},
		Before:    r.Now,
	}
	if n := r.OK(forget).Deletion.Count; n != 2 {
		t.Errorf("%d keys were forgotten, want 2", n)
	}
	expectKeys(r, w, "running unknown")
	useKey(r, root, 5, "succeeded", rig.ReportValue("", "", "1").Result)
	r.OK(forget) // a late duplicate
	expectKeys(r, w, "running succeeded unknown")
}

func TestArchivedWorkspaceReleasesItsKeys(t *testing.T) {
	t.Parallel()
	r, w, root := newOnceRig(t)
	for i := range int64(3 * once.OnceKeysPerDecision) {
		useKey(r, root, 5+i, fmt.Sprint(i), rig.ReportValue("", "", "1").Result)
	}
	r.OK(&workspaces.ArchiveWorkspace{Workspace: w})
	r.Drain()
	// No sweep is left, as in a workspace that an older version has archived.
	if at := scheduler.NextWakeup(r.Store.View(), false); at == 0 || at > r.Now {
		t.Fatalf("the leader wakes up at %d for %d keys", at, r.Store.View().OnceKeyCount())
	}
	for range 3 {
		r.Step()
	}
	expectKeys(r, w, "")
}

func TestOnceKeysCountTowardAQuota(t *testing.T) {
	t.Parallel()
	r, _, _ := newOnceRig(t)
	usage := quotas.Quotas(r.Store.View(), "", 0)
	if !slices.ContainsFunc(usage, func(q quotas.Quota) bool { return q.Kind == "once" && q.Used == 4 && q.Limit == 2_000_000 }) {
		t.Errorf("the quotas of the mesh are %+v", usage)
	}
}
