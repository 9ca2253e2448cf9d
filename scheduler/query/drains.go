package query

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// drainedSessionFor returns the drained session that accepts an execution. A drained session does
// so if no other session can run the execution and it is running one of the execution's direct or
// indirect callers. Unlike a stop, a drain has no time limit and does not move durable workflows.
func drainedSessionFor(v *state.View, e *state.Execution) *state.Session {
	for caller := callerOf(v, e); caller != nil; caller = callerOf(v, caller) {
		if s := v.Session(caller.Session); s != nil && s.Drained && s.OpenOrDrained() && !refusesOwnCalls(s) && (caller.Result == nil || WritesStreams(v, caller)) && onlyEligible(v, s, e) {
			return s
		}
	}
	return nil
}

// refusesOwnCalls reports whether a full disk also holds back the calls that a session's executions
// wait for. If those executions have filled it, that would be a deadlock.
func refusesOwnCalls(s *state.Session) bool { return s.WaitsForDisk() && !s.FullDisk.InUse }

// DescribeFullDisk explains why a session waits for disk space.
func DescribeFullDisk(s *state.Session) string {
	return fmt.Sprintf("the disk of worker %s is full, so it takes no work until %d MiB are free in %s", s.NodeName, (s.FullDisk.Needed+1<<20-1)>>20, s.FullDisk.Directory)
}

// DrainingReason returns a message suffix that explains why the sessions' nodes accept no new work.
func DrainingReason(sessions []*state.Session) string {
	if i := slices.IndexFunc(sessions, (*state.Session).WaitsForDisk); i >= 0 {
		return "are unavailable: " + DescribeFullDisk(sessions[i]) + ". Free some space, or restart it with another TMPDIR"
	}
	if i := slices.IndexFunc(sessions, (*state.Session).OpenOrDrained); i >= 0 {
		return "are drained: run 'coflux nodes back " + sessions[i].NodeName + "' to end the drain"
	}
	return "are being stopped"
}
