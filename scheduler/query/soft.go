package query

import "github.com/coflux-mesh/coflux/consensus/state"

// Soft is the leader's soft state about its agents. It is rebuilt from one reconcile frame per
// agent and is never replicated. Step only reads it.
type Soft struct {
	// Sessions holds, by ID, only the sessions whose stream to this leader is open and was
	// reconciled in this term (node/RULES.md 2).
	Sessions map[string]SoftSession
	// Holds reports whether the agent of one of Sessions still holds an execution, that is, whether
	// its process may be alive. If it is nil, no agent does.
	Holds func(session, execution string) bool
	// Working returns the executions that use a slot on one of Sessions. If it is nil, all their
	// unfinished executions do.
	Working func() []state.ExecutionID
	// LastMessageAge returns the time since the last message from a session, in milliseconds. If it
	// is nil, all sessions are in contact.
	LastMessageAge func(session string) int64
	// Visibility reports whether a session can access the directories of a file trigger. If it is
	// nil, all sessions can.
	Visibility func(t *state.Trigger, session string) Visibility
	// IsVoter reports whether a node is a Raft voter. If it is nil, all nodes are.
	IsVoter func(node string) bool
}

// WorkingOrDefault returns Working, or its default as of the current state.
func (s Soft) WorkingOrDefault(v *state.View) func() []state.ExecutionID {
	if s.Working != nil {
		return s.Working
	}
	var ids []state.ExecutionID
	for session := range s.Sessions {
		for e := range v.Assigned(session) {
			ids = append(ids, e.ID())
		}
	}
	return func() []state.ExecutionID { return ids }
}

// SoftSession is one reachable agent.
type SoftSession struct {
	// Running is the number of slots in use. An execution uses one if it is assigned to the session,
	// not known to have exited, and not blocked in a wait (node/RULES.md 1).
	Running int
	// Roots is the number of live processes of root executions, blocked ones included.
	Roots int
	// Shared counts the executions that share processes. Running and Roots include those processes.
	Shared map[Sharing]SharedCalls
	// Serves holds the classes that the session declared, untagged.
	Serves map[state.Class]bool
	// Memory holds the latest measurements, by execution. It is nil if the agent reports none.
	Memory map[string]MemoryUsage
	// PressureSlots, unless it is 0, is the number of slots that the session can use while it is short of a
	// resource. Clean-ups may use all slots.
	PressureSlots int
	// Silent means that it has missed a renewal. It gets no work, which would be lost if it is dead.
	Silent bool
	// Prefetch is the number of executions that may be assigned without a free slot, and Short holds
	// the untagged classes to which that applies. Running and Roots include prefetched executions.
	Prefetch int
	Short    map[state.Class]bool
}

// MemoryUsage is the measured memory of an execution. Agents send it to the leader.
type MemoryUsage struct {
	Bytes int64 `codec:"b,omitempty"`
	// Waiting reports that the execution has been blocked in a wait for a few seconds.
	Waiting bool `codec:"w,omitempty"`
}

// RootsPerSlot is the maximum number of live root executions per slot of an agent, including
// blocked ones, unless placement/admission.go exempts them. Descendants are never limited, so that
// an awaited execution can always run.
const RootsPerSlot = 16

// ProcessesExited reports whether no process of an assigned execution can still be alive.
func ProcessesExited(v *state.View, soft Soft, e *state.Execution) bool {
	session := v.Session(e.Session)
	if session == nil || e.Lease == state.LeaseEnded {
		return true
	}
	if _, reachable := soft.Sessions[e.Session]; reachable {
		return soft.Holds == nil || !soft.Holds(e.Session, e.ID().String())
	}
	return soft.LastMessageAge != nil && soft.LastMessageAge(e.Session) >= LeaseOf(session, e)
}

// Visibility indicates whether the directory of a file trigger is visible to a node.
type Visibility int

const (
	// VisibilityUnknown means that the leader has yet to determine it.
	VisibilityUnknown Visibility = iota
	DirectoryVisible
	// DirectoryMissing means that files that are visible to other nodes are not visible to this
	// node: its share is not mounted.
	DirectoryMissing
)
