package core

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Reasons for the end of a stream, as reported to readers.
const (
	StreamComplete  = "complete"
	StreamErrored   = "errored"
	StreamCancelled = "cancelled"
	StreamAbandoned = "abandoned"
	StreamCrashed   = "crashed"
	StreamTimeout   = "timeout"
	StreamRecurred  = "recurred"
)

// MaxStreams is the maximum number of streams that an execution may write.
const MaxStreams = 1000

// OpenStream opens a stream for a running execution to write. After a suspension, it reopens the
// stream that was previously opened at the same position.
type OpenStream struct {
	Session, Execution string
	// Position is the sequence number of the request within the execution, from 0. It identifies
	// duplicates.
	Position int
}

func (r *OpenStream) SessionField() *string { return &r.Session }

func (r *OpenStream) Decide(d *Decision) (Response, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	s := &state.Stream{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Attempt: e.Attempt, Position: r.Position}
	exists, opened := false, 0
	for other := range d.StreamsByStep(e.ID().StepID()) {
		if other.Attempt == e.Attempt && other.Position == r.Position {
			*s, exists = *other, true
			break
		}
		if s.Index = max(s.Index, other.Index+1); other.Attempt == e.Attempt {
			opened++
		}
	}
	if !exists && opened >= MaxStreams {
		return Response{}, Refuse(CodeTooLarge, "execution %s has opened %d streams, which is the maximum: write the others in separate tasks", e.ID(), MaxStreams)
	}
	if !exists || s.Paused {
		s.Paused = false
		d.Put(s)
	}
	return Response{Stream: s.ID().String(), Length: d.StreamLength(s.ID()), Ended: s.End != nil}, nil
}

// WriteStream appends items to a stream, ends it, or both. It may arrive after the execution's
// result, because the process keeps running as long as it has streams to write.
type WriteStream struct {
	Session, Execution string
	Index              int
	// First is the index of the first of Items. Items that the stream already has are duplicates.
	First  int64
	Items  []state.Value
	Ending *state.StreamEnd
	// AfterSIGTERM is as in ReportResult, for the generator.
	AfterSIGTERM bool `codec:",omitempty"`
}

func (r *WriteStream) SessionField() *string { return &r.Session }

func (r *WriteStream) Decide(d *Decision) (Response, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if e == nil || err != nil && (e.Result == nil || e.Result.Type != state.ResultValue) {
		return Response{}, err
	}
	s := d.Stream(state.StreamID{StepID: e.ID().StepID(), Index: r.Index})
	if s == nil || s.Attempt != e.Attempt || s.Paused {
		return Response{}, Refuse(CodeFenced, "execution %s is not the writer of stream %d of its step", r.Execution, r.Index)
	}
	length := d.StreamLength(s.ID())
	if r.First+int64(len(r.Items)) <= length && (r.Ending == nil || s.End != nil) {
		return Response{}, nil // a duplicate
	}
	if s.End != nil {
		return Response{}, Refuse(CodeFenced, "stream %s has ended (%s)", s.ID(), s.End.Reason)
	}
	if r.First > length {
		return Response{}, Refuse(CodeBadRequest, "stream %s has %d items, so the next one cannot be number %d", s.ID(), length, r.First)
	}
	if items := r.Items[min(length-r.First, int64(len(r.Items))):]; len(items) > 0 {
		if items, err = d.ResolveAll(e.Workspace, items); err != nil {
			return Response{}, err
		}
		d.putChunk(s.ID(), &state.Chunk{First: length, Items: items})
	}
	if r.Ending != nil {
		d.endStream(s, r.Ending)
		d.reportUnfinishedGenerator(e, s.ID())
	}
	if r.AfterSIGTERM {
		d.distrustResult(e)
	}
	return Response{}, nil
}

