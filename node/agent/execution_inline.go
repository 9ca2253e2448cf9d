package agent

import (
	"errors"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// This file serves the calls that run in their caller's process. See scheduler/RULES.md 27.

const (
	// uncheckedPeriod is how long after the leader has reported query.StartsUnchecked a call may rely on it.
	// An assignment takes about as long to reach a new process.
	uncheckedPeriod = 50 * time.Millisecond
	// A call has no row, and no ID for its log lines, until it is recorded. Its start is committed once
	// it has logged inlineLineBatch lines, or has run for inlineRowDelay.
	inlineLineBatch = 100
	inlineRowDelay  = time.Second
	// maxInlineLines is the number of lines that wait for that commit. Further ones go to the caller's log.
	maxInlineLines = 10_000
)

// inlineCalls records the calls that run in the execution's own process.
type inlineCalls struct {
	*assignment
	status      *status
	history     *history
	cleanup     *cleanup
	effects     *effects
	values      *executionValues
	log         *runLog
	outbox      *outbox
	writers     *streamWriters
	buffer      *checkpointBuffer
	stopper     *stopper
	replay      *replayer
	interrupter *interrupter

	// mu guards these fields.
	calls map[int64]*inlineCall // the unfinished ones, by request number
	// Until uncheckedUntil, a call may start without asking the leader, provided that the earlier
	// requests of the execution are committed.
	uncheckedUntil time.Duration
	lastNewStep    int64 // the number of the latest call that got a new step before it started
}

// inlineCall is a call that the process is running, or will retry. It is guarded by mu.
type inlineCall struct {
	number      int64
	step        *calls.SubmitStep // nil until its arguments are stored
	needsCopies bool              // as in protocol.SubmitRequest
	startedAt   time.Duration
	// attempt is the latest execution that the leader has started, or "".
	attempt   string
	isRunning bool // the function has not ended, or its result is not committed
	isSent    bool // a request is about to create its step
	lines     []journal.Entry
	rowTimer  Timer
}

// inlineCallLocked returns the call of a request, and registers it if it is new.
func (in *inlineCalls) inlineCallLocked(req protocol.SubmitRequest) *inlineCall {
	if in.calls == nil {
		in.calls = map[int64]*inlineCall{}
	}
	if in.calls[req.Number] == nil {
		in.calls[req.Number] = &inlineCall{
			number:      req.Number,
			needsCopies: req.NeedsCopies,
			startedAt:   in.cfg.Clock(),
			isRunning:   req.Started,
		}
	}
	return in.calls[req.Number]
}

// noteStartedCall registers a call that is already running, because its log lines overtake the effects queue.
func (in *inlineCalls) noteStartedCall(req protocol.SubmitRequest) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.scheduleRowLocked(in.inlineCallLocked(req))
}

// scheduleRowLocked commits the start of a call later, unless the call gets a reply before that.
func (in *inlineCalls) scheduleRowLocked(c *inlineCall) {
	c.rowTimer = in.cfg.AfterFunc(inlineRowDelay, func() { in.commitInlineStart(c) })
}

// commitInlineStart creates the step of a running call, unless another request does.
func (in *inlineCalls) commitInlineStart(c *inlineCall) {
	in.effects.do(func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		if !c.isSent && c.step != nil {
			request := c.request(in.cfg.Clock())
			in.outbox.sendRequestLocked(request, func(decided core.Reply) {
				p := decided.To(request)
				in.effects.do(func() { in.advanceInline(c, false, p.Response.ExecutionID, &calls.InlineResponse{}) })
			})
		}
	})
}

// submitInlineLocked starts an inline call, unless the leader matches it with an earlier one.
// It is called only from the effects queue.
func (in *inlineCalls) submitInlineLocked(
	c *inlineCall,
	hints replay.CallHints,
	reply func(protocol.SubmitReply, error),
) {
	if c.isRunning {
		return
	}
	in.writers.flushStreamsLocked()
	in.buffer.saveLocked()
	c.step.FollowsObservation = in.followsObservationLocked()
	needsLeader := in.cleanup.interruption != nil || !c.step.MayStartWithoutRow()
	if !needsLeader && in.uncheckedTimeLocked() > 0 {
		var allowed core.ReplyOf[calls.StepResponse]
		allowed.Response.Inline = &calls.InlineResponse{Run: true}
		in.effects.do(func() { in.replyToInline(c, nil, allowed, reply) })
		return
	}
	in.checkInlineLocked(c, hints, reply)
}

// checkInlineLocked asks the leader about a call. Its reply follows the commit of all earlier requests.
func (in *inlineCalls) checkInlineLocked(
	c *inlineCall,
	hints replay.CallHints,
	reply func(protocol.SubmitReply, error),
) {
	in.outbox.callStartedLocked()
	in.replay.callLocked(c.step, hints, func(p core.ReplyOf[calls.StepResponse]) {
		in.outbox.callCompleted()
		in.effects.do(func() {
			if p.Response.Stop != "" {
				in.stopper.failChanged(p.Response.Stop)
				return
			}
			in.noteNewStep(c, p.Response)
			in.replyToInline(c, nil, p, reply)
		})
	})
}

