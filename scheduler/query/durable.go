package query

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// WillRestart reports whether another attempt follows if the execution is lost with its node or its
// process. The length of its lease also depends on this.
func WillRestart(v *state.View, e *state.Execution) bool {
	step := v.Step(e.ID().StepID())
	return !step.Once && (step.Durable || RetriesLeft(v, step, e)) && !HasOpenedStream(v, e)
}

func LossReason(r *state.Result) string {
	if r.Error != nil {
		return r.Error.Message
	}
	return r.Reason
}

// ErrorNondeterminism is the type of the error with which an agent stops a strict execution.
const ErrorNondeterminism = "NondeterminismError"

// AttemptBeforeStop returns the last attempt up to e that was not stopped by a strict run's
// comparison, or the first attempt. Its code is the one that made the recorded calls.
func AttemptBeforeStop(v *state.View, e *state.Execution) *state.Execution {
	for earlier := range EarlierAttempts(v, e) {
		if e.Result == nil || e.Result.Error == nil || e.Result.Error.Type != ErrorNondeterminism {
			break
		}
		e = earlier
	}
	return e
}

// HasCalled reports whether any attempt of a step has made a call, requested human input, or waited
// for or sent an event.
func HasCalled(v *state.View, e *state.Execution) bool {
	for attempt := range v.Attempts(e.ID().StepID()) {
		for range v.Children(attempt.ID()) {
			return true
		}
		for range v.InputsByExecution(attempt.ID()) {
			return true
		}
		for range v.SentEvents(attempt.ID()) {
			return true
		}
	}
	return false
}

// IsProgressCheckpoint reports whether a new value of a checkpoint is progress. The package's own
// checkpoints, except for positions in streams, may change in every attempt.
func IsProgressCheckpoint(name string) bool {
	return !strings.HasPrefix(name, "_") || strings.HasPrefix(name, "_cursor/")
}

// ReturnedAfterSIGTERM returns the warning for a function that has returned after its job's SIGTERM.
func ReturnedAfterSIGTERM(target string) string {
	return target + " returned after SIGTERM, so its result may be incomplete. It is not cached, but a once= key would keep it. " +
		"If it has stopped early, call sys.exit() instead of returning"
}
