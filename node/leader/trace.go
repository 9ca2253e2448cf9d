package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/trace"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// traceBatch records the stages of one iteration of the leader's loop for all calls and results in
// the batch.
func traceBatch(t *trace.Tracer, decided []*pending, out core.Output, started, proposed time.Time) {
	if t == nil {
		return
	}
	committed := time.Now()
	t.Commits.Observe(committed.Sub(proposed).Seconds())
	for _, e := range out.Events {
		if e.Kind == core.EventAssigned {
			id := e.Execution.String()
			t.RecordAt(id, "batch_started", started)
			t.RecordAt(id, "proposed", proposed)
			t.RecordAt(id, "committed", committed)
		}
	}
	for i, p := range decided {
		switch r := p.request.(type) {
		case *calls.SubmitStep:
			t.RecordAt(out.Replies[i].To(r).Response.ExecutionID, "request_queued", p.at)
		case *executions.ReportResult:
			t.RecordAt(r.Execution, "result_queued", p.at)
			t.RecordAt(r.Execution, "result_proposed", proposed)
			t.RecordAt(r.Execution, "result_committed", committed)
		}
	}
}
