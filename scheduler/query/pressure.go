package query

import "github.com/coflux-mesh/coflux/consensus/state"

// This file has what placement needs to keep the reserves of nodes (../../node/RULES.md 18).

// IsCleanup reports whether e cleans up, or has been called by an execution that does.
func IsCleanup(v *state.View, e *state.Execution) bool {
	for ; e != nil; e = callerOf(v, e) {
		if s := v.Step(e.ID().StepID()); e.Interruption != nil || s != nil && s.Cleanup {
			return true
		}
	}
	return false
}

// FilledSession returns the session to which e is confined, because an earlier attempt was filling that
// node's disk. It returns nil if there was none, or if that node cannot run e any more.
func FilledSession(v *state.View, e *state.Execution) *state.Session {
	node := filledNode(v, e)
	if node == "" {
		return nil
	}
	for _, s := range CapableSessions(v, e) {
		if s.Node == node {
			return s
		}
	}
	return nil
}

// filledNode searches the failed attempts immediately before e. A rerun is not one of their retries.
func filledNode(v *state.View, e *state.Execution) string {
	if e.Attempt == 1 {
		return ""
	}
	for earlier := range EarlierAttempts(v, e) {
		isRetried := earlier.Result != nil && earlier.Result.Retry != 0
		if !isRetried || e.Attempt-earlier.Attempt > maxLossHistory {
			break
		}
		if earlier.Result.ReasonCode() == state.ReasonFilledDisk {
			return earlier.Node
		}
	}
	return ""
}
