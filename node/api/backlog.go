package api

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
)

// queuedRuns returns what a change has done to the queued runs of a deployment or, if that is "", of
// the workspace. It returns nil if it concerns none.
func queuedRuns(before, after *state.View, workspace, deployment string) *apitype.QueuedRuns {
	b := backlog.CountBacklog(before, after, workspace, deployment)
	if b.Moved+b.Movable+len(b.Staying) == 0 {
		return nil
	}
	doc := &apitype.QueuedRuns{Moved: b.Moved, Movable: b.Movable, Staying: []apitype.StayingRuns{}}
	for _, s := range b.Staying {
		doc.Staying = append(doc.Staying, apitype.StayingRuns{Code: s.Reason.Code, Reason: s.Reason.Message, Count: s.Count, RunID: s.Run})
	}
	return doc
}
