package scheduler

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
	if t[class] == 0 || needsOwnProcess(v, e) {
		return Sharing{}
	}
	return Sharing{class, t[class]}
}

// needsOwnProcess reports whether an execution runs alone, whatever its target declares. The cause
// of a crash is unknown, so every call that was in the process is tried alone. The one that has
// caused it then takes no others with it.
func needsOwnProcess(v *state.View, e *state.Execution) bool {
	// A stub or an earlier version of the code may have set these options.
	if s := v.Step(e.ID().StepID()); s == nil || s.Once || s.Items > 0 || s.Lease > 0 || e.CleanupTimeout > 0 || len(e.Reuse) > 0 {
		return true
	}
	if e.Attempt == 1 {
		return false
	}
	for earlier := range earlierAttempts(v, e) {
		if e.Attempt-earlier.Attempt > maxLossHistory {
			break
		}
		if r := earlier.Result; r != nil && r.Error != nil && r.Error.Crashed {
			return true
		}
	}
	return false
}

// hasRoom reports whether the agent may be able to take an execution: in a free slot, or in a shared
// process.
func (c *candidate) hasRoom() bool {
	if c.free() {
		return true
	}
	for sharing, calls := range c.soft.Shared {
		if calls.Running%sharing.Calls != 0 {
			return true
		}
	}
	return false
}

// canJoin reports whether an execution can start in a process that already uses a slot. While work
// that ranks higher waits for a slot, only a process that this batch has started is filled, so that
// the others eventually end.
func (c *candidate) canJoin(sharing Sharing) bool {
	return sharing.Calls > 0 && c.soft.Shared[sharing].Running%sharing.Calls != 0 && (!c.slotAwaited || c.started[sharing])
}

// awaitRoom records that an execution is next in line for a process on one of the agents.
func awaitRoom(agents []*candidate, e *state.Execution) {
	for _, c := range agents {
		c.slotAwaited = c.slotAwaited || !c.free()
		c.rootAwaited = c.rootAwaited || c.atRootLimit(e, Sharing{})
	}
}

// slotAdvice names the options that would let an execution that waits for a slot start sooner.
func (ex *QueueExplainer) slotAdvice(e *state.Execution) string {
	switch {
	case ex.limits.shared[e.Class().Untagged()] == 0:
		return "To run more at once, raise the node's --concurrency, or set share_process= on async functions that mostly wait."
	case e.Attempt > 1 && needsOwnProcess(ex.view, e):
		return "It needs its own process despite share_process, as every call does after a crash."
	}
	return "To run more at once, raise its share_process=, or the node's --concurrency."
}
