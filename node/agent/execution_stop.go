package agent

import (
	"sync/atomic"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// stopper fails an execution with an error that its code cannot catch, and kills its process.
type stopper struct {
	*assignment
	cleanup  *cleanup
	effects  *effects
	values   *executionValues
	reporter *reporter

	diverged atomic.Bool // a strict run has stopped the execution
}

// failWithBug fails the execution after a panic, and kills its process.
func (s *stopper) failWithBug(err error) {
	bug := &state.Error{Type: protocol.TypeInternal, Message: panics.BugMessage + err.Error()}
	s.reporter.report(state.Result{Type: state.ResultError, Error: bug})
	s.cfg.Runner.Kill(s.id)
}

// HasDiverged implements protocol.StrictCaller.
func (s *stopper) HasDiverged() bool { return s.diverged.Load() }

// failStrict ends the execution with an error that its code cannot catch and that is not retried.
func (s *stopper) failStrict(message string) { s.stop(message, "") }

// failChanged is like failStrict, and also stops the execution's strict callers.
func (s *stopper) failChanged(message string) { s.stop(message, state.ReasonChangedCode.Text()) }

func (s *stopper) stop(message, reason string) {
	s.abortWith(query.ErrorNondeterminism, message, reason)
}

// abortWith reports an error of the given type that is not retried, and kills the process.
func (s *stopper) abortWith(errorType, message, reason string) {
	s.reporter.report(state.Result{
		Type:   state.ResultError,
		Reason: reason,
		Error: &state.Error{
			Type:      errorType,
			Message:   s.values.scope.Mask().Text(message),
			Retryable: new(false),
			Location:  s.values.location(),
		},
	})
	s.diverged.Store(true)
	s.cfg.Runner.Kill(s.id)
}

// stopWithUnknown fails the execution if it must not receive an outcome, and reports whether it did so.
// That ends the callers of a task with on_unknown="stop". See scheduler/query/once_stops.go.
func (s *stopper) stopWithUnknown(o *wire.Outcome) bool {
	switch {
	case o.Stop != "":
		s.effects.do(func() { s.failUnknown(o.Stop) })
	case o.Result.ReasonCode() == state.ReasonUnknownCall && o.Result.Error != nil:
		s.effects.do(func() { s.failUnknown(o.Result.Error.Message) })
	default:
		return false
	}
	return true
}

// stopCleanup fails the execution if its clean-up would act on a guess, and reports whether it did so. A
// workflow that makes no call after its interruption needs no stop. It is called only from the effects queue.
func (s *stopper) stopCleanup() bool {
	if s.cleanup.stop != "" {
		s.failUnknown(s.cleanup.stop)
	}
	return s.cleanup.stop != ""
}

// failUnknown fails the execution with a result of query.CallerStop. It is called only from the effects queue.
func (s *stopper) failUnknown(message string) {
	s.abortWith(query.ErrorEffectUnknown, message, state.ReasonUnknownCall.Text())
}
