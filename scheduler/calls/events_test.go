package calls_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/coflux-mesh/coflux/scheduler/why"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

func awaitEventRequest(execution, key string, number int64) *calls.AwaitEvent {
	return &calls.AwaitEvent{EventCall: calls.EventCall{Session: "S1", Execution: execution, Number: number, Key: key, Call: strconv.FormatInt(number, 10)}}
}

func eventWaitInput(r *rig.Rig, id string) *state.Input {
	parsed, _ := state.ParseInputID(id)
	return r.Store.View().Input(parsed)
}

func TestInvalidEventsAreRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	for _, key := range []string{"", "a\x00b", "a\nb", "\xff", strings.Repeat("k", core.MaxEventKey+1)} {
		r.Refused(core.CodeBadRequest, r.SendEventRequest(key, "1"))
		r.Refused(core.CodeBadRequest, awaitEventRequest(root, key, 1))
	}
	send := r.SendEventRequest("k", "1")
	send.IdempotencyKey = "a\x00"
	r.Refused(core.CodeBadRequest, send)
	r.Refused(core.CodeTooLarge, r.SendEventRequest("k", strings.Repeat("1", core.MaxEventBytes)))
	wait := awaitEventRequest(root, "k", 1)
	wait.Timeout = new(int64(-1))
	r.Refused(core.CodeBadRequest, wait)
}

func TestEventWaitIsNotUserInput(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	id := r.OK(awaitEventRequest(root, "k", 1)).InputID
	r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{id}})
	r.Refused(core.CodeNotFound, &calls.RespondInput{RequestID: rig.ULIDAt(r.Now), Input: id, Value: state.Value{Data: []byte("1")}})
	r.Refused(core.CodeNotFound, &calls.DismissInput{RequestID: rig.ULIDAt(r.Now), Input: id})
	causes := why.NewExplainer(r.Store.View()).Causes(r.Execution(root).ID(), r.Now)
	if len(causes) != 1 || causes[0].Kind != why.CauseEvent || !strings.Contains(causes[0].Reason, `"k"`) {
		t.Errorf("causes = %+v, want a wait for event k", causes)
	}
}

// A step's waits are withdrawn in the same log entry as its result, and that entry must not exceed
// the size limit.
func TestStepWithMaxEventWaitsCanFinish(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, key := r.StartRoot(), strings.Repeat("k", core.MaxEventKey)
	for number := range int64(calls.MaxEventWaits) {
		wait := awaitEventRequest(root, key, number+1)
		wait.Timeout = new(int64(core.MaxBackoff))
		r.OK(wait)
	}
	r.Refused(core.CodeTooLarge, awaitEventRequest(root, key, calls.MaxEventWaits+1))
	r.OK(rig.ReportValue("S1", root, "1"))
	if run := r.OK(r.SendEventRequest(key, "1")).RunID; run != "" {
		t.Errorf("finished run %s received an event", run)
	}
}

func TestDeleteEvent(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.OK(r.SendEventRequest("k", "1")).Event
	r.OK(r.SendEventRequest("k", "2"))
	remove := &calls.DeleteEvent{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Event: first}
	r.OK(remove)
	r.OK(remove)
	r.Refused(core.CodeNotFound, &calls.DeleteEvent{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Event: first})
	if got := eventWaitInput(r, r.OK(awaitEventRequest(root, "k", 1)).InputID).Response.Value.Data; string(got) != "2" {
		t.Errorf("the wait received %s, want 2", got)
	}
	if counters := r.Store.View().EventCounters(r.Workspace()); counters.Pending != 0 || counters.Bytes != 0 {
		t.Errorf("counters = %+v after the queue was drained, want nothing pending", counters)
	}
}

func TestDeleteEventsByKey(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	for range calls.MaxEventDeletions + 1 {
		r.OK(r.SendEventRequest("paid:7", "0"))
	}
	r.OK(r.SendEventRequest("paid:70", "1"))
	r.OK(r.SendEventRequest("paid", "2"))
	check := func(request *calls.DeleteEvents, want core.EventDeletion, pending int) {
		t.Helper()
		got := *r.OK(request).Deletion
		if left := r.Store.View().EventCounters(r.Workspace()).Pending; got != want || left != pending {
			t.Errorf("got %+v with %d events left, want %+v with %d", got, left, want, pending)
		}
	}
	byKey := &calls.DeleteEvents{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Key: "paid:7"}
	check(byKey, core.EventDeletion{Count: calls.MaxEventDeletions, Done: false}, 3)
	r.OK(r.SendEventRequest("paid:7", "3")) // newer than the request
	check(byKey, core.EventDeletion{Count: calls.MaxEventDeletions + 1, Done: true}, 3)
	check(byKey, core.EventDeletion{Count: calls.MaxEventDeletions + 1, Done: true}, 3)
	check(&calls.DeleteEvents{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Key: "paid:", Prefix: true}, core.EventDeletion{Count: 2, Done: true}, 1)
	r.Refused(core.CodeBadRequest, &calls.DeleteEvents{RequestID: rig.ULIDAt(r.Now), Workspace: r.Workspace(), Prefix: true})
}

