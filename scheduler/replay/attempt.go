package replay

import (
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// Attempt compares an attempt of a step in a durable run with the earlier ones. It is not safe for
// concurrent use.
type Attempt struct {
	// Strict reports that the attempt stops at a conflict. If the function declares another option, the
	// driver creates a new Attempt.
	Strict bool

	run, target string
	operations  operations
	owed        owedCalls
	changed     changedCalls
	reusable    []calls.ChangedCall // the rest of calls.History.Reusable
	// reusedMaps has the CallHints.Map of the calls that have taken the place of another call.
	reusedMaps map[string]bool
	// accepted has what was recorded in each accepted difference, by the hash of the new call.
	accepted map[string][]string
	// recomputed is as in calls.History.
	recomputed []string
	// blockedOn is the latest argument of Blocked, until the process makes another request.
	blockedOn []int64
	// ahead and sized are the CallHints of the latest call that does not continue a map. LeaveMaps sets
	// them too, and calledByThreads.
	ahead, calledByThreads []string
	sized                  bool
	// mapped has the targets of the maps that the attempt has started, and threaded those that it has called
	// beside a map's generator. LeaveMaps clears both.
	mapped, threaded map[string]bool
	// interrupted reports that the function is cleaning up after a cancellation or a timeout.
	interrupted bool
	// mayHaveDiverged reports that a new call was made while recorded ones were unmatched.
	mayHaveDiverged bool
	// undecided counts, by target, the calls that may yet be held and that may be the first of a map.
	undecided map[string]int
	held      []*Call
	inflight  int // calls that are awaiting the leader's response
}

// New returns an attempt of the function target in a run. It never modifies the history.
func New(run, target string, h *calls.History) *Attempt {
	return &Attempt{
		Strict: h.Strict, run: run, target: target,
		operations: newOperations(h.Journal, h.Strict), owed: newOwedCalls(h), changed: newChangedCalls(h),
		reusable: slices.Clone(h.Reusable), accepted: parseAccepted(h.Accepted), undecided: map[string]int{},
		mapped: map[string]bool{}, threaded: map[string]bool{}, recomputed: h.Recomputed,
		reusedMaps: map[string]bool{},
	}
}

// Change returns what has changed since the earlier attempts, as in calls.History. It is constant.
func (a *Attempt) Change() string { return a.changed.change }

// Decision is what the driver has to do after an event.
type Decision struct {
	// Send lists the requests for the leader, in order.
	Send []Request
	// Held reports that the function must not receive the reply. A later decision sends the call again,
	// or stops the attempt.
	Held bool
	// CallTimer leads to Attempt.CallTimeout, and OperationTimer to Attempt.OperationTimeout for
	// HeldOperation.
	CallTimer, OperationTimer Timer
	HeldOperation             *Operation
	// Stop is the conflict at which the attempt must fail, or nil.
	Stop *Conflict
	// Warning is a conflict past which the attempt continues, or nil.
	Warning *Conflict
}

// Request is a *Call or an *Operation.
type Request interface{ isRequest() }

func (*Call) isRequest()      {}
func (*Operation) isRequest() {}

// Timer is a change to a timer that limits a hold. The driver chooses the durations.
type Timer uint8

// All values after TimerStopped restart the timer.
const (
	TimerUnchanged Timer = iota
	TimerStopped
	// TimerProgress waits for the function to replay more of its history.
	TimerProgress
	// TimerReuse does so while a held call can get the result of a reusable one.
	TimerReuse
	// TimerBlocked follows a report that the process only waits for held calls.
	TimerBlocked
	// TimerImmediate means that the process can do nothing else.
	TimerImmediate
)
