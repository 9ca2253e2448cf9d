package leader

import (
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/trace"
	"github.com/coflux-mesh/coflux/scheduler"
)

// traceTurn notes the stages of one turn of the leader's loop for all calls and results in it.
func traceTurn(t *trace.Tracer, decided []*pending, out scheduler.Output, began, proposed time.Time) {
	if t == nil {
		return
	}
	committed := time.Now()
	t.Commits.Observe(committed.Sub(proposed).Seconds())
	for _, e := range out.Events {
		if e.Kind == scheduler.EventAssigned {
			id := e.Execution.String()
			t.Noted(id, "batch_started", began)
			t.Noted(id, "proposed", proposed)
			t.Noted(id, "committed", committed)
		}
	}
	for i, p := range decided {
		switch r := p.request.(type) {
		case *scheduler.SubmitStep:
			t.Noted(out.Replies[i].Answer.ExecutionID, "request_queued", p.at)
		case *scheduler.ReportResult:
			t.Noted(r.Execution, "result_queued", p.at)
			t.Noted(r.Execution, "result_proposed", proposed)
			t.Noted(r.Execution, "result_committed", committed)
		}
	}
}
