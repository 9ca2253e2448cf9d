package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// newOnceRig returns a rig whose workspace has four keys, each named after its status.
func newOnceRig(t *testing.T) (r *rig, workspace, root string) {
	r = newRig(t)
	root = r.startRoot()
	r.useKey(root, 1, "succeeded", reportValue("", "", "1").Result)
	r.useKey(root, 2, "failed", state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}})
	r.useKey(root, 3, "unknown", state.Result{Type: state.ResultTimeout})
	r.useKey(root, 4, "running")
	return r, r.execution(root).Workspace, root
}

func (r *rig) useKey(root string, number int64, key string, results ...state.Result) {
	claim := r.claim(r.ok(call("S1", root, number)).ExecutionID)
	claim.Key = key
	r.ok(claim)
	for _, result := range results {
		r.ok(&ReportResult{Session: "S1", Execution: claim.Execution, Result: result})
	}
}

func (r *rig) expectKeys(workspace, want string) {
	r.Helper()
	r.step()
	var keys []string
	for k := range r.store.View().OnceKeys(workspace, "", "") {
		keys = append(keys, k.Key)
	}
	if got := strings.Join(keys, " "); got != want {
		r.Fatalf("the keys are %q, want %q", got, want)
	}
}

func TestOnceLifetime(t *testing.T) {
	t.Parallel()
	set := func(workspace string, days int64) *PutSetting {
		return &PutSetting{Name: state.ScopedName(state.SettingOnceLifetime, workspace, ""), Value: days * dayMillis}
	}
	for _, days := range []int64{30, 1000} {
		r, w, _ := newOnceRig(t)
		start := r.now
		r.refused(CodeBadRequest, set(w, 0))
		r.ok(set(w, days))
		r.ok(set(r.ok(&CreateWorkspace{Project: "p", Name: "other"}).WorkspaceID, 1))
		r.now = start + (days-1)*dayMillis
		r.expectKeys(w, "failed running succeeded unknown")
		if r.now += dayMillis; days == 30 {
			r.expectKeys(w, "running unknown")
			r.now = start + OnceKeyLifetime
		}
		r.expectKeys(w, "running")
	}
	r, w, _ := newOnceRig(t)
	r.ok(&RecordMember{ID: "old", Name: "old", Schema: 5})
	r.refused(CodeUpgradeNeeded, set(w, 1000)) // as the leader, it would expire keys after 400 days
}

func TestForgetOnceKeysChecksEachKeyAgain(t *testing.T) {
	t.Parallel()
	r, w, root := newOnceRig(t)
	r.now++
	forget := &ForgetOnceKeys{Workspace: w, Keys: []string{"failed", "missing", "running", "succeeded", "unknown"}, Before: r.now}
	if n := r.ok(forget).Deletion.Count; n != 2 {
		t.Errorf("%d keys were forgotten, want 2", n)
	}
	r.expectKeys(w, "running unknown")
	r.useKey(root, 5, "succeeded", reportValue("", "", "1").Result)
	r.ok(forget) // a late duplicate
	r.expectKeys(w, "running succeeded unknown")
}

func TestArchivedWorkspaceReleasesItsKeys(t *testing.T) {
	t.Parallel()
	r, w, root := newOnceRig(t)
	for i := range int64(3 * onceKeysPerDecision) {
		r.useKey(root, 5+i, fmt.Sprint(i), reportValue("", "", "1").Result)
	}
	r.ok(&ArchiveWorkspace{Workspace: w})
	r.drain()
	// No sweep is left, as in a workspace that an older version has archived.
	if at := NextWakeup(r.store.View(), false); at == 0 || at > r.now {
		t.Fatalf("the leader wakes up at %d for %d keys", at, r.store.View().OnceKeyCount())
	}
	for range 3 {
		r.step()
	}
	r.expectKeys(w, "")
}

func TestOnceKeysCountTowardAQuota(t *testing.T) {
	t.Parallel()
	r, _, _ := newOnceRig(t)
	usage := Quotas(r.store.View(), "", 0)
	if !slices.ContainsFunc(usage, func(q Quota) bool { return q.Kind == "once" && q.Used == 4 && q.Limit == 2_000_000 }) {
		t.Errorf("the quotas of the mesh are %+v", usage)
	}
}