// followsObservationLocked returns calls.SubmitStep.FollowsObservation for the next call. A later attempt may
// have replayed an observation that no step follows.
func (in *inlineCalls) followsObservationLocked() bool {
	if in.lastNewStep == 0 && len(in.assign.History.Observations) > 0 {
		return true
	}
	return in.lastNewStep < in.history.observedBefore
}

// noteNewStep records that the leader has created the step of a call before its start, if it has.
func (in *inlineCalls) noteNewStep(c *inlineCall, r calls.StepResponse) {
	if r.ExecutionID != "" && (r.New || r.Replaces != 0) {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.lastNewStep = max(in.lastNewStep, c.number)
	}
}

// uncheckedTimeLocked returns how much longer a call may start without a request to the leader.
func (in *inlineCalls) uncheckedTimeLocked() time.Duration {
	isCommitted := in.outbox.isCommittedLocked() && len(in.writers.writes) == 0
	if !isCommitted || in.status.aborted || in.status.sessionLost || in.status.reported || in.status.suspending {
		return 0
	}
	return max(in.uncheckedUntil-in.cfg.Clock(), 0)
}

// RecordInline commits the start or the outcome of an inline attempt.
func (in *inlineCalls) RecordInline(req protocol.InlineRequest, reply func(protocol.SubmitReply, error)) {
	in.effects.do(func() { in.recordInline(req, in.inlineReport(req), reply) })
}

// inlineReport stores the outcome of a request. It returns nil if there is none.
func (in *inlineCalls) inlineReport(req protocol.InlineRequest) *executions.ReportResult {
	if req.Cancelled {
		cancelled := state.Result{Type: state.ResultCancelled, Reason: "its caller has stopped it"}
		return &executions.ReportResult{Result: cancelled}
	}
	if req.Result == nil {
		return nil
	}
	result, err := in.values.result(in.ctx, *req.Result)
	if err != nil {
		return unstoredResult(err.Error())
	}
	report := &executions.ReportResult{Result: result}
	if raised := req.Result.Error; raised != nil {
		report.Raised = state.ErrorKind(raised.Kind)
		report.RetryAfter = (*core.RetryAfter)(raised.RetryAfter)
	}
	return report
}

func unstoredResult(reason string) *executions.ReportResult {
	failure := &state.Error{Type: protocol.TypeInternal, Message: "result: " + reason}
	return &executions.ReportResult{Result: state.Result{Type: state.ResultError, Error: failure}}
}

// recordInline sends a calls.RecordInline. It is called only from the effects queue.
func (in *inlineCalls) recordInline(
	req protocol.InlineRequest, report *executions.ReportResult, reply func(protocol.SubmitReply, error),
) {
	in.mu.Lock()
	defer in.mu.Unlock()
	c := in.calls[req.Call]
	if c == nil || c.step == nil {
		reply(protocol.SubmitReply{}, errors.New("the inline call has ended, or its arguments could not be stored"))
		return
	}
	r := c.request(in.cfg.Clock())
	r.Elapsed = max(r.Elapsed, int64(req.Elapsed))
	r.KeyRead = req.KeyRead
	r.Report = report
	if report != nil && report.Result.Error != nil {
		report.Result.Error.Location = in.inlineLocation(c)
	}
	canBlock := len(c.lines) > 0 || report == nil || !isSelfContained(report.Result.Value)
	in.outbox.sendRequestLocked(r, func(decided core.Reply) {
		p := decided.To(r)
		isRefused := p.Err != nil && p.Err.Code != core.CodeFenced && p.Err.Code != core.CodeCancelled
		switch {
		case isRefused && req.Result != nil: // for example, it is too large
			req.Result = nil
			in.effects.do(func() { in.recordInline(req, unstoredResult(p.Err.Message), reply) })
		case canBlock || p.Response.Interruption != nil:
			in.effects.do(func() { in.replyToInline(c, report, p, reply) })
		default:
			in.replyToInline(c, report, p, reply)
		}
	})
}

// isSelfContained reports whether v is a value that can be loaded without reading a blob.
func isSelfContained(v *state.Value) bool {
	return v != nil && v.BlobKey == "" && v.Sealed == nil && len(v.References) == 0
}

// request returns the request that records the call's current attempt.
func (c *inlineCall) request(now time.Duration) *calls.RecordInline {
	c.isSent = true
	return &calls.RecordInline{Call: *c.step, Attempt: c.attempt, Elapsed: (now - c.startedAt).Milliseconds()}
}

