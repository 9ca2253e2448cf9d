package once_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

const hour, window = core.DayMillis / 24, 23 * hour

func (r *keyRig) key() *state.OnceKey { return r.Store.View().OnceKey(r.workspace, "k") }

func (r *keyRig) claimWithin(execution string, window int64) *once.ClaimOnce {
	claim := r.Claim(execution)
	claim.Window = window
	return claim
}

func (r *keyRig) readKey(execution string) {
	r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: execution, Observed: &calls.Observed{KeyRead: true}})
}

// try claims the key for an execution that must be allowed to run.
func (r *keyRig) try(execution string, window int64) string {
	r.Helper()
	if resp := r.OK(r.claimWithin(execution, window)); resp.Key == "" {
		r.Fatalf("%s may not run: %+v", execution, resp.Once)
	}
	return execution
}

// loseResponse makes a call that sends its idempotency key, and then raises an exception.
func (r *keyRig) loseResponse(window int64) string {
	r.Helper()
	execution := r.try(r.call("1"), window)
	r.readKey(execution)
	r.FailAll(execution)
	return execution
}

// expectStop checks that the window keeps an execution from running, and that the key is unknown.
func (r *keyRig) expectStop(execution string, window int64) {
	r.Helper()
	for range 2 { // the second is a duplicate
		reply := r.Step(r.claimWithin(execution, window))[0].As[once.ClaimResponse]()
		err := reply.Err
		if err == nil && reply.Response.Key == "" && reply.Response.Once != nil {
			err = reply.Response.Once.Refusal
		}
		if err == nil || err.Code != once.CodeOnceUnknown {
			r.Fatalf("%s was not stopped: %+v", execution, reply)
		}
		for _, want := range []string{"once_window= has ended", "coflux failures resolve " + r.key().Owner().StepID().String()} {
			if !strings.Contains(err.Message, want) {
				r.Errorf("the error lacks %q: %s", want, err.Message)
			}
		}
	}
	r.expect(state.OnceUnknown, r.key().Generation())
}

func (r *keyRig) wait(duration int64) {
	r.Now += duration
	r.Drain()
}

func (r *keyRig) wasWarnedOfLateRepeat() bool {
	return strings.Contains(strings.Join(r.Execution(r.root).Warnings, " "), "more than a day")
}

// dropTries makes the key one that a version before 0.6.0 has stored.
func (r *keyRig) dropTries() {
	k := *r.key()
	k.FirstTryAt, k.SentEarlier = 0, false
	r.Write(&k)
}

func TestWindowCountsFromFirstTry(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.loseResponse(window)
	end := r.Now + window
	r.wait(window - 2)
	last := r.loseResponse(window)
	r.expect(state.OnceFailed, 1)
	if at := scheduler.NextWakeup(r.Store.View(), false); at > end || r.key().WindowEnd() != end {
		t.Errorf("the leader wakes up at %d, and the window ends at %d, want %d", at, r.key().WindowEnd(), end)
	}
	r.wait(1)
	r.expect(state.OnceUnknown, 1) // without a call
	r.expectStop(r.call("1"), window)

	r.OK(r.Repair(last, "7"))
	r.expect(state.OnceSucceeded, 1)
}

func TestWindowAppliesOnlyToKeysInDoubt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		tries func(r *keyRig)
		want  state.OnceStatus
	}{
		"raised without reading the key": {func(r *keyRig) {
			r.FailAll(r.try(r.call("1"), window))
			r.FailAll(r.try(r.call("1"), window))
		}, state.OnceFailed},
		"only an earlier call has read it": {func(r *keyRig) {
			r.loseResponse(window)
			r.FailAll(r.try(r.call("1"), window))
		}, state.OnceUnknown},
		"refused": {func(r *keyRig) {
			e := r.try(r.call("1"), window)
			r.readKey(e)
			r.refuse(e)
		}, state.OnceRefused},
		"succeeded at last": {func(r *keyRig) {
			r.loseResponse(window)
			r.OK(rig.ReportValue("S1", r.try(r.call("1"), window), "1"))
		}, state.OnceSucceeded},
		"cancelled": {func(r *keyRig) {
			e := r.try(r.call("1"), window)
			r.readKey(e)
			r.OK(&executions.ReportResult{Session: "S1", Execution: e, Result: state.Result{Type: state.ResultCancelled}})
		}, state.OnceUnknown},
		"still running": {func(r *keyRig) {
			r.loseResponse(window)
			r.try(r.call("1"), window)
		}, state.OnceRunning},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyRig(t)
			c.tries(r)
			r.wait(2 * window)
			r.expect(c.want, r.key().Generation())
			if c.want == state.OnceFailed || c.want == state.OnceRefused {
				r.try(r.call("1"), window)
			}
		})
	}
}

