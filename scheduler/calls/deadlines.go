package calls

import "github.com/coflux-mesh/coflux/consensus/state"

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