// inlineLocation is like location. The step may have no number yet.
func (in *inlineCalls) inlineLocation(c *inlineCall) string {
	call := in.values.describeCall(c.step.Target, c.step.Arguments)
	return call + ", inline in run " + in.run + ", on node " + in.cfg.Open.NodeName
}

// replyToInline passes on the reply to a request for an inline call. report is the outcome that the
// request had, or nil. If it can block, or the reply has an interruption, it must run in the effects queue.
func (in *inlineCalls) replyToInline(
	c *inlineCall, report *executions.ReportResult, p core.ReplyOf[calls.StepResponse],
	reply func(protocol.SubmitReply, error),
) {
	next := p.Response.Inline
	if next == nil {
		next = &calls.InlineResponse{}
	}
	starts, permit := in.advanceInline(c, report != nil, p.Response.ExecutionID, next)
	if p.Err != nil {
		reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: p.Err.Message})
		return
	}
	in.interrupter.interrupt(p.Response.Interruption) // the process must know of it before it sees the outcome
	out := &protocol.InlineReply{Run: next.Run, Attempt: next.Attempt, Key: next.Key, Delay: protocol.Millis(next.Delay)}
	out.Permit = protocol.Millis(permit.Milliseconds())
	var err error
	if starts && c.needsCopies {
		out.Arguments, err = in.values.loadArguments(c.step.Arguments)
	}
	var outcome *protocol.Outcome
	if next.ReturnedAt != 0 && report != nil && isSelfContained(report.Result.Value) {
		if outcome, err = in.values.outcome(0, &report.Result); err == nil {
			outcome.At = next.ReturnedAt
		}
	}
	reply(protocol.SubmitReply{ExecutionID: p.Response.ExecutionID, Inline: out, Outcome: outcome}, err)
}

// advanceInline updates a call after a reply. It returns whether an attempt starts, and the
// protocol.InlineReply.Permit. handle is "" if the call has no step.
func (in *inlineCalls) advanceInline(
	c *inlineCall, hasEnded bool, handle string, next *calls.InlineResponse,
) (starts bool, permit time.Duration) {
	in.mu.Lock()
	starts = next.Run && (hasEnded || !c.isRunning)
	if starts {
		c.startedAt = in.cfg.Clock()
	}
	if next.StartsUnchecked {
		in.uncheckedUntil = in.cfg.Clock() + uncheckedPeriod
	} else if hasEnded {
		in.uncheckedUntil = 0
	}
	if hasEnded && in.buffer.savesInFlight == 0 && !in.followsObservationLocked() {
		permit = in.uncheckedTimeLocked()
	}
	if handle != "" && c.isRunning && c.attempt == "" {
		c.attempt = handle
		in.history.callsByExecution[handle] = []string{c.step.Replay.Call}
	}
	lines := c.takeLines()
	owner := c.attempt
	if next.Run {
		c.attempt = next.Attempt
	}
	if starts && c.attempt == "" {
		in.scheduleRowLocked(c)
	}
	c.isRunning = next.Run || (c.isRunning && !hasEnded)
	if !c.isRunning && next.Delay == 0 {
		delete(in.calls, c.number)
	}
	in.mu.Unlock()
	in.log.addLines(lines, owner)
	return starts, permit
}

// isRunningInlineLocked reports whether an inline attempt would be lost with the process.
func (in *inlineCalls) isRunningInlineLocked() bool {
	for _, c := range in.calls {
		if c.isRunning {
			return true
		}
	}
	return false
}

// LogInline records a line under the attempt that has logged it. It blocks while the line queue is full.
func (in *inlineCalls) LogInline(call int64, level int, template *string, values map[string]protocol.Value) {
	line := in.log.logEntry(level, template, values)
	in.mu.Lock()
	c := in.calls[call]
	switch {
	case c == nil || in.status.ended:
	case c.attempt != "":
		line.ExecutionID = c.attempt
	case len(c.lines) < maxInlineLines:
		c.lines = append(c.lines, line)
		if len(c.lines) == inlineLineBatch {
			in.commitInlineStart(c)
		}
		in.mu.Unlock()
		return
	}
	in.mu.Unlock()
	in.cfg.Lines.Add(line)
}

// takeLines returns the lines that wait for the call's step, and stops rowTimer.
func (c *inlineCall) takeLines() []journal.Entry {
	if c.rowTimer != nil {
		c.rowTimer.Stop()
	}
	lines := c.lines
	c.lines = nil
	return lines
}

// abandonInlineCalls gives the caller the lines of the calls that its process has left without a step.
func (in *inlineCalls) abandonInlineCalls() {
	var lines []journal.Entry
	in.mu.Lock()
	for _, c := range in.calls {
		lines = append(lines, c.takeLines()...)
		c.isSent = true
	}
	in.calls = nil
	in.mu.Unlock()
	slices.SortStableFunc(lines, func(a, b journal.Entry) int { return int(a.Timestamp - b.Timestamp) })
	in.log.addLines(lines, "")
}