func TestTryMayOutlastWindow(t *testing.T) {
	t.Parallel()
	for _, succeeds := range []bool{true, false} {
		r := newKeyRig(t)
		r.loseResponse(window)
		e := r.try(r.call("1"), window)
		r.wait(2 * window)
		r.try(e, window) // a duplicate
		if succeeds {
			r.OK(rig.ReportValue("S1", e, "1"))
			r.expect(state.OnceSucceeded, 1)
		} else {
			r.FailAll(e)
			r.Drain()
			r.expect(state.OnceUnknown, 1)
		}
	}
}

func TestRetryIsDueWhenWindowEnds(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	call := rig.Call("S1", r.root, 1)
	call.Retries = &state.Retries{BackoffMin: 10 * window, BackoffMax: 10 * window}
	first := r.try(r.OK(call).ExecutionID, window)
	r.readKey(first)
	r.FailAll(first)
	r.wait(window)
	r.expectStop(rig.Next(first, 1), window)
}

func TestNextAttemptAfterWindow(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(execution string) core.Request{
		"crashed":   func(e string) core.Request { return rig.ProcessDied("S1", e) },
		"suspended": func(e string) core.Request { return &executions.Suspend{Session: "S1", Execution: e} },
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyRig(t)
			first := r.try(r.call("1"), window)
			r.readKey(first)
			r.Accepted(end(first))
			r.Now += window // as if the mesh had been down
			r.expectStop(rig.Next(first, 1), window)
		})
	}
}

func TestEachGenerationHasItsOwnWindow(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.loseResponse(window)
	r.wait(window)
	r.undo()
	r.wait(window)
	r.loseResponse(window)
	r.wait(window - 1)
	r.expect(state.OnceFailed, 2)
	r.wait(1)
	r.expect(state.OnceUnknown, 2)
}

func TestChangedWindow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second, last int64
		stops               bool
	}{
		"added":     {0, 0, window, true},
		"shortened": {2 * window, 2 * window, window, true},
		"extended":  {window, 2 * window, 2 * window, false},
		"removed":   {window, 0, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyRig(t)
			r.loseResponse(c.first)
			r.wait(hour)
			r.loseResponse(c.second)
			r.wait(window - hour)
			if c.stops {
				r.expectStop(r.call("1"), c.last)
			} else {
				r.try(r.call("1"), c.last)
			}
		})
	}
}

// The first attempt has sent the idempotency key of its call, which the once= key then takes.
func TestWindowCoversTriesBeforeOnce(t *testing.T) {
	t.Parallel()
	for _, age := range []int64{window - 1, window} {
		r := newKeyRig(t)
		first := r.call("1")
		r.readKey(first)
		step := *r.Store.View().Step(r.Execution(first).ID().StepID())
		step.Key = "sent"
		r.Write(&step)
		r.OK(rig.ProcessDied("S1", first))
		r.wait(age)
		if age < window {
			r.try(rig.Next(first, 1), window)
		} else {
			r.expectStop(rig.Next(first, 1), window)
		}
	}
}

func TestWindowOfKeyFromOlderVersion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		tries int
		age   int64
		stops bool
	}{
		"one recent try":     {1, hour, false},
		"one old try":        {1, window, true},
		"several of any age": {2, hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeyRig(t)
			for range c.tries {
				r.loseResponse(0)
			}
			r.dropTries()
			r.wait(c.age)
			if c.stops {
				r.expectStop(r.call("1"), window)
			} else {
				r.try(r.call("1"), window)
			}
		})
	}
}

func TestWorkflowHasNoWindow(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.try(r.root, 0)
	r.readKey(r.root)
	r.wait(2 * core.DayMillis)
	r.root = r.try(r.RerunAfterFailure(r.root), 0)
	if r.wasWarnedOfLateRepeat() {
		t.Error("the workflow has got the warning")
	}
}

func TestWindowEndsHold(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.loseResponse(window)
	loseEntries(r.Rig)
	held := r.call("1")
	if !isHeld(r.Rig, held) {
		t.Fatal("the call is not held")
	}
	r.wait(window)
	r.expectStop(rig.Next(held, 1), window)
}

func TestKeyIsKeptUntilWindowEnds(t *testing.T) {
	t.Parallel()
	r := newKeyRig(t)
	r.OK(&settings.PutSetting{Name: state.ScopedName(state.SettingOnceLifetime, r.workspace, ""), Value: core.DayMillis})
	r.loseResponse(7 * core.DayMillis)
	r.wait(3 * core.DayMillis)
	r.OK(&once.ForgetOnceKeys{Workspace: r.workspace, Keys: []string{"k"}, Before: r.Now})
	r.wait(4 * core.DayMillis)
	r.expectStop(r.call("1"), 7*core.DayMillis)
}
