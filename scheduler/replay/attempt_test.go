package replay

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// These tests cover what the simulated programs lack: suspensions, clean-ups, checks and timer lengths.

var (
	charged = []calls.ChangedCall{earlierCall(2, "charge")}
	// Histories with one earlier call.
	unchangedHistory = calls.History{Strict: true, Change: calls.NoChange, Calls: []calls.RecordedCall{charged[0].RecordedCall}}
	retriedHistory   = calls.History{Strict: true, Change: calls.NoChange, ChangedCalls: charged}
	changedHistory   = calls.History{Strict: true, ChangedCalls: charged}
	waitingHistory   = calls.History{Strict: true, WaitingCalls: unchangedHistory.Calls}
	passedHistory    = calls.History{
		Strict: true, ChangedCalls: []calls.ChangedCall{{RecordedCall: charged[0].RecordedCall, Passed: true}},
	}
)

// makeNewCall makes a call that no attempt has made, and returns the decision on the leader's reply.
func makeNewCall(a *Attempt, r calls.SubmitStep, hints CallHints) Decision {
	c := &Call{SubmitStep: &r, CallHints: hints}
	if a.Call(c); c.Replay.OnlyRecorded {
		return a.CallReply(c, core.ReplyOf[calls.StepResponse]{Err: &core.Error{Code: calls.CodeNewCall}})
	}
	response := calls.StepResponse{ExecutionID: "R1:9:1", New: true}
	return a.CallReply(c, core.ReplyOf[calls.StepResponse]{Response: response})
}

func TestHolds(t *testing.T) {
	t.Parallel()
	inMap := CallHints{Ahead: []string{"charge"}}
	for _, tt := range []struct {
		name    string
		history calls.History
		target  string
		hints   CallHints
		want    Timer // TimerUnchanged if the call starts
	}{
		{"any new call", unchangedHistory, "ship", CallHints{}, TimerProgress},
		{"a blocking call", unchangedHistory, "ship", CallHints{Blocks: true}, TimerImmediate},
		{"a reusable call, even if not strict", calls.History{ChangedCalls: charged, Reusable: charged}, "charge", CallHints{}, TimerReuse},
		{"beside a map", unchangedHistory, "ship", inMap, TimerUnchanged},
		{"later items of another map", unchangedHistory, "ship", CallHints{ContinuesMap: true}, TimerUnchanged},
		{"later items of the same map", unchangedHistory, "charge", CallHints{ContinuesMap: true}, TimerProgress},
		{"a map that was left early", retriedHistory, "charge", inMap, TimerUnchanged},
		{"any new call before a failed one with an effect", retriedHistory, "ship", CallHints{}, TimerProgress},
		{"any new call after a change", changedHistory, "ship", CallHints{}, TimerProgress},
		{"a map that was left early before a change", changedHistory, "charge", inMap, TimerUnchanged},
		{"the target of a passed call", passedHistory, "charge", inMap, TimerProgress},
		{"the target of a call from just before a suspend()", waitingHistory, "charge", CallHints{}, TimerProgress},
		{"another target than that of such a call", waitingHistory, "ship", CallHints{}, TimerUnchanged},
		{"another target than that of a passed call", passedHistory, "ship", CallHints{}, TimerUnchanged},
	} {
		d := makeNewCall(New("R1", "flow", &tt.history), calls.SubmitStep{Target: tt.target}, tt.hints)
		if d.CallTimer != tt.want || d.Held != (tt.want != TimerUnchanged) {
			t.Errorf("%s: got %+v, want timer %d", tt.name, d, tt.want)
		}
	}
}

func TestBlockedShortensHold(t *testing.T) {
	t.Parallel()
	a := New("R1", "flow", &changedHistory)
	makeNewCall(a, calls.SubmitStep{Number: 1, Target: "charge"}, CallHints{})
	got := [...]Timer{a.Blocked([]int64{1, 2}).CallTimer, a.Blocked([]int64{1}).CallTimer,
		makeNewCall(a, calls.SubmitStep{Number: 3, Target: "ship"}, CallHints{}).CallTimer}
	if want := [...]Timer{TimerProgress, TimerBlocked, TimerProgress}; got != want {
		t.Errorf("timers = %v, want %v", got, want)
	}
}

