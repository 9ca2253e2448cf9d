package why

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func (ex *Explainer) describeStream(s *state.Stream) string {
	return fmt.Sprintf(" stream %s (items so far: %d)", s.ID(), ex.view.StreamLength(s.ID()))
}

// streamingCauses returns a cause for each stream that an execution with a result is still writing.
func (ex *Explainer) streamingCauses(e *state.Execution) (causes []Cause) {
	for s := range ex.view.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Attempt == e.Attempt {
			causes = append(causes, Cause{Kind: CauseRunning, Execution: e, Reason: fmt.Sprintf("has returned on %s and is writing%s. "+
				"Without a buffer, it produces the next item when a reader requests it", ex.nodeName(e), ex.describeStream(s))})
		}
	}
	return causes
}

// RunStreamingCauses returns causes for the executions of a run that have their results but are
// still writing streams.
func (ex *Explainer) RunStreamingCauses(run string) (causes []Cause) {
	for e := range ex.view.RunExecutions(run, 0) {
		if e.Result != nil && e.Lease > 0 {
			causes = append(causes, ex.streamingCauses(e)...)
		}
		if len(causes) >= maxCauses {
			causes[0].Truncated = true
			break
		}
	}
	return causes
}