func TestEventsKeepTheirBlobs(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	isReferenced := func() bool {
		return slices.ContainsFunc(slices.Collect(r.Store.View().Rows()), func(row state.Row) bool {
			return slices.Contains(slices.Collect(state.BlobKeys(row)), "large")
		})
	}
	send := r.SendEventRequest("k", "")
	send.Value = state.Value{BlobKey: "large", Size: 1 << 20}
	if r.OK(send); !isReferenced() {
		t.Error("no row refers to the blob of a pending event")
	}
	if r.OK(awaitEventRequest(root, "k", 1)); !isReferenced() {
		t.Error("no row refers to the blob of a received event")
	}
}

func TestArchivingAWorkspaceRemovesItsEvents(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	send := r.SendEventRequest("k", "1")
	r.OK(send)
	r.OK(&workspaces.ArchiveWorkspace{RequestID: rig.ULIDAt(r.Now), Workspace: send.Workspace})
	if r.Drain(); calls.NextEventTimer(r.Store.View()) != 0 {
		t.Error("the event still exists")
	}
	send.RequestID = rig.ULIDAt(r.Now)
	r.Refused(core.CodeNotFound, send)
}

// A workflow that only receives events survives any number of lost attempts between events.
func TestReceivingAnEventIsProgress(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	submit := rig.SubmitRun(r.Workspace(), r.Now)
	submit.Durable = true
	r.Session("S1", 8)
	step := r.OK(submit).StepID
	for attempt := int64(1); attempt <= 2*core.MaxLosses; attempt++ {
		id := step + ":" + strconv.FormatInt(attempt, 10)
		r.OK(awaitEventRequest(id, "k", attempt))
		r.OK(r.SendEventRequest("k", "1"))
		r.OK(&executions.ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultAbandoned}})
		r.OK(&sessions.EndLease{Session: "S1", Execution: id})
	}
}

func TestRewindPreservesEventTimeouts(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Now += 3_600_000
	wait := awaitEventRequest(root, "awaited", 1)
	wait.Timeout = new(int64(5000))
	r.OK(wait)
	r.OK(r.SendEventRequest("pending", "1"))
	scratch := r.Store.Scratch()
	if complete, err := scheduler.Rewind(scratch, r.Now, rig.Start+1, r.IDs); !complete || err != nil {
		t.Fatal(complete, err)
	}
	v := scratch.View()
	if deadline, expiry := v.NextEventTimeout().Event.Deadline, v.NextExpiringEvent().ExpiresAt; deadline != rig.Start+1+5000 || expiry != rig.Start+1+core.EventRetention {
		t.Errorf("the wait times out after %d ms and the event expires after %d ms", deadline-rig.Start-1, expiry-rig.Start-1)
	}
}

// pendingEvents returns the values of the unconsumed events, once all sweeps have finished.
func pendingEvents(r *rig.Rig) (values []string) {
	r.Drain()
	for e := range r.Store.View().Events(r.Workspace()) {
		values = append(values, string(e.Value.Data))
	}
	return values
}

// A suspended step receives more events than fit in one log entry.
func TestCancelledStepRequeuesUnconsumedEvents(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, count := r.StartRoot(), 2*state.MaxEntry/(core.MaxEventBytes/2)
	suspension := &executions.Suspend{Session: "S1", Execution: root, Delay: 1000}
	for number := range int64(count) {
		id := r.OK(awaitEventRequest(root, "k", number+1)).InputID
		suspension.Handles = append(suspension.Handles, state.Reference{Kind: state.KindInput, ID: id})
	}
	r.OK(suspension)
	var want []string
	for number := range count {
		want = append(want, strconv.Itoa(number+1)+strings.Repeat("0", core.MaxEventBytes/2))
		r.OK(r.SendEventRequest("k", want[number]))
	}
	r.OK(&runs.Cancel{Workspace: r.Workspace(), Execution: root})
	if got := pendingEvents(r); !slices.Equal(got, want) {
		t.Errorf("%d events are in the queue, want all %d in order", len(got), count)
	}
}