func TestReplayedOperationReleasesCall(t *testing.T) {
	t.Parallel()
	recorded := calls.EventWait("paid")
	recorded.Expected = true
	a := New("R1", "flow", &calls.History{Strict: true, Journal: &calls.Journal{Operations: []calls.Operation{recorded}}})
	makeNewCall(a, calls.SubmitStep{Target: "ship"}, CallHints{})
	wait := &Operation{Request: &calls.AwaitEvent{EventCall: calls.EventCall{Key: "paid"}}}
	if d := a.Operation(wait); len(d.Send) != 2 || d.Send[0] != wait || d.CallTimer != TimerStopped {
		t.Errorf("got %+v, want to send the wait and then the call", d)
	}
}

// Without a change, the coroutine that it blocks may be about to make the recorded operation.
func TestUnorderedOperationIsHeldAfterChange(t *testing.T) {
	t.Parallel()
	recorded := calls.EventWait("paid")
	recorded.Expected = true
	for change, isHeld := range map[string]bool{calls.ChangeOfCode: true, calls.NoChange: false} {
		journal := &calls.Journal{Operations: []calls.Operation{recorded}}
		a := New("R1", "flow", &calls.History{Strict: true, Change: change, Journal: journal})
		o := &Operation{
			Request:        &calls.AwaitEvent{EventCall: calls.EventCall{Key: "refunded"}},
			OperationHints: OperationHints{Blocks: true, Concurrent: true, Unordered: true},
		}
		if d := a.Operation(o); (len(d.Send) == 0) != isHeld || (d.OperationTimer == TimerImmediate) != isHeld {
			t.Errorf("%s: got %+v, want held = %v", change, d, isHeld)
		}
	}
}

func TestBatchIsReusedOnlyForSameItems(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		target string
		items  int
		reused bool
	}{{"charge", 5, false}, {"renamed", 4, false}, {"renamed", 5, true}} {
		gone := tt.target != "charge"
		batch := []calls.ChangedCall{{RecordedCall: charged[0].RecordedCall, Items: 5, Gone: gone, Exclusive: gone}}
		a := New("R1", "flow", &calls.History{Strict: true, ChangedCalls: batch, Reusable: batch})
		makeNewCall(a, calls.SubmitStep{Target: tt.target, CallOptions: calls.CallOptions{Items: tt.items}}, CallHints{})
		if d := a.CallTimeout(); (len(d.Send) == 1) != tt.reused || (d.Stop == nil) != tt.reused {
			t.Errorf("%+v: got %+v", tt, d)
		}
	}
}

func TestContinueAsNewOwesEveryCall(t *testing.T) {
	t.Parallel()
	for _, h := range []calls.History{changedHistory, retriedHistory, passedHistory} {
		if c := New("R1", "flow", &h).ContinueAsNew(); c == nil || c.Kind != ReturnsEarly || c.Earlier.Step != 2 {
			t.Errorf("history %+v: got %+v, want a return before step 2", h, c)
		}
	}
	for _, h := range []calls.History{{ChangedCalls: charged}, {Strict: true}} {
		if c := New("R1", "flow", &h).ContinueAsNew(); c != nil {
			t.Errorf("history %+v stops at %+v", h, c)
		}
	}
}

func TestCallFromBeforeSuspensionWarnsOnce(t *testing.T) {
	t.Parallel()
	a := New("R1", "flow", &calls.History{WaitingCalls: unchangedHistory.Calls})
	for _, warns := range []bool{true, false} {
		if d := makeNewCall(a, calls.SubmitStep{Target: "charge"}, CallHints{}); d.Held || (d.Warning != nil) != warns {
			t.Errorf("got %+v, want a warning = %v", d, warns)
		}
	}
}

func TestCompareWithoutStrict(t *testing.T) {
	t.Parallel()
	for target, repeats := range map[string]bool{"charge": true, "ship": false} {
		a := New("R1", "flow", &calls.History{ChangedCalls: charged})
		if got := a.Compare([]*calls.SubmitStep{{Target: target}}); (got.Repeating != nil) != repeats || got.Step != 2 || a.IsComplete() {
			t.Errorf("%s: got %+v, want step 2 and a repetition = %v", target, got, repeats)
		}
	}
}

func TestCleanupIsComparedOnlyWithEarlierCleanup(t *testing.T) {
	t.Parallel()
	h := calls.History{Strict: true, Calls: []calls.RecordedCall{{Step: 2, Target: "charge"}, {Step: 3, Target: "refund", Cleanup: true}}}
	for target, held := range map[string]bool{"charge": false, "ship": false, "refund": true} {
		a := New("R1", "flow", &h)
		a.Interrupt()
		if d := makeNewCall(a, calls.SubmitStep{Target: target}, CallHints{}); d.Held != held || a.Return() != nil {
			t.Errorf("%s: got %+v, want held = %v", target, d, held)
		}
	}
}
