package core

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// reportUnfinishedGenerator fails the run of a durable workflow with yield whose stream has ended
// before its function did. The workflow's result is the stream, and results never change, so the
// failure is recorded as another attempt. It is not retried, because readers hold the old stream.
func (d *Decision) reportUnfinishedGenerator(e *state.Execution, id state.StreamID) {
	s, step := d.Stream(id), d.Step(id.StepID)
	if e.Step != 1 || !step.Durable || !returnedStream(e, id) || d.IsBeingCancelled(e) || d.Archived(e.Workspace) {
		return
	}
	var cause string
	switch s.End.Reason {
	case StreamAbandoned:
		cause = "it was lost with its node"
	case StreamCrashed:
		cause = "its process crashed"
	case StreamTimeout:
		cause = "it timed out"
	case StreamCancelled:
		if d.Run(e.Run).Parent != "" {
			return // its caller has chosen to stop reading
		}
		cause = "its stream had no reader"
	case StreamErrored:
		cause = "it raised an exception"
	default:
		return
	}
	failure := s.End.Error
	if s.End.Reason != StreamErrored || failure == nil {
		if failure != nil {
			cause += " (" + failure.Message + ")"
		}
		failure = &state.Error{Type: errorInternal, Message: "the remaining work of " + e.Target + " has not run, because " + cause +
			". A workflow with yield is not resumed: rerun it and read its stream, and move the yield to a task"}
	}
	failed := d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	failed.CreatedAt, failed.Failures, failed.Wait = e.CreatedAt, e.Failures, state.WaitNone
	markReplay(e, failed)
	d.End(failed, &state.Result{Type: state.ResultError, Error: failure}, nil, 0)
}

// reportEndedGenerator calls reportUnfinishedGenerator for a stream that ended before the result
// arrived. A generator runs in its own thread, so either may come first.
func (d *Decision) reportEndedGenerator(id state.ExecutionID) {
	if id.Step != 1 || !d.Step(id.StepID()).Durable {
		return
	}
	for _, s := range slices.Collect(d.StreamsByStep(id.StepID())) {
		if s.Attempt == id.Attempt && s.End != nil {
			d.reportUnfinishedGenerator(d.Execution(id), s.ID())
		}
	}
}

// RaisedGenerator returns the attempt whose generator has raised the exception that root records, or
// nil if root is any other attempt. Its stream has the items, followed by that exception.
func RaisedGenerator(v *state.View, root *state.Execution) *state.Execution {
	if root.Session != "" || root.Result == nil || root.Result.Type != state.ResultError {
		return nil
	}
	for s := range v.StreamsByStep(root.ID().StepID()) {
		if s.Attempt != root.Attempt-1 || s.End == nil || s.End.Reason != StreamErrored {
			continue
		}
		if e := v.Execution(s.Writer()); e != nil && e.CreatedAt == root.CreatedAt && returnedStream(e, s.ID()) {
			return e
		}
	}
	return nil
}

// returnedStream reports whether the result of an execution is the given stream and nothing else.
func returnedStream(e *state.Execution, id state.StreamID) bool {
	if e.Result == nil || e.Result.Value == nil {
		return false
	}
	data := bytes.ReplaceAll(e.Result.Value.Data, []byte(" "), nil)
	return string(data) == `{"type":"stream","id":"`+id.String()+`"}`
}
