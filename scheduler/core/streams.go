package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func (d *Decision) EndStream(s *state.Stream, ending *state.StreamEnd) {
	ended := *s
	ended.End = ending
	d.Put(&ended)
	d.WakeReaders(s.ID())
	writer := d.Execution(s.Writer())
	if writer != nil && writer.Result != nil && !d.Streaming(writer) {
		d.endInlineCalls(writer, nil) // a generator also makes calls after its result
	}
}

// openStreams returns the streams that an execution is writing or may resume.
func (d *Decision) openStreams(e *state.Execution) (open []*state.Stream) {
	for s := range d.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Attempt == e.Attempt {
			open = append(open, s)
		}
	}
	return open
}

// endStreams ends the streams that an execution has left open.
func (d *Decision) endStreams(e *state.Execution, ending *state.StreamEnd) {
	streams := d.openStreams(e)
	for _, s := range streams {
		d.EndStream(s, ending)
	}
	if len(streams) > 0 && e.Result != nil && e.Result.Type == state.ResultValue {
		d.CloseEventWaits(e, nil) // a generator also waits after its result
	}
}

// settleStreams updates the streams of an execution that has its result. After a value, the process
// may continue writing. The execution then keeps its lease, so that the streams end if the node is
// lost. After a suspension it has no streams; see transferStreams.
func (d *Decision) settleStreams(e *state.Execution) {
	reason := query.StreamAbandoned
	switch r := e.Result; r.Type {
	case state.ResultValue:
		for _, s := range d.openStreams(e) {
			if s.Paused { // not reopened
				d.EndStream(s, &state.StreamEnd{Reason: query.StreamComplete})
			}
		}
		if session := d.Session(e.Session); d.Streaming(e) && e.Lease == 0 && session != nil {
			e.Lease = session.Lease
		}
		return
	case state.ResultError:
		if reason = query.StreamErrored; r.Lost() {
			reason = query.StreamCrashed
		}
	case state.ResultTimeout:
		reason = query.StreamTimeout
	case state.ResultCancelled:
		reason = query.StreamCancelled
	case state.ResultRecurred:
		reason = query.StreamRecurred
	}
	e.Once = e.Once || e.Result.Lost() && query.HasOpenedStream(&d.View, e) // a durable workflow does not call it again either
	d.endStreams(e, &state.StreamEnd{Reason: reason})
}

// Streaming reports whether an execution has returned its value and is still writing a stream.
func (d *Decision) Streaming(e *state.Execution) bool {
	return e.Result != nil && e.Result.Type == state.ResultValue && len(d.openStreams(e)) > 0
}

// CancelStreams cancels a streaming execution, or the attempt that continues its streams. It has no
// effect on other executions.
func (d *Decision) CancelStreams(e *state.Execution, reason string) {
	if e.Result == nil || e.Result.Type != state.ResultValue {
		return
	}
	if len(d.openStreams(e)) > 0 {
		d.endStreams(e, &state.StreamEnd{Reason: query.StreamCancelled})
		d.Emit(EventAbort, e.Session, e.ID())
		return
	}
	for s := range d.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Workspace == e.Workspace && s.Attempt > e.Attempt {
			d.Cancel(d.Execution(s.Writer()), reason)
			return
		}
	}
}

// ReportUnfinishedGenerator fails the run of a durable workflow with yield whose stream has ended
// before its function did. The workflow's result is the stream, and results never change, so the
// failure is recorded as another attempt. It is not retried, because readers hold the old stream.
func (d *Decision) ReportUnfinishedGenerator(e *state.Execution, id state.StreamID) {
	s, step := d.Stream(id), d.Step(id.StepID)
	if e.Step != 1 || !step.Durable || !query.ReturnedStream(e, id) || d.IsBeingCancelled(e) || d.Archived(e.Workspace) {
		return
	}
	var cause string
	switch s.End.Reason {
	case query.StreamAbandoned:
		cause = "it was lost with its node"
	case query.StreamCrashed:
		cause = "its process crashed"
	case query.StreamTimeout:
		cause = "it timed out"
	case query.StreamCancelled:
		if d.Run(e.Run).Parent != "" {
			return // its caller has chosen to stop reading
		}
		cause = "its stream had no reader"
	case query.StreamErrored:
		cause = "it raised an exception"
	default:
		return
	}
	failure := s.End.Error
	if s.End.Reason != query.StreamErrored || failure == nil {
		if failure != nil {
			cause += " (" + failure.Message + ")"
		}
		failure = &state.Error{Type: errorInternal, Message: "the remaining work of " + e.Target + " has not run, because " + cause +
			". A workflow with yield is not resumed: rerun it and read its stream, and move the yield to a task"}
	}
	failed := d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	failed.CreatedAt, failed.Failures, failed.Wait = e.CreatedAt, e.Failures, state.WaitNone
	MarkReplay(e, failed)
	d.End(failed, &state.Result{Type: state.ResultError, Error: failure}, nil, 0)
}
