package executions_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/google/go-cmp/cmp"
)

func TestFirstResultWins(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Now += 5
	r.OK(rig.ReportValue("S1", root, "1"))
	if diff := cmp.Diff([]string{"finished  " + root}, r.Events()); diff != "" {
		t.Error(diff)
	}
	r.Now += 5
	r.OK(rig.ReportValue("S1", root, "2")) // accepted silently, so the agent can discard it
	r.OK(&executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError}})
	if len(r.Last.Events) != 0 {
		t.Errorf("a second result emitted %v", r.Events())
	}
	e := r.Execution(root)
	if string(e.Result.Value.Data) != "1" || e.CompletedAt != rig.Start+5 {
		t.Errorf("execution is %+v, result %+v", e, e.Result)
	}
	if got := query.Outcome(r.Store.View(), e.ID()); got != e.Result {
		t.Errorf("outcome is %+v", got)
	}
}

func TestResultRefusals(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Session("S2", 1)
	r.Refused(core.CodeFenced, rig.ReportValue("S2", root, "1"))
	r.Refused(core.CodeFenced, rig.ReportValue("S9", root, "1"))
	r.Refused(core.CodeFenced, rig.ReportValue("S1", "Rnone:1:1", "1"))
	r.Refused(core.CodeBadRequest, rig.ReportValue("S1", "nonsense", "1"))
	r.Refused(core.CodeBadRequest, &executions.ReportResult{Session: "S1", Execution: root})
	r.Refused(core.CodeBadRequest, &executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: 99}})
	r.Refused(core.CodeTooLarge, rig.ReportValue("S1", root, string(make([]byte, state.MaxEntry))))
	if r.Result(root) != "none" {
		t.Errorf("result is %s", r.Result(root))
	}
}

func TestEffectOfParentResultOnChildren(t *testing.T) {
	t.Parallel()
	for result, want := range map[state.ResultType]string{
		state.ResultValue: "none", state.ResultError: "none", state.ResultAbandoned: "none",
		state.ResultTimeout: "cancelled", state.ResultCancelled: "cancelled",
	} {
		t.Run(result.String(), func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			child := r.OK(rig.Call("S1", root, 1)).ExecutionID
			r.OK(&executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: result}})
			r.Drain()
			if got := [2]string{r.Result(root), r.Result(child)}; got != [2]string{result.String(), want} {
				t.Errorf("parent and child results are %v", got)
			}
		})
	}
}
