package scheduler_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A call has its own trace context or its caller's, and the context never affects matching.
func TestTraceContextOfCalls(t *testing.T) {
	t.Parallel()
	const request = "00-0123456789abcdef0123456789abcdef-1111111111111111-01 a=1"
	const span = "00-0123456789abcdef0123456789abcdef-2222222222222222-01"
	r := rig.New(t)
	submission := rig.SubmitRun(r.Workspace(), r.Now)
	submission.Trace = request
	r.Session("S1", 8)
	root := r.OK(submission)
	for i, c := range []struct {
		target      string
		given, want state.TraceContext
	}{
		{"traced", span, span},
		{"traced", request, span}, // it is memoized
		{"plain", "", request},
		{"invalid", "00-xyz", request},
	} {
		call := r.OK(&calls.SubmitStep{Session: "S1", Parent: root.ExecutionID, Number: int64(i + 1), Module: "m", Target: c.target, Type: state.TypeTask,
			Memo: &calls.Memo{Params: query.Params{All: true}}, CallOptions: calls.CallOptions{Trace: c.given}})
		if got := r.Store.View().Step(r.Execution(call.ExecutionID).ID().StepID()).Trace; got != c.want {
			t.Errorf("call %d has the context %q, want %q", i+1, got, c.want)
		}
	}
}
