package query

import (
	"bytes"
	"fmt"
	"regexp"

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
		} else if e.Result != nil && LossReason(e.Result) != "" {
			message += ": " + LossReason(e.Result)
		}
		ending.Error = StreamError(message)
	case e.Result != nil:
		ending.Error = e.Result.Error
	}
	return &ending
}

// StreamError returns the error for a stream whose writer did not raise one, or nil if reason is
// empty.
func StreamError(reason string) *state.Error {
	if reason == "" {
		return nil
	}
	return &state.Error{Message: reason}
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
		if e := v.Execution(s.Writer()); e != nil && e.CreatedAt == root.CreatedAt && ReturnedStream(e, s.ID()) {
			return e
		}
	}
	return nil
}

// ReturnedStream reports whether the result of an execution is the given stream and nothing else.
func ReturnedStream(e *state.Execution, id state.StreamID) bool {
	if e.Result == nil || e.Result.Value == nil {
		return false
	}
	data := bytes.ReplaceAll(e.Result.Value.Data, []byte(" "), nil)
	return string(data) == `{"type":"stream","id":"`+id.String()+`"}`
}