func (d *Decision) endStream(s *state.Stream, ending *state.StreamEnd) {
	ended := *s
	ended.End = ending
	d.Put(&ended)
	d.wakeReaders(s.ID())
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

// transferStreams transfers the streams of a suspended execution to the next attempt, which reopens
// all of them, including those that have ended.
func (d *Decision) transferStreams(e, next *state.Execution) {
	for _, s := range slices.Collect(d.StreamsByStep(e.ID().StepID())) {
		if s.Attempt == e.Attempt {
			transferred := *s
			transferred.Attempt, transferred.Paused = next.Attempt, true
			d.Put(&transferred)
		}
	}
}

// endStreams ends the streams that an execution has left open.
func (d *Decision) endStreams(e *state.Execution, ending *state.StreamEnd) {
	streams := d.openStreams(e)
	for _, s := range streams {
		d.endStream(s, ending)
	}
	if len(streams) > 0 && e.Result != nil && e.Result.Type == state.ResultValue {
		d.CloseEventWaits(e, nil) // a generator also waits after its result
	}
}

// StreamEnding returns the reason why a stream has ended, or nil while more items may follow. If
// the writer itself failed, its error is the stream's error. If the writer ended in another way
// before its stream did, the error names the step and describes what happened.
func StreamEnding(v *state.View, s *state.Stream) *state.StreamEnd {
	if s.End == nil || s.End.Reason == StreamComplete || s.End.Reason == StreamErrored && s.End.Error != nil {
		return s.End
	}
	ending, e := *s.End, v.Execution(s.Writer())
	switch {
	case e == nil:
	case ending.Reason != StreamErrored:
		message := fmt.Sprintf("%s/%s (%s) did not finish its stream", e.Module, e.Target, e.ID().StepID())
		if ending.Error != nil {
			message += ": " + ending.Error.Message
		} else if e.Result != nil && lossReason(e.Result) != "" {
			message += ": " + lossReason(e.Result)
		}
		ending.Error = streamError(message)
	case e.Result != nil:
		ending.Error = e.Result.Error
	}
	return &ending
}

// streamError returns the error for a stream whose writer did not raise one, or nil if reason is
// empty.
func streamError(reason string) *state.Error {
	if reason == "" {
		return nil
	}
	return &state.Error{Message: reason}
}

// settleStreams updates the streams of an execution that has its result. After a value, the process
// may continue writing. The execution then keeps its lease, so that the streams end if the node is
// lost. After a suspension it has no streams; see transferStreams.
func (d *Decision) settleStreams(e *state.Execution) {
	reason := StreamAbandoned
	switch r := e.Result; r.Type {
	case state.ResultValue:
		for _, s := range d.openStreams(e) {
			if s.Paused { // not reopened
				d.endStream(s, &state.StreamEnd{Reason: StreamComplete})
			}
		}
		if session := d.Session(e.Session); d.Streaming(e) && e.Lease == 0 && session != nil {
			e.Lease = session.Lease
		}
		return
	case state.ResultError:
		if reason = StreamErrored; r.Lost() {
			reason = StreamCrashed
		}
	case state.ResultTimeout:
		reason = StreamTimeout
	case state.ResultCancelled:
		reason = StreamCancelled
	case state.ResultRecurred:
		reason = StreamRecurred
	}
	e.Once = e.Once || e.Result.Lost() && HasOpenedStream(&d.View, e) // a durable workflow does not call it again either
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
		d.endStreams(e, &state.StreamEnd{Reason: StreamCancelled})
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

// HasTruncatedStream reports whether an execution returned a value with a stream that ended
// prematurely, so that no other call should reuse the value. Later attempts may have continued the
// stream.
func HasTruncatedStream(v *state.View, e *state.Execution) bool {
	if e.Result == nil {
		return false
	}
	for s := range v.StreamsByStep(e.ID().StepID()) {
		if s.Attempt >= e.Attempt && s.Workspace == e.Workspace && s.End != nil && s.End.Reason != StreamComplete {
			return true
		}
	}
	return false
}

// HasOpenedStream reports whether an execution has opened a stream. The stream's readers would
// never see the items of another attempt, so such an execution is not restarted if it is lost.
func HasOpenedStream(v *state.View, e *state.Execution) bool {
	for s := range v.StreamsByStep(e.ID().StepID()) {
		if s.Attempt == e.Attempt {
			return true
		}
	}
	return false
}

// StreamRefPattern matches the stream references in a value, as the Python package encodes them.
var StreamRefPattern = regexp.MustCompile(`("type": ?"stream", ?"id": ?")([^"]+)"`)

func StreamsIn(values []state.Value) (ids []string) {
	for i := range values {
		for _, m := range StreamRefPattern.FindAllSubmatch(values[i].Data, -1) {
			ids = append(ids, string(m[2]))
		}
	}
	return ids
}
