package agent

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// The caller of a lost execution receives the reason for the loss.
func TestLostExecutionOutcomeHasReason(t *testing.T) {
	out, err := new(execution).values.outcome(0, &state.Result{Type: state.ResultAbandoned, Reason: "node c died"})
	if err != nil || out.Status != protocol.StatusAbandoned || out.Error == nil || out.Error.Message != "node c died" {
		t.Errorf("the outcome is %+v, %v", out, err)
	}
}

func TestCallerLearnsThatARunHasExpired(t *testing.T) {
	for reason, isShown := range map[string]bool{state.ReasonExpired.Text() + "3s": true, "an ancestor was cancelled": false} {
		out, err := new(execution).values.outcome(0, &state.Result{Type: state.ResultCancelled, Reason: reason})
		if err != nil || out.Status != protocol.StatusCancelled || (out.Error != nil) != isShown {
			t.Errorf("%s: the outcome is %+v, %v", reason, out, err)
		}
	}
}
