package scheduler

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The simulator covers the order of delivery, timeouts, retries and workspaces.

func (r *rig) sendEventRequest(key, json string) *SendEvent {
	return &SendEvent{RequestID: ulidAt(r.now), Workspace: r.workspace(), Key: key, Value: state.Value{Data: []byte(json)}}
}

func awaitEventRequest(execution, key string, number int64) *AwaitEvent {
	return &AwaitEvent{EventCall: EventCall{Session: "S1", Execution: execution, Number: number, Key: key, Call: strconv.FormatInt(number, 10)}}
}

func (r *rig) eventWaitInput(id string) *state.Input {
	parsed, _ := state.ParseInputID(id)
	return r.store.View().Input(parsed)
}

func TestInvalidEventsAreRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	for _, key := range []string{"", "a\x00b", "a\nb", "\xff", strings.Repeat("k", MaxEventKey+1)} {
		r.refused(CodeBadRequest, r.sendEventRequest(key, "1"))
		r.refused(CodeBadRequest, awaitEventRequest(root, key, 1))
	}
	send := r.sendEventRequest("k", "1")
	send.IdempotencyKey = "a\x00"
	r.refused(CodeBadRequest, send)
	r.refused(CodeTooLarge, r.sendEventRequest("k", strings.Repeat("1", maxEventBytes)))
	wait := awaitEventRequest(root, "k", 1)
	wait.Timeout = new(int64(-1))
	r.refused(CodeBadRequest, wait)
	if schema := r.store.View().Schema(); schema >= 3 {
		t.Errorf("refused requests raised the schema to %d", schema)
	}
}

func TestEventWaitIsNotUserInput(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	id := r.ok(awaitEventRequest(root, "k", 1)).InputID
	r.ok(&AddDependency{Session: "S1", Execution: root, On: []string{id}})
	r.refused(CodeNotFound, &RespondInput{RequestID: ulidAt(r.now), Input: id, Value: state.Value{Data: []byte("1")}})
	r.refused(CodeNotFound, &DismissInput{RequestID: ulidAt(r.now), Input: id})
	causes := NewExplainer(r.store.View()).Causes(r.execution(root).ID(), r.now)
	if len(causes) != 1 || causes[0].Kind != CauseEvent || !strings.Contains(causes[0].Reason, `"k"`) {
		t.Errorf("causes = %+v, want a wait for event k", causes)
	}
}

// A step's waits are withdrawn in the same log entry as its result, and that entry must not exceed
// the size limit.
func TestStepWithMaxEventWaitsCanFinish(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root, key := r.startRoot(), strings.Repeat("k", MaxEventKey)
	for number := range int64(maxEventWaits) {
		wait := awaitEventRequest(root, key, number+1)
		wait.Timeout = new(int64(maxBackoff))
		r.ok(wait)
	}
	r.refused(CodeTooLarge, awaitEventRequest(root, key, maxEventWaits+1))
	r.ok(reportValue("S1", root, "1"))
	if run := r.ok(r.sendEventRequest(key, "1")).RunID; run != "" {
		t.Errorf("finished run %s received an event", run)
	}
}

func TestDeleteEvent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.ok(r.sendEventRequest("k", "1")).Event
	r.ok(r.sendEventRequest("k", "2"))
	remove := &DeleteEvent{RequestID: ulidAt(r.now), Workspace: r.workspace(), Event: first}
	r.ok(remove)
	r.ok(remove)
	r.refused(CodeNotFound, &DeleteEvent{RequestID: ulidAt(r.now), Workspace: r.workspace(), Event: first})
	if got := r.eventWaitInput(r.ok(awaitEventRequest(root, "k", 1)).InputID).Response.Value.Data; string(got) != "2" {
		t.Errorf("the wait received %s, want 2", got)
	}
	if counters := r.store.View().EventCounters(r.workspace()); counters.Pending != 0 || counters.Bytes != 0 {
		t.Errorf("counters = %+v after the queue was drained, want nothing pending", counters)
	}
}

