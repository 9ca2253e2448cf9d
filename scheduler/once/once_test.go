package once_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

func TestOnceKeyExpires(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(rig.Call("S1", root, 1)).ExecutionID
	key := r.OK(r.Claim(first)).Key
	if again := r.OK(r.Claim(first)).Key; key == "" || again != key {
		t.Fatalf("the claim has returned %q, and its duplicate %q", key, again)
	}
	r.Now += 2 * once.OnceKeyLifetime // a running call keeps its key
	r.OK(rig.ReportValue("S1", first, "1"))
	r.Now += once.OnceKeyLifetime - 1
	second := r.OK(rig.Call("S1", root, 2)).ExecutionID
	if got := r.OK(r.Claim(second)).Key; got != "" || r.Result(second) != "cached" {
		t.Fatalf("the second call has the key %q and the result %s", got, r.Result(second))
	}
	r.Now++
	third := r.OK(rig.Call("S1", root, 3)).ExecutionID
	if got := r.OK(r.Claim(third)).Key; got != key {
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
		r := rig.New(t)
		root := r.StartRoot()
		submit := rig.Call("S1", root, 1)
		submit.Once = c.noRestart
		first := r.OK(submit).ExecutionID
		r.OK(r.Claim(first))
		r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: first, Observed: &calls.Observed{KeyRead: c.keyRead}})
		r.OK(&executions.ReportResult{Session: "S1", Execution: first, Result: c.result})
		if got := r.Store.View().OnceKey(r.Execution(root).Workspace, "k").Status; got != c.want {
			t.Errorf("%s: the key is %s, want %s", name, got, c.want)
		}
		if second := r.Claim(r.OK(rig.Call("S1", root, 2)).ExecutionID); c.want == state.OnceUnknown {
			r.Refused(once.CodeOnceUnknown, second)
		} else if r.OK(second).Key == "" {
			t.Errorf("%s: the second call may not run", name)
		}
	}
}

// An attempt that has done nothing says nothing about the one before its suspension.
func TestFailureAfterSuspensionLeavesKeyUnknown(t *testing.T) {
	t.Parallel()
	for suspends, want := range map[bool]state.OnceStatus{false: state.OnceFailed, true: state.OnceUnknown} {
		r := rig.New(t)
		root := r.StartRoot()
		attempt := r.OK(rig.Call("S1", root, 1)).ExecutionID
		r.OK(r.Claim(attempt))
		if suspends {
			r.OK(&executions.Suspend{Session: "S1", Execution: attempt})
			attempt = strings.TrimSuffix(attempt, "1") + "2"
			r.OK(r.Claim(attempt))
		}
		r.OK(&executions.ReportResult{
			Session:   "S1",
			Execution: attempt,
			Result:    state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}},
			Raised:    state.ErrorWithoutEffect,
		})
		if got := r.Store.View().OnceKey(r.Execution(root).Workspace, "k").Status; got != want {
			t.Errorf("with a suspension: %t: the key is %s, want %s", suspends, got, want)
		}
	}
}
