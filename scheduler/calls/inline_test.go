package calls_test

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// inlineCall returns a call that is retried once, after a second.
func inlineCall(parent string) *calls.SubmitStep {
	c := rig.RecordedCall(parent, 1, "1")
	c.Inline = true
	c.Identity = &query.CallIdentity{Call: c.Replay.Call}
	c.Retries = rig.LimitedRetries(1, 1000, 1000)
	return c
}

// record returns a request about an attempt of that call. report is nil for its start.
func record(parent, attempt string, report *executions.ReportResult) *calls.RecordInline {
	r := &calls.RecordInline{Session: "S1", Call: *inlineCall(parent), Attempt: attempt, Report: report}
	r.KeyRead = report == nil
	r.Elapsed = 20
	return r
}

func startInlineRun(t *testing.T) (r *rig.Rig, root string) {
	r = rig.New(t)
	root = r.StartDurableRun(func(q *core.SubmitRun) { q.Retries = rig.LimitedRetries(1) })
	resp := r.OK(inlineCall(root))
	if resp.ExecutionID != "" || !resp.Inline.Run || !resp.Inline.StartsUnchecked {
		t.Fatalf("a new call got %+v, %+v", resp, resp.Inline)
	}
	return r, root
}

// twice decides a request and its duplicate.
func twice(t *testing.T, r *rig.Rig, request core.RequestFor[calls.StepResponse]) calls.StepResponse {
	t.Helper()
	first := r.OK(request)
	second := r.OK(request)
	if first.ExecutionID != second.ExecutionID || (first.Inline == nil) != (second.Inline == nil) {
		t.Fatalf("got %+v, and then %+v", first, second)
	}
	if first.Inline != nil && *first.Inline != *second.Inline {
		t.Fatalf("got %+v, and then %+v", first.Inline, second.Inline)
	}
	return first
}

func loseCaller(r *rig.Rig, root string) (next string) {
	r.OK(rig.ProcessDied("S1", root))
	r.Drain()
	return rig.Next(root, 1)
}

func TestInlineStepNeedsOneEntry(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	scratch := r.Store.Scratch()
	scheduler.Step(scratch, core.Input{Now: r.Now, Requests: []core.Request{inlineCall(root)}})
	if !scratch.Empty() {
		t.Error("the check needs an entry")
	}
	r.Now += 30
	resp := twice(t, r, record(root, "", rig.ReportValue("", "", "7")))
	e := r.Execution(resp.ExecutionID)
	if e.CompletedAt-e.AssignedAt != 20 || resp.Inline.ReturnedAt != e.CompletedAt {
		t.Errorf("the step is %+v", e)
	}
	replayed := r.OK(inlineCall(loseCaller(r, root)))
	if replayed.ExecutionID != resp.ExecutionID || replayed.Inline != nil {
		t.Errorf("the replay got %+v", replayed)
	}
}

func TestStartedInlineStepContinuesInTheNextAttempt(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	started := twice(t, r, record(root, "", nil))
	root = loseCaller(r, root)
	second := rig.Next(started.ExecutionID, 1)
	if e := r.Execution(second); e.HasStarted() || e.Queued() || e.Failures != 0 {
		t.Fatalf("the step's next attempt is %+v", e)
	}
	resp := twice(t, r, inlineCall(root))
	want := calls.InlineResponse{Run: true, Attempt: second, Key: started.Inline.Key}
	if resp.ExecutionID != started.ExecutionID || *resp.Inline != want || want.Key == "" {
		t.Fatalf("the replay got %+v, want %+v", resp.Inline, want)
	}
	r.OK(record(root, second, rig.ReportValue("", "", "7")))
	r.WantValue(started.ExecutionID, "7")
}

func TestInlineRetryKeepsItsDelay(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	failure := rig.Failed("", "", state.ResultError)
	failed := twice(t, r, record(root, "", failure))
	r.Now += 400
	root = loseCaller(r, root)
	if delay := r.OK(inlineCall(root)).Inline.Delay; failed.Inline.Delay != 1000 || delay != 600 {
		t.Fatalf("the delays are %d and %d", failed.Inline.Delay, delay)
	}
	r.Now += 600
	r.Drain()
	attempt := twice(t, r, record(root, "", nil)).Inline.Attempt
	if e := r.Execution(attempt); e.Attempt != 2 || e.Session != "" || !e.HasStarted() {
		t.Fatalf("the retry is %+v", e)
	}
	if last := twice(t, r, record(root, attempt, failure)); last.Inline != nil {
		t.Errorf("after the last retry: %+v", last.Inline)
	}
}

func TestInlineAttemptIsQueuedWithoutTheOption(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	started := r.OK(record(root, "", nil)).ExecutionID
	ordinary := inlineCall(loseCaller(r, root))
	ordinary.Inline = false
	if resp := r.OK(ordinary); resp.ExecutionID != started || resp.Inline != nil {
		t.Fatalf("the replay got %+v", resp)
	}
	r.Drain()
	r.WantPlacedOn(rig.Next(started, 1), "S1")
}

func TestInlineAttemptEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(r *rig.Rig, root string) core.Request{
		"value":     func(_ *rig.Rig, root string) core.Request { return rig.ReportValue("S1", root, "1") },
		"timeout":   func(_ *rig.Rig, root string) core.Request { return rig.Failed("S1", root, state.ResultTimeout) },
		"cancelled": func(r *rig.Rig, root string) core.Request { return r.Cancel(root) },
	} {
		r, root := startInlineRun(t)
		started := r.OK(record(root, "", nil)).ExecutionID
		r.Accepted(end(r, root))
		if result := r.Execution(started).Result; result == nil || result.Type != state.ResultCancelled {
			t.Errorf("%s: the step has the result %+v", name, result)
		}
		r.Refused(core.CodeFenced, record(root, "", rig.ReportValue("", "", "7")))
	}
}

func TestInterruptedCallerStartsNoInlineStep(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	r.OK(&executions.SyncCleanup{Session: "S1", Execution: root, Timeout: 60_000})
	r.OK(r.Cancel(root))
	resp := r.OK(record(root, "", nil))
	if resp.Inline != nil || resp.Interruption == nil {
		t.Errorf("a step may read its key after the interruption: %+v", resp)
	}
	next := inlineCall(root)
	next.Number = 2
	next.Equal = 1
	if resp := r.OK(next); resp.Inline != nil || r.Result(resp.ExecutionID) != "cancelled" {
		t.Errorf("a step may start after the interruption: %+v", resp)
	}
}

func TestInlineStartIsCommittedIfItsRowMatters(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*calls.SubmitStep){
		"clean-up":    func(c *calls.SubmitStep) { c.Cleanup = true },
		"observation": func(c *calls.SubmitStep) { c.FollowsObservation = true },
		"large":       func(c *calls.SubmitStep) { c.Arguments = largeArguments(3) },
	} {
		r, root := startInlineRun(t)
		call := inlineCall(root)
		edit(call)
		resp := twice(t, r, call)
		if resp.ExecutionID == "" || !resp.Inline.Run || !r.Execution(resp.Inline.Attempt).HasStarted() {
			t.Fatalf("%s: the call got %+v, %+v", name, resp, resp.Inline)
		}
		r.OK(record(root, resp.Inline.Attempt, rig.ReportValue("", "", "7")))
		r.WantValue(resp.ExecutionID, "7")
	}
}

func largeArguments(n int) []state.Value {
	return slices.Repeat([]state.Value{{Data: make([]byte, 30<<10)}}, n)
}

func TestInlineCallIsRefusedBeforeItStarts(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	large := inlineCall(root)
	large.Arguments = largeArguments(18)
	r.Refused(core.CodeTooLarge, large)
	invalid := inlineCall(root)
	invalid.Retries.BackoffMax = core.MaxBackoff + 1
	r.Refused(core.CodeBadRequest, invalid)
}

func TestRerunWaitsForTheProcessOfAnInlineStep(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	started := r.OK(record(root, "", nil)).ExecutionID
	step := r.Execution(started).ID().StepID().String()
	r.Refused(core.CodeBadRequest, r.Rerun(step))
	r.OK(r.Cancel(started)) // its function continues
	r.Refused(core.CodeBadRequest, r.Rerun(step))
	alone := r.Repair(started, "")
	alone.Alone = true
	r.Refused(core.CodeBadRequest, alone)

	isAlive := true
	r.Soft.Holds = func(_, execution string) bool { return isAlive && execution == root }
	r.OK(r.Cancel(root))
	r.Drain()
	rerun := r.OK(r.Rerun(step)).ExecutionID
	r.WantPlacedOn(rerun, "")
	isAlive = false
	r.Step()
	r.WantPlacedOn(rerun, "S1")
}

func TestInlineAttemptEndsWithItsCallersStream(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(root string) core.Request{
		"complete": func(root string) core.Request { return rig.WriteItems("S1", root, 0, 0, 0, query.StreamComplete) },
		"lost":     func(string) core.Request { return &sessions.LoseSession{Session: "S1", Reason: "lease"} },
	} {
		for _, startsFirst := range []bool{false, true} {
			r, root := startInlineRun(t)
			r.OpenStreams("S1", root, 0)
			if startsFirst {
				r.OK(record(root, "", nil))
			}
			r.OK(rig.ReportValue("S1", root, "1"))
			started := r.OK(record(root, "", nil)).ExecutionID
			if got := r.Execution(started).Result; got != nil {
				t.Fatalf("%s: the step has ended before the stream: %+v", name, got)
			}
			r.Accepted(end(root))
			r.Drain()
			if got := r.Result(started); got != "cancelled" {
				t.Errorf("%s: the step has the result %q", name, got)
			}
		}
	}
}

func TestCommitQueuesAnInlineAttemptThatItsCallerHasLeft(t *testing.T) {
	t.Parallel()
	r, root := startInlineRun(t)
	started := r.OK(record(root, "", nil)).ExecutionID
	root = loseCaller(r, root)
	r.OK(&variables.ReadVariable{Session: "S1", Execution: root, Name: "v", Prepare: true})
	r.WantPlacedOn(rig.Next(started, 1), "S1")
}
