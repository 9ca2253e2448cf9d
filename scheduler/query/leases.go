package query

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Default leases, in milliseconds, unless overridden by a setting. A lease is how long an execution
// may be out of contact before it is killed and abandoned.
const (
	// ShortLease is the initial lease of every execution. An execution keeps this lease if losing
	// the execution would lead to another attempt.
	ShortLease = 10_000
	// LongLease is the lease of other executions once they have run for a while.
	LongLease = 60 * 60 * 1000
	// MaxLease is the longest lease that may be requested.
	MaxLease = 365 * 24 * 60 * 60 * 1000
)

// LeaseOf returns how long the leader waits for an execution whose session is out of contact, in
// milliseconds. The agent kills the execution earlier.
func LeaseOf(s *state.Session, e *state.Execution) int64 {
	if e.Lease > 0 {
		return e.Lease
	}
	return s.Lease
}

// EarlierAttemptAlive returns a message if an earlier attempt may still be alive on a node that is
// out of contact, or "".
func EarlierAttemptAlive(v *state.View, e *state.Execution) string {
	for x := range EarlierAttempts(v, e) {
		if x.Session == "" {
			continue
		}
		if s := v.Session(x.Session); s != nil && s.UnresponsiveSince != 0 && x.Lease != state.LeaseEnded {
			return fmt.Sprintf("attempt %d may still be running on %s, which is out of contact. If that machine is off, run 'coflux nodes lost %s'", x.Attempt, s.NodeName, s.NodeName)
		}
		break
	}
	return ""
}

// ClaimWait is how long the leader waits for an attempt that has claimed a key, in milliseconds. It
// outlasts a pause.
const ClaimWait = 3 * 60 * 1000

// AbandonAfter returns how long a session may be silent before e is abandoned, in milliseconds. That
// is longer than its lease if its key would become unknown: it may be paused, and nothing can replace it.
func AbandonAfter(v *state.View, s *state.Session, e *state.Execution) int64 {
	step := v.Step(e.ID().StepID())
	if e.Result != nil || !FactsOf(e).Claimed || step.Lease > 0 || IsSafeToLose(step, e) {
		return LeaseOf(s, e)
	}
	return max(LeaseOf(s, e), min(v.Setting(state.SettingLease, LongLease), ClaimWait))
}

// IsSafeToLose reports whether the key that e has claimed may be claimed again if e is lost.
func IsSafeToLose(step *state.Step, e *state.Execution) bool {
	resumes := e.Step == 1 && step.Durable && !step.Recurrent
	return resumes || (!e.Once && FactsOf(e).KeyRead)
}
