package replay

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler"
)

// These tests cover what the simulated programs lack: maps, suspensions, checks and timer lengths.

var (
	charged = []scheduler.ChangedCall{earlierCall(2, "charge")}
	// Histories with one earlier call.
	unchangedHistory = scheduler.History{Strict: true, Change: scheduler.NoChange, Calls: []scheduler.RecordedCall{charged[0].RecordedCall}}
	retriedHistory   = scheduler.History{Strict: true, Change: scheduler.NoChange, ChangedCalls: charged}
	changedHistory   = scheduler.History{Strict: true, ChangedCalls: charged}
)

// makeNewCall makes a call that no attempt has made, and returns the decision on the leader's reply.
func makeNewCall(a *Attempt, r scheduler.SubmitStep, hints CallHints) Decision {
	c := &Call{SubmitStep: &r, CallHints: hints}
	if a.Call(c); c.Replay.OnlyRecorded {
		return a.CallReply(c, scheduler.Reply{Err: &scheduler.Error{Code: scheduler.CodeNewCall}})
	}
	return a.CallReply(c, scheduler.Reply{Response: scheduler.Response{ExecutionID: "R1:9:1", New: true}})
}

func TestHolds(t *testing.T) {
	t.Parallel()
	inMap := CallHints{Ahead: []string{"charge"}}
	for _, tt := range []struct {
		name    string
		history scheduler.History
		target  string
		hints   CallHints
		want    Timer // TimerUnchanged if the call starts
	}{
		{"any new call", unchangedHistory, "ship", CallHints{}, TimerProgress},
		{"a blocking call", unchangedHistory, "ship", CallHints{Blocks: true}, TimerImmediate},
		{"a reusable call, even if not strict", scheduler.History{ChangedCalls: charged, Reusable: charged}, "charge", CallHints{}, TimerReuse},
		{"beside a map", unchangedHistory, "ship", inMap, TimerUnchanged},
		{"later items of another map", unchangedHistory, "ship", CallHints{ContinuesMap: true}, TimerUnchanged},
		{"later items of the same map", unchangedHistory, "charge", CallHints{ContinuesMap: true}, TimerProgress},
		{"a map that was left early", retriedHistory, "charge", inMap, TimerUnchanged},
		{"a map after a change", changedHistory, "charge", inMap, TimerProgress},
	} {
		d := makeNewCall(New("R1", "flow", &tt.history), scheduler.SubmitStep{Target: tt.target}, tt.hints)
		if d.CallTimer != tt.want || d.Held != (tt.want != TimerUnchanged) {
			t.Errorf("%s: got %+v, want timer %d", tt.name, d, tt.want)
		}
	}
}

func TestBlockedShortensHold(t *testing.T) {
	t.Parallel()
	a := New("R1", "flow", &changedHistory)
	makeNewCall(a, scheduler.SubmitStep{Number: 1, Target: "charge"}, CallHints{})
	got := [...]Timer{a.Blocked([]int64{1, 2}).CallTimer, a.Blocked([]int64{1}).CallTimer,
		makeNewCall(a, scheduler.SubmitStep{Number: 3, Target: "ship"}, CallHints{}).CallTimer}
	if want := [...]Timer{TimerProgress, TimerBlocked, TimerProgress}; got != want {
		t.Errorf("timers = %v, want %v", got, want)
	}
}

func TestReplayedOperationReleasesCall(t *testing.T) {
	t.Parallel()
	recorded := scheduler.EventWait("paid")
	recorded.Expected = true
	a := New("R1", "flow", &scheduler.History{Strict: true, Journal: &scheduler.Journal{Operations: []scheduler.Operation{recorded}}})
	makeNewCall(a, scheduler.SubmitStep{Target: "ship"}, CallHints{})
	wait := &Operation{Request: &scheduler.AwaitEvent{EventCall: scheduler.EventCall{Key: "paid"}}}
	if d := a.Operation(wait); len(d.Send) != 2 || d.Send[0] != wait || d.CallTimer != TimerStopped {
		t.Errorf("got %+v, want to send the wait and then the call", d)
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
		batch := []scheduler.ChangedCall{{RecordedCall: charged[0].RecordedCall, Items: 5, Gone: gone, Exclusive: gone}}
		a := New("R1", "flow", &scheduler.History{Strict: true, ChangedCalls: batch, Reusable: batch})
		makeNewCall(a, scheduler.SubmitStep{Target: tt.target, CallOptions: scheduler.CallOptions{Items: tt.items}}, CallHints{})
		if d := a.CallTimeout(); (len(d.Send) == 1) != tt.reused || (d.Stop == nil) != tt.reused {
			t.Errorf("%+v: got %+v", tt, d)
		}
	}
}

func TestContinueAsNewStopsOnlyAfterChange(t *testing.T) {
	t.Parallel()
	if c := New("R1", "flow", &changedHistory).ContinueAsNew(); c == nil || c.Kind != ContinuesEarly || c.Earlier.Step != 2 {
		t.Errorf("got %+v, want a conflict with step 2", c)
	}
	for _, h := range []scheduler.History{retriedHistory, {ChangedCalls: charged}, {Strict: true}} {
		if c := New("R1", "flow", &h).ContinueAsNew(); c != nil {
			t.Errorf("history %+v stops at %+v", h, c)
		}
	}
}

func TestCallFromBeforeSuspensionWarnsOnce(t *testing.T) {
	t.Parallel()
	a := New("R1", "flow", &scheduler.History{Strict: true, WaitingCalls: unchangedHistory.Calls})
	for _, warns := range []bool{true, false} {
		if d := makeNewCall(a, scheduler.SubmitStep{Target: "charge"}, CallHints{}); d.Held || (d.Warning != nil) != warns {
			t.Errorf("got %+v, want a warning = %v", d, warns)
		}
	}
}

func TestCompare(t *testing.T) {
	t.Parallel()
	for target, repeats := range map[string]bool{"charge": true, "ship": false} {
		a := New("R1", "flow", &changedHistory)
		if got := a.Compare([]*scheduler.SubmitStep{{Target: target}}); (got.Repeating != nil) != repeats || got.Step != 2 || a.IsComplete() {
			t.Errorf("%s: got %+v, want step 2 and a repetition = %v", target, got, repeats)
		}
	}
}
