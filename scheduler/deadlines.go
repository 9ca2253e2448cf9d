package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// deadlinesSchema is the schema number that every node must support before steps record deadlines.
// An older node would ignore them, and so leave them open for a later wait to find.
const deadlinesSchema = 4

// deadlineClock returns the log time for History.Now, or 0 if deadlines cannot be recorded.
func deadlineClock(v *state.View) int64 {
	if v.Schema() < deadlinesSchema && len(outdatedNodes(v, deadlinesSchema)) > 0 {
		return 0
	}
	return v.Time()
}

// ArrivedAt returns the log time at which the response to an input counts as having arrived, for
// comparison with a deadline. An event may have been queued, and a timer may have fired late.
func ArrivedAt(in *state.Input) int64 {
	switch in.Response.Type {
	case state.ResponseEvent:
		return in.Event.SentAt
	case state.ResponseTimedOut:
		return in.Event.Deadline
	}
	return in.Response.CreatedAt
}
