package deploy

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
	return &apitype.QueuedRuns{Moved: b.Moved, Movable: b.Movable, Staying: stayingRuns(b.Staying)}
}

// startedRuns returns what is left on the backlog.LeftVersions of a deployment, or nil.
func startedRuns(v *state.View, d *state.Deployment, restored int) *apitype.StartedRuns {
	s := backlog.CountStarted(v, d, restored)
	if len(s.Versions) == 0 {
		return nil
	}
	return &apitype.StartedRuns{Versions: s.Versions, Movable: s.Movable, Moving: s.Moving, Staying: stayingRuns(s.Staying), Changed: s.Changed}
}

func stayingRuns(staying []backlog.StayingRuns) []apitype.StayingRuns {
	doc := []apitype.StayingRuns{}
	for _, s := range staying {
		doc = append(doc, apitype.StayingRuns{Code: s.Reason.Code, Reason: s.Reason.Message, Count: s.Count, RunID: s.Run})
	}
	return doc
}
