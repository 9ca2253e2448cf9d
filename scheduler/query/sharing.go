package query

import "github.com/coflux-mesh/coflux/consensus/state"

// The calls of a target with share_process run concurrently in one process, which uses one slot.
// The leader counts processes as if they were packed tightly. The agent chooses the process.

// Sharing identifies the executions that may share a process on a session. The zero value means
// that an execution has its own.
type Sharing struct {
	Class state.Class // untagged
	Calls int         // the maximum number of calls in a process
}

// processes returns the number of processes that n calls fill.
func (s Sharing) processes(n int) int {
	if s.Calls == 0 {
		return n
	}
	return (n + s.Calls - 1) / s.Calls
}

// SharedCalls counts the executions with one Sharing on a session.
type SharedCalls struct {
	Running int // those that are not blocked in a wait
	Roots   int // the live root executions, blocked ones included
}

// Count adds to the numbers of running and of root executions.
func (s *SoftSession) Count(sharing Sharing, running, roots int) {
	old := s.Shared[sharing]
	now := SharedCalls{old.Running + running, old.Roots + roots}
	s.Running += sharing.processes(now.Running) - sharing.processes(old.Running)
	s.Roots += sharing.processes(now.Roots) - sharing.processes(old.Roots)
	switch {
	case sharing.Calls == 0:
	case now == SharedCalls{}:
		delete(s.Shared, sharing)
	case s.Shared == nil:
		s.Shared = map[Sharing]SharedCalls{sharing: now}
	default:
		s.Shared[sharing] = now
	}
}

// SharedTargets holds the share_process options of a session's targets, by untagged class.
type SharedTargets map[state.Class]int

// SharedTargetsOf returns the SharedTargets of a session, which may be nil.
func SharedTargetsOf(s *state.Session) (targets SharedTargets) {
	if s == nil {
		return nil
	}
	for i := range s.Targets {
		if t := &s.Targets[i]; t.SharedCalls > 1 {
			if targets == nil {
				targets = SharedTargets{}
			}
			targets[t.Class(s.Workspace)] = t.SharedCalls
		}
	}
	return targets
}

// SharingOf returns how an execution shares its process.
func (t SharedTargets) SharingOf(v *state.View, e *state.Execution) Sharing {
	if t == nil {
		return Sharing{}
	}
	class := e.Class().Untagged()
	if t[class] == 0 || NeedsOwnProcess(v, e) {
		return Sharing{}
	}
	return Sharing{class, t[class]}
}

// NeedsOwnProcess reports whether an execution runs alone, whatever its target declares. The cause
// of a crash is unknown, so every call that was in the process is tried alone. The one that has
// caused it then takes no others with it.
func NeedsOwnProcess(v *state.View, e *state.Execution) bool {
	// A stub or an earlier version of the code may have set these options.
	if s := v.Step(e.ID().StepID()); s == nil || s.Once || s.Items > 0 || s.Lease > 0 || e.CleanupTimeout > 0 || len(e.Reuse) > 0 {
		return true
	}
	if e.Attempt == 1 {
		return false
	}
	for earlier := range EarlierAttempts(v, e) {
		if e.Attempt-earlier.Attempt > maxLossHistory {
			break
		}
		if r := earlier.Result; r != nil && r.Error != nil && r.Error.Crashed {
			return true
		}
	}
	return false
}
