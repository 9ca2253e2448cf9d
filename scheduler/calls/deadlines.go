package calls

import "github.com/coflux-mesh/coflux/consensus/state"

// deadlineClock returns the log time for History.Now, or 0 if deadlines cannot be recorded. An
// older node would ignore them, and so leave them open for a later wait to find.
func deadlineClock(v *state.View) int64 {
	if !state.FeatureDeadlines.Available(v) {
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
