package core

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// FactsOf returns the facts of an execution. Older versions record none, so this is the one place
// that derives them from the text of a result.
func FactsOf(e *state.Execution) (facts state.Facts) {
	if e.Facts != nil {
		facts = *e.Facts
	}
	switch r := e.Result; {
	case r == nil:
	case r.Type == state.ResultCancelled && facts.CancelledBy == "":
		facts.CancelledBy = r.CancelledBy()
	case r.Error == nil || facts.Raised != "":
	case strings.HasSuffix(r.Error.Type, "TimeoutError"):
		facts.Raised = state.ErrorTimeout
	case strings.HasSuffix(r.Error.Type, "ExecutionCancelled"):
		facts.Raised = state.ErrorCancelled
	}
	return facts
}

// HasReadKey reports whether any attempt of a step, or of one that it has reused, has read its idempotency key.
func HasReadKey(v *state.View, id state.StepID) bool {
	for e := range v.Attempts(id) {
		if e.Facts != nil && e.Facts.KeyRead {
			return true
		}
	}
	reused := ReusedStep(v, id)
	return reused != nil && HasReadKey(v, reused.ID())
}
