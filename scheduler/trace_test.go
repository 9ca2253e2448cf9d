package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A call has its own trace context or its caller's, and the context never affects matching.
func TestTraceContextOfCalls(t *testing.T) {
	t.Parallel()
	const request = "00-0123456789abcdef0123456789abcdef-1111111111111111-01 a=1"
	const span = "00-0123456789abcdef0123456789abcdef-2222222222222222-01"
	r := newRig(t)
	submission := submitRun(r.workspace(), r.now)
	submission.Trace = request
	r.session("S1", 8)
	root, schema := r.ok(submission), r.store.View().Schema()
	for i, c := range []struct {
		target      string
		given, want state.TraceContext
	}{
		{"traced", span, span},
		{"traced", request, span}, // it is memoized
		{"plain", "", request},
		{"invalid", "00-xyz", request},
	} {
		call := r.ok(&SubmitStep{Session: "S1", Parent: root.ExecutionID, Number: int64(i + 1), Module: "m", Target: c.target, Type: state.TypeTask,
			Memo: &Memo{Params: Params{All: true}}, CallOptions: CallOptions{Trace: c.given}})
		if got := r.store.View().Step(r.execution(call.ExecutionID).ID().StepID()).Trace; got != c.want {
			t.Errorf("call %d has the context %q, want %q", i+1, got, c.want)
		}
	}
	if got := r.store.View().Schema(); got != schema || got > 4 { // 0.3.0 has schema 4, and no tracing
		t.Errorf("the schema is %d, which prevents a rollback", got)
	}
}
