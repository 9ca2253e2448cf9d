package repair

import (
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// retryNowBatch is the number of attempts that one RetryNow changes.
const retryNowBatch = 200

// RetryNow ends the delays of the retries of a run. It applies only to calls that had failed by a log
// time, so it can be repeated, and must be while RetryResponse.More is set.
type RetryNow struct {
	Workspace, Run string
	// Group selects the calls with one error, unless it is "".
	Group    string
	FailedBy int64
}

func (r *RetryNow) Decide(d *core.Decision) (RetryResponse, error) {
	changed := 0
	for e := range d.Retrying(r.Workspace, r.Run) {
		if e.Due || e.ExecuteAfter <= d.Now || HappenedSince(e.CreatedAt, r.FailedBy, d.Now) {
			continue
		}
		retry, ok := why.RetryOf(&d.View, e, d.Now)
		if !ok || r.Group != "" && retry.GroupID() != r.Group {
			continue
		}
		if changed++; changed > retryNowBatch {
			return RetryResponse{More: true}, nil
		}
		due := *e
		due.ExecuteAfter = d.Now // its timer does the rest
		d.Put(&due)
	}
	return RetryResponse{}, nil
}
