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

// inlineCall is a call that the process is running, or will retry. It is guarded by a.mu.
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

var _ protocol.InlineCaller = (*execution)(nil)

// inlineCallLocked returns the call of a request, and registers it if it is new.
func (e *execution) inlineCallLocked(req protocol.SubmitRequest) *inlineCall {
	if e.inline == nil {
		e.inline = map[int64]*inlineCall{}
	}
	if e.inline[req.Number] == nil {
		e.inline[req.Number] = &inlineCall{
			number:      req.Number,
			needsCopies: req.NeedsCopies,
			startedAt:   e.a.Clock(),
			isRunning:   req.Started,
		}
	}
	return e.inline[req.Number]
}

// noteStartedCall registers a call that is already running, because its log lines overtake the effects queue.
func (e *execution) noteStartedCall(req protocol.SubmitRequest) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.scheduleRowLocked(e.inlineCallLocked(req))
}

// scheduleRowLocked commits the start of a call later, unless the call gets a reply before that.
func (e *execution) scheduleRowLocked(c *inlineCall) {
	c.rowTimer = e.a.AfterFunc(inlineRowDelay, func() { e.commitInlineStart(c) })
}

// commitInlineStart creates the step of a running call, unless another request does.
func (e *execution) commitInlineStart(c *inlineCall) {
	e.do(func() {
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		if !c.isSent && c.step != nil {
			e.sendRequestLocked(c.request(e.a.Clock()), func(p core.Reply) {
				e.do(func() { e.advanceInline(c, false, p.Response.ExecutionID, &core.InlineResponse{}) })
			})
		}
	})
}

// submitInlineLocked starts an inline call, unless the leader matches it with an earlier one.
// It is called only from the effects queue.
func (e *execution) submitInlineLocked(c *inlineCall, hints replay.CallHints, reply func(protocol.SubmitReply, error)) {
	if c.isRunning {
		return
	}
	e.flushStreamsLocked()
	e.saveLocked()
	c.step.FollowsObservation = e.followsObservationLocked()
	needsLeader := e.cleanup.interruption != nil || !c.step.MayStartWithoutRow()
	if !needsLeader && e.uncheckedTimeLocked() > 0 {
		allowed := core.Reply{Response: core.Response{Inline: &core.InlineResponse{Run: true}}}
		e.do(func() { e.replyToInline(c, nil, allowed, reply) })
		return
	}
	e.checkInlineLocked(c, hints, reply)
}

// checkInlineLocked asks the leader about a call. Its reply follows the commit of all earlier requests.
func (e *execution) checkInlineLocked(c *inlineCall, hints replay.CallHints, reply func(protocol.SubmitReply, error)) {
	e.calls++
	e.callLocked(c.step, hints, func(p core.Reply) {
		e.callCompleted()
		e.do(func() {
			if p.Response.Stop != "" {
				e.failChanged(p.Response.Stop)
				return
			}
			e.noteNewStep(c, p.Response)
			e.replyToInline(c, nil, p, reply)
		})
	})
}

// followsObservationLocked returns calls.SubmitStep.FollowsObservation for the next call. A later attempt may
// have replayed an observation that no step follows.
func (e *execution) followsObservationLocked() bool {
	if e.lastNewStep == 0 && len(e.assign.History.Observations) > 0 {
		return true
	}
	return e.lastNewStep < e.history.observedBefore
}

// noteNewStep records that the leader has created the step of a call before its start, if it has.
func (e *execution) noteNewStep(c *inlineCall, r core.Response) {
	if r.ExecutionID != "" && (r.New || r.Replaces != 0) {
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		e.lastNewStep = max(e.lastNewStep, c.number)
	}
}

// uncheckedTimeLocked returns how much longer a call may start without a request to the leader.
func (e *execution) uncheckedTimeLocked() time.Duration {
	isCommitted := e.a.requests[e.lastRequest] == nil && len(e.writes) == 0
	if !isCommitted || e.aborted || e.sessionLost || e.reported || e.suspending {
		return 0
	}
	return max(e.uncheckedUntil-e.a.Clock(), 0)
}

// RecordInline commits the start or the outcome of an inline attempt.
func (e *execution) RecordInline(req protocol.InlineRequest, reply func(protocol.SubmitReply, error)) {
	e.do(func() { e.recordInline(req, e.inlineReport(req), reply) })
}