func TestDeleteEventsByKey(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for range maxEventDeletions + 1 {
		r.ok(r.sendEventRequest("paid:7", "0"))
	}
	r.ok(r.sendEventRequest("paid:70", "1"))
	r.ok(r.sendEventRequest("paid", "2"))
	check := func(request *DeleteEvents, want EventDeletion, pending int) {
		t.Helper()
		got := *r.ok(request).Deletion
		if left := r.store.View().EventCounters(r.workspace()).Pending; got != want || left != pending {
			t.Errorf("got %+v with %d events left, want %+v with %d", got, left, want, pending)
		}
	}
	byKey := &DeleteEvents{RequestID: ulidAt(r.now), Workspace: r.workspace(), Key: "paid:7"}
	check(byKey, EventDeletion{maxEventDeletions, false}, 3)
	r.ok(r.sendEventRequest("paid:7", "3")) // newer than the request
	check(byKey, EventDeletion{maxEventDeletions + 1, true}, 3)
	check(byKey, EventDeletion{maxEventDeletions + 1, true}, 3)
	check(&DeleteEvents{RequestID: ulidAt(r.now), Workspace: r.workspace(), Key: "paid:", Prefix: true}, EventDeletion{2, true}, 1)
	r.refused(CodeBadRequest, &DeleteEvents{RequestID: ulidAt(r.now), Workspace: r.workspace(), Prefix: true})
}

func TestEventsKeepTheirBlobs(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	isReferenced := func() bool {
		return slices.ContainsFunc(slices.Collect(r.store.View().Rows()), func(row state.Row) bool {
			return slices.Contains(slices.Collect(state.BlobKeys(row)), "large")
		})
	}
	send := r.sendEventRequest("k", "")
	send.Value = state.Value{BlobKey: "large", Size: 1 << 20}
	if r.ok(send); !isReferenced() {
		t.Error("no row refers to the blob of a pending event")
	}
	if r.ok(awaitEventRequest(root, "k", 1)); !isReferenced() {
		t.Error("no row refers to the blob of a received event")
	}
}

func TestArchivingAWorkspaceRemovesItsEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	send := r.sendEventRequest("k", "1")
	r.ok(send)
	r.ok(&ArchiveWorkspace{RequestID: ulidAt(r.now), Workspace: send.Workspace})
	if r.drain(); NextEventTimer(r.store.View()) != 0 {
		t.Error("the event still exists")
	}
	send.RequestID = ulidAt(r.now)
	r.refused(CodeNotFound, send)
}

// A workflow that only receives events survives any number of lost attempts between events.
func TestReceivingAnEventIsProgress(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	submit := submitRun(r.workspace(), r.now)
	submit.Durable = true
	r.session("S1", 8)
	step := r.ok(submit).StepID
	for attempt := int64(1); attempt <= 2*maxLosses; attempt++ {
		id := step + ":" + strconv.FormatInt(attempt, 10)
		r.ok(awaitEventRequest(id, "k", attempt))
		r.ok(r.sendEventRequest("k", "1"))
		r.ok(&ReportResult{Session: "S1", Execution: id, Result: state.Result{Type: state.ResultAbandoned}})
		r.ok(&EndLease{Session: "S1", Execution: id})
	}
}

func TestRewindPreservesEventTimeouts(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.now += 3_600_000
	wait := awaitEventRequest(root, "awaited", 1)
	wait.Timeout = new(int64(5000))
	r.ok(wait)
	r.ok(r.sendEventRequest("pending", "1"))
	scratch := r.store.Scratch()
	if complete, err := Rewind(scratch, r.now, start+1, r.ids); !complete || err != nil {
		t.Fatal(complete, err)
	}
	v := scratch.View()
	if deadline, expiry := v.NextEventTimeout().Event.Deadline, v.NextExpiringEvent().ExpiresAt; deadline != start+1+5000 || expiry != start+1+EventRetention {
		t.Errorf("the wait times out after %d ms and the event expires after %d ms", deadline-start-1, expiry-start-1)
	}
}

// pendingEvents returns the values of the unconsumed events, once all sweeps have finished.
func (r *rig) pendingEvents() (values []string) {
	r.drain()
	for e := range r.store.View().Events(r.workspace()) {
		values = append(values, string(e.Value.Data))
	}
	return values
}

