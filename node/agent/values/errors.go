package values

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// ResultToState converts a result without a value to a state.Result.
func ResultToState(r protocol.Result) state.Result {
	if r.Timeout {
		return state.Result{Type: state.ResultTimeout}
	}
	if r.Error == nil {
		return state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("null")}}
	}
	out := &state.Error{Type: r.Error.Type, Message: r.Error.Message, Retryable: r.Error.Retryable, Crashed: r.Error.Crashed, Pickle: r.Error.Pickled}
	for _, f := range r.Error.Frames {
		out.Frames = append(out.Frames, state.Frame(f))
	}
	result := state.Result{Type: state.ResultError, Error: truncateError(out)}
	if r.Error.Shortage == confine.ResourceDisk {
		result.Reason = state.ReasonFilledDisk.Text()
	}
	switch state.ErrorKind(r.Error.Kind) {
	case state.ErrorEffectUnknown:
		result.Reason = state.ReasonEffectUnknown.Text()
	case state.ErrorEffectRefused:
		result.Reason = state.ReasonEffectRefused.Text()
	}
	return result
}

// These constants limit the size of an error in the state.
const (
	maxErrorText   = 16 << 10
	maxErrorFrames = 60
)

// truncateError shortens an error that is too large for the state, keeping both ends of the message
// and of the traceback.
func truncateError(e *state.Error) *state.Error {
	e.Type = TruncateMiddle(e.Type, 1<<10)
	e.Message = TruncateMiddle(e.Message, maxErrorText)
	if len(e.Pickle) > maxErrorText {
		e.Pickle = "" // useless if truncated
	}
	if n := len(e.Frames); n > maxErrorFrames {
		half := maxErrorFrames / 2
		gap := state.Frame{Name: fmt.Sprintf("... %d frames omitted ...", n-maxErrorFrames)}
		e.Frames = append(append(append([]state.Frame{}, e.Frames[:half]...), gap), e.Frames[n-half:]...)
	}
	for i := range e.Frames {
		f := &e.Frames[i]
		f.File = TruncateMiddle(f.File, 1<<10)
		f.Name = TruncateMiddle(f.Name, 1<<10)
		f.Code = TruncateMiddle(f.Code, 1<<10)
	}
	return e
}

func TruncateMiddle(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return fmt.Sprintf("%s ... (%d bytes omitted) ... %s", s[:n/2], len(s)-n, s[len(s)-n/2:])
}

// ErrorToPython converts an error to the form that the callers of the failed execution receive.
func ErrorToPython(e *state.Error) *protocol.Error {
	if e == nil {
		return nil
	}
	out := &protocol.Error{Type: e.Type, Message: e.Message, Crashed: e.Crashed, Retryable: e.Retryable, Pickled: e.Pickle, Location: e.Location}
	for _, f := range e.Frames {
		out.Frames = append(out.Frames, protocol.Frame(f))
	}
	return out
}