// inlineReport stores the outcome of a request. It returns nil if there is none.
func (e *execution) inlineReport(req protocol.InlineRequest) *executions.ReportResult {
	if req.Cancelled {
		cancelled := state.Result{Type: state.ResultCancelled, Reason: "its caller has stopped it"}
		return &executions.ReportResult{Result: cancelled}
	}
	if req.Result == nil {
		return nil
	}
	result, err := e.result(e.ctx, *req.Result)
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
func (e *execution) recordInline(
	req protocol.InlineRequest, report *executions.ReportResult, reply func(protocol.SubmitReply, error),
) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	c := e.inline[req.Call]
	if c == nil || c.step == nil {
		reply(protocol.SubmitReply{}, errors.New("the inline call has ended, or its arguments could not be stored"))
		return
	}
	r := c.request(e.a.Clock())
	r.Elapsed = max(r.Elapsed, int64(req.Elapsed))
	r.KeyRead = req.KeyRead
	r.Report = report
	if report != nil && report.Result.Error != nil {
		report.Result.Error.Location = e.inlineLocation(c)
	}
	canBlock := len(c.lines) > 0 || report == nil || !isSelfContained(report.Result.Value)
	e.sendRequestLocked(r, func(p core.Reply) {
		isRefused := p.Err != nil && p.Err.Code != core.CodeFenced && p.Err.Code != core.CodeCancelled
		switch {
		case isRefused && req.Result != nil: // for example, it is too large
			req.Result = nil
			e.do(func() { e.recordInline(req, unstoredResult(p.Err.Message), reply) })
		case canBlock || p.Response.Interruption != nil:
			e.do(func() { e.replyToInline(c, report, p, reply) })
		default:
			e.replyToInline(c, report, p, reply)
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
func (e *execution) inlineLocation(c *inlineCall) string {
	call := e.describeCall(c.step.Target, c.step.Arguments)
	return call + ", inline in run " + e.run + ", on node " + e.a.Open.NodeName
}

// replyToInline passes on the reply to a request for an inline call. report is the outcome that the
// request had, or nil. If it can block, or the reply has an interruption, it must run in the effects queue.
func (e *execution) replyToInline(
	c *inlineCall, report *executions.ReportResult, p core.Reply, reply func(protocol.SubmitReply, error),
) {
	next := p.Response.Inline
	if next == nil {
		next = &core.InlineResponse{}
	}
	starts, permit := e.advanceInline(c, report != nil, p.Response.ExecutionID, next)
	if p.Err != nil {
		reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: p.Err.Message})
		return
	}
	e.interrupt(p.Response.Interruption) // the process must know of it before it sees the outcome
	out := &protocol.InlineReply{Run: next.Run, Attempt: next.Attempt, Key: next.Key, Delay: protocol.Millis(next.Delay)}
	out.Permit = protocol.Millis(permit.Milliseconds())
	var err error
	if starts && c.needsCopies {
		out.Arguments, err = e.loadArguments(c.step.Arguments)
	}
	var outcome *protocol.Outcome
	if next.ReturnedAt != 0 && report != nil && isSelfContained(report.Result.Value) {
		if outcome, err = e.outcome(0, &report.Result); err == nil {
			outcome.At = next.ReturnedAt
		}
	}
	reply(protocol.SubmitReply{ExecutionID: p.Response.ExecutionID, Inline: out, Outcome: outcome}, err)
}

// advanceInline updates a call after a reply. It returns whether an attempt starts, and the
// protocol.InlineReply.Permit. handle is "" if the call has no step.
func (e *execution) advanceInline(
	c *inlineCall, hasEnded bool, handle string, next *core.InlineResponse,
) (starts bool, permit time.Duration) {
	e.a.mu.Lock()
	starts = next.Run && (hasEnded || !c.isRunning)
	if starts {
		c.startedAt = e.a.Clock()
	}
	if next.StartsUnchecked {
		e.uncheckedUntil = e.a.Clock() + uncheckedPeriod
	} else if hasEnded {
		e.uncheckedUntil = 0
	}
	if hasEnded && e.savesInFlight == 0 && !e.followsObservationLocked() {
		permit = e.uncheckedTimeLocked()
	}
	if handle != "" && c.isRunning && c.attempt == "" {
		c.attempt = handle
		e.history.callsByExecution[handle] = []string{c.step.Replay.Call}
	}
	lines := c.takeLines()
	owner := c.attempt
	if next.Run {
		c.attempt = next.Attempt
	}
	if starts && c.attempt == "" {
		e.scheduleRowLocked(c)
	}
	c.isRunning = next.Run || (c.isRunning && !hasEnded)
	if !c.isRunning && next.Delay == 0 {
		delete(e.inline, c.number)
	}
	e.a.mu.Unlock()
	e.addLines(lines, owner)
	return starts, permit
}

// isRunningInlineLocked reports whether an inline attempt would be lost with the process.
func (e *execution) isRunningInlineLocked() bool {
	for _, c := range e.inline {
		if c.isRunning {
			return true
		}
	}
	return false
}

// LogInline records a line under the attempt that has logged it. It blocks while the line queue is full.
func (e *execution) LogInline(call int64, level int, template *string, values map[string]protocol.Value) {
	line := e.logEntry(level, template, values)
	e.a.mu.Lock()
	c := e.inline[call]
	switch {
	case c == nil || e.ended:
	case c.attempt != "":
		line.ExecutionID = c.attempt
	case len(c.lines) < maxInlineLines:
		c.lines = append(c.lines, line)
		if len(c.lines) == inlineLineBatch {
			e.commitInlineStart(c)
		}
		e.a.mu.Unlock()
		return
	}
	e.a.mu.Unlock()
	e.a.Lines.Add(line)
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

// addLines records lines under an execution, or under their caller if that is "".
func (e *execution) addLines(lines []journal.Entry, owner string) {
	for _, line := range lines {
		if owner != "" {
			line.ExecutionID = owner
		}
		e.a.Lines.Add(line)
	}
}

// abandonInlineCalls gives the caller the lines of the calls that its process has left without a step.
func (e *execution) abandonInlineCalls() {
	var lines []journal.Entry
	e.a.mu.Lock()
	for _, c := range e.inline {
		lines = append(lines, c.takeLines()...)
		c.isSent = true
	}
	e.inline = nil
	e.a.mu.Unlock()
	slices.SortStableFunc(lines, func(a, b journal.Entry) int { return int(a.Timestamp - b.Timestamp) })
	e.addLines(lines, "")
}
