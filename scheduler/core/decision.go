package core

import (
	"math/rand/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// EventKind is the type of an Event.
type EventKind uint8

// The kinds of events.
const (
	// EventAssigned means that the execution was assigned to Session.
	EventAssigned EventKind = iota + 1
	// EventFinished means that the execution has a result, and its waiters continue.
	EventFinished
	// EventAbort means that Session must kill the execution's process.
	EventAbort
	// EventSessionLost means that Session is fenced.
	EventSessionLost
	// EventResponded means that Input has a response, and its waiters continue.
	EventResponded
	// EventStreamDemand means that a suspended execution waits for an item of Stream, whose writer
	// may need to continue.
	EventStreamDemand
	// EventLocked means that the run with the handle Lock now holds that lock, and continues.
	EventLocked
	// EventInterrupted means that the execution, which runs on Session, has to clean up.
	EventInterrupted
	// EventPrefetched is like EventAssigned, but the execution must wait for a slot.
	EventPrefetched
	// EventUnassigned means that a prefetched execution has returned to the queue.
	EventUnassigned
)

// Event is a message to be sent to agents.
type Event struct {
	Kind      EventKind
	Session   string
	Execution state.ExecutionID
	Input     state.InputID
	Stream    string
	Lock      string
}

// Decision is one request being decided.
type Decision struct {
	*state.Tx
	Now    int64
	random *rand.Rand
	events []Event
	// Requester is the requesting client, or nil for the mesh itself.
	Requester *Principal
	Sizes     Sizes
	Formats   *state.Formats
	Soft      *query.Soft
	Hooks     *Hooks
	newLeader bool  // as in Input
	position  int64 // the Scratch.Position before the decision
	// NotificationBytes is the size of the notifications that the decision has created.
	NotificationBytes int
	// purging suppresses recordCeleryCancellation.
	purging bool
	// downgradeEnd is set if the decision rules out a downgrade.
	downgradeEnd *DowngradeEnd
}

func (d *Decision) Emit(kind EventKind, session string, e state.ExecutionID) {
	d.events = append(d.events, Event{Kind: kind, Session: session, Execution: e})
}

// Creator returns the Creator of the requesting client, or "" for none.
func (d *Decision) Creator() string {
	if d.Requester == nil {
		return ""
	}
	return d.Requester.Creator()
}

// Author returns the name that rows show for the requesting client, or "" for clients without a
// token.
func (d *Decision) Author() string {
	if d.Requester == nil {
		return ""
	}
	return d.Requester.Label()
}
