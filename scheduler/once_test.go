package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func (r *rig) claim(execution string) *ClaimOnce {
	return &ClaimOnce{Session: r.execution(execution).Session, Execution: execution, Key: "k", Arguments: "a"}
}

func TestOnceKeyExpires(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.ok(call("S1", root, 1)).ExecutionID
	key := r.ok(r.claim(first)).Key
	if again := r.ok(r.claim(first)).Key; key == "" || again != key {
		t.Fatalf("the claim has returned %q, and its duplicate %q", key, again)
	}
	r.now += 2 * OnceKeyLifetime // a running call keeps its key
	r.ok(reportValue("S1", first, "1"))
	r.now += OnceKeyLifetime - 1
	second := r.ok(call("S1", root, 2)).ExecutionID
	if got := r.ok(r.claim(second)).Key; got != "" || r.result(second) != "cached" {
		t.Fatalf("the second call has the key %q and the result %s", got, r.result(second))
	}
	r.now++
	third := r.ok(call("S1", root, 3)).ExecutionID
	if got := r.ok(r.claim(third)).Key; got != key {
		t.Errorf("after its lifetime, the claim has returned %q, want %q", got, key)
	}
}

func TestOnceStatus(t *testing.T) {
	t.Parallel()
	raised := state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}
	crashed := state.Result{Type: state.ResultError, Error: &state.Error{Type: "internal", Crashed: true}}
	doubted := state.Result{Type: state.ResultError, Error: raised.Error, Reason: state.ReasonEffectUnknown.Text()}
	for name, c := range map[string]struct {
		result             state.Result
		keyRead, noRestart bool
		want               state.OnceStatus
	}{
		"raised":                    {result: raised, want: state.OnceFailed},
		"crashed":                   {result: crashed, want: state.OnceUnknown},
		"timed out":                 {result: state.Result{Type: state.ResultTimeout}, want: state.OnceUnknown},
		"cancelled":                 {result: state.Result{Type: state.ResultCancelled}, want: state.OnceUnknown},
		"crashed with its key":      {result: crashed, keyRead: true, want: state.OnceFailed},
		"the same without restart":  {result: crashed, keyRead: true, noRestart: true, want: state.OnceUnknown},
		"EffectUnknown despite key": {result: doubted, keyRead: true, want: state.OnceUnknown},
	} {
		r := newRig(t)
		root := r.startRoot()
		submit := call("S1", root, 1)
		submit.Once = c.noRestart
		first := r.ok(submit).ExecutionID
		r.ok(r.claim(first))
		r.ok(&SaveCheckpoints{Session: "S1", Execution: first, Observed: &Observed{KeyRead: c.keyRead}})
		r.ok(&ReportResult{Session: "S1", Execution: first, Result: c.result})
		if got := r.store.View().OnceKey(r.execution(root).Workspace, "k").Status; got != c.want {
			t.Errorf("%s: the key is %s, want %s", name, got, c.want)
		}
		if second := r.claim(r.ok(call("S1", root, 2)).ExecutionID); c.want == state.OnceUnknown {
			r.refused(CodeOnceUnknown, second)
		} else if r.ok(second).Key == "" {
			t.Errorf("%s: the second call may not run", name)
		}
	}
}

// A scan would miss the references of such a value, so its report must be stored from the first day.
func TestHiddenReferenceRaisesSchema(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	for i, ids := range [][]string{{"Rother"}, {state.HiddenID, "Rother"}} {
		submit := call("S1", root, int64(i+1))
		submit.Arguments = []state.Value{{Data: []byte("null"), Holds: state.NewHolds(ids)}}
		id, _ := state.ParseStepID(r.ok(submit).StepID)
		if stored := r.store.View().Step(id).Arguments[0].Holds != nil; stored != (i == 1) {
			t.Errorf("the report %q is stored: %t", ids, stored)
		}
	}
}