// A suspended step receives more events than fit in one log entry.
func TestCancelledStepRequeuesUnconsumedEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root, count := r.startRoot(), 2*state.MaxEntry/(maxEventBytes/2)
	suspension := &Suspend{Session: "S1", Execution: root, Delay: 1000}
	for number := range int64(count) {
		id := r.ok(awaitEventRequest(root, "k", number+1)).InputID
		suspension.Handles = append(suspension.Handles, state.Reference{Kind: state.KindInput, ID: id})
	}
	r.ok(suspension)
	var want []string
	for number := range count {
		want = append(want, strconv.Itoa(number+1)+strings.Repeat("0", maxEventBytes/2))
		r.ok(r.sendEventRequest("k", want[number]))
	}
	r.ok(&Cancel{Workspace: r.workspace(), Execution: root})
	if got := r.pendingEvents(); !slices.Equal(got, want) {
		t.Errorf("%d events are in the queue, want all %d in order", len(got), count)
	}
}

// A step that polls and suspends stores the same rows in each attempt, regardless of the number of
// earlier attempts.
func TestVoidWaitsAreSkipped(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	const polls = 5
	for number := range int64(polls) {
		r.ok(&CancelHandles{Session: "S1", Execution: root, Handles: []string{r.ok(awaitEventRequest(root, "k", number+1)).InputID}})
	}
	r.ok(suspend("S1", root))
	r.drain()
	root = next(root, 1)
	wait := awaitEventRequest(root, "k", 1)
	if wait.SkipBefore = 3; r.ok(wait).Wait.Skipped != 2 {
		t.Error("the wait did not stop at the third input")
	}
	wait.SkipBefore = 100
	for range 2 { // the second request is a duplicate
		if resp := r.ok(wait); resp.Wait.Skipped != polls || r.eventWaitInput(resp.InputID).Response != nil {
			t.Errorf("response = %+v, want an open wait after %d skipped waits", resp.Wait, polls)
		}
	}
	if hits := slices.Collect(r.store.View().Hits(r.execution(root).ID())); len(hits) != 1 {
		t.Errorf("the attempt has %d hits, want only the one for the third input", len(hits))
	}
}

func TestRepairClosesEventWaits(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.ok(awaitEventRequest(root, "paid:7", 1))
	r.ok(r.repair(root, ""))
	if run := r.ok(r.sendEventRequest("paid:7", "1")).RunID; run != "" {
		t.Errorf("the wait of the superseded attempt in %s received the event", run)
	}
}

func TestGeneratorClosesEventWaits(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(r *rig, e string) Request{
		"cancelled": func(r *rig, e string) Request { return &Cancel{Workspace: r.workspace(), Execution: e} },
		"lost":      func(_ *rig, e string) Request { return &EndLease{Session: "S1", Execution: e} },
	} {
		r := newRig(t)
		generator := r.ok(call("S1", r.startRoot(), 1)).ExecutionID
		stream := r.ok(&OpenStream{Session: "S1", Execution: generator}).Stream
		r.ok(reportValue("S1", generator, `{"type":"stream","id":"`+stream+`"}`))
		id := r.ok(awaitEventRequest(generator, "k", 1)).InputID
		r.ok(end(r, generator))
		if r.eventWaitInput(id).Response == nil {
			t.Errorf("the wait of a %s generator is still open", name)
		}
	}
}

func TestEventSizeIncludesSealedValue(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	send := r.sendEventRequest("k", "1")
	send.Value.Sealed = &state.Value{Data: make([]byte, maxEventBytes)}
	r.refused(CodeTooLarge, send)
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
		r := newRig(t)
		root := r.startDurableRun()
		if tt.hasEarlierFailure {
			notify := r.ok(recordedCall(root, 1, "1")).ExecutionID
			r.ok(failed("S1", notify, state.ResultError))
			r.observe(root, 2, state.Observation{ID: 1, Kind: state.ObservedFailure, Key: notify})
		}
		id := r.ok(awaitEventRequest(root, "paid", 2)).InputID
		r.observe(root, 3, state.Observation{ID: 2, Kind: state.ObservedWinner, Key: id}, state.Observation{ID: 3, Kind: state.ObservedEmpty, Key: "timeout " + id})
		r.ok(reportValue("S1", r.ok(recordedCall(root, 3, "2")).ExecutionID, "1"))
		for range 2 { // the second attempt makes no new call
			r.now += 10
			r.ok(&ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: tt.raises}}})
			rerun := r.rerun(r.execution(root).ID().StepID().String())
			rerun.KeepFailures = tt.keep
			root = r.ok(rerun).ExecutionID
			if _, kinds := r.historyOf(root); kinds != tt.want {
				t.Errorf("%s: %s replays %q, want %q", tt.name, root, kinds, tt.want)
			}
		}
	}
}