// A step that polls and suspends stores the same rows in each attempt, regardless of the number of
// earlier attempts.
func TestVoidWaitsAreSkipped(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	const polls = 5
	for number := range int64(polls) {
		r.OK(&runs.CancelHandles{Session: "S1", Execution: root, Handles: []string{r.OK(awaitEventRequest(root, "k", number+1)).InputID}})
	}
	r.OK(rig.Suspend("S1", root))
	r.Drain()
	root = rig.Next(root, 1)
	wait := awaitEventRequest(root, "k", 1)
	if wait.SkipBefore = 3; r.OK(wait).Wait.Skipped != 2 {
		t.Error("the wait did not stop at the third input")
	}
	wait.SkipBefore = 100
	for range 2 { // the second request is a duplicate
		if resp := r.OK(wait); resp.Wait.Skipped != polls || eventWaitInput(r, resp.InputID).Response != nil {
			t.Errorf("response = %+v, want an open wait after %d skipped waits", resp.Wait, polls)
		}
	}
	if hits := slices.Collect(r.Store.View().Hits(r.Execution(root).ID())); len(hits) != 1 {
		t.Errorf("the attempt has %d hits, want only the one for the third input", len(hits))
	}
}

func TestRepairClosesEventWaits(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(awaitEventRequest(root, "paid:7", 1))
	r.OK(r.Repair(root, ""))
	if run := r.OK(r.SendEventRequest("paid:7", "1")).RunID; run != "" {
		t.Errorf("the wait of the superseded attempt in %s received the event", run)
	}
}

func TestGeneratorClosesEventWaits(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(r *rig.Rig, e string) core.Request{
		"cancelled": func(r *rig.Rig, e string) core.Request { return &runs.Cancel{Workspace: r.Workspace(), Execution: e} },
		"lost":      func(_ *rig.Rig, e string) core.Request { return &sessions.EndLease{Session: "S1", Execution: e} },
	} {
		r := rig.New(t)
		generator := r.OK(rig.Call("S1", r.StartRoot(), 1)).ExecutionID
		stream := r.OK(&streams.OpenStream{Session: "S1", Execution: generator}).Stream
		r.OK(rig.ReportValue("S1", generator, `{"type":"stream","id":"`+stream+`"}`))
		id := r.OK(awaitEventRequest(generator, "k", 1)).InputID
		r.Accepted(end(r, generator))
		if eventWaitInput(r, id).Response == nil {
			t.Errorf("the wait of a %s generator is still open", name)
		}
	}
}

func TestEventSizeIncludesSealedValue(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	send := r.SendEventRequest("k", "1")
	send.Value.Sealed = &state.Value{Data: make([]byte, core.MaxEventBytes)}
	r.Refused(core.CodeTooLarge, send)
}

func TestRerunKeepsHandledEventTimeout(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, raises, want string
		hasEarlierFailure  bool
		keep               *bool
	}{
		{"the timeout is raised again", "TimeoutError", "winner empty", false, nil},
		{"a handled failure precedes the timeout", "ValueError", "winner empty", true, nil},
		{"failures are discarded", "ValueError", "", true, new(false)},
	} {
		r := rig.New(t)
		root := r.StartDurableRun()
		if tt.hasEarlierFailure {
			notify := r.OK(rig.RecordedCall(root, 1, "1")).ExecutionID
			r.OK(rig.Failed("S1", notify, state.ResultError))
			observe(r, root, 2, state.Observation{ID: 1, Kind: state.ObservedFailure, Key: notify})
		}
		id := r.OK(awaitEventRequest(root, "paid", 2)).InputID
		observe(r, root, 3, state.Observation{ID: 2, Kind: state.ObservedWinner, Key: id}, state.Observation{ID: 3, Kind: state.ObservedEmpty, Key: "timeout " + id})
		r.OK(rig.ReportValue("S1", r.OK(rig.RecordedCall(root, 3, "2")).ExecutionID, "1"))
		for range 2 { // the second attempt makes no new call
			r.Now += 10
			r.OK(&executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: tt.raises}}})
			rerun := r.Rerun(r.Execution(root).ID().StepID().String())
			rerun.KeepFailures = tt.keep
			root = r.OK(rerun).ExecutionID
			if _, kinds := historyOf(r, root); kinds != tt.want {
				t.Errorf("%s: %s replays %q, want %q", tt.name, root, kinds, tt.want)
			}
		}
	}
}
