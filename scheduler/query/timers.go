package query

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// TimeoutLeft returns the milliseconds that an assigned attempt has left of an inherited timeout, or 0
// if it has inherited none.
func TimeoutLeft(e *state.Execution) int64 {
	if e.Resumption == nil || e.Resumption.TimeoutAt == 0 || e.Interruption != nil {
		return 0
	}
	return max(e.Resumption.TimeoutAt-e.AssignedAt, 1)
}

// CountReleases returns how often a workflow has released its process before the attempt e, in the
// same recurrence.
func CountReleases(v *state.View, e *state.Execution) (n int) {
	if e.Resumption != nil {
		n++
	}
	for earlier := range v.AttemptsBefore(e.ID()) {
		if earlier.RecurrenceStart != e.RecurrenceStart {
			break
		}
		if earlier.Resumption != nil {
			n++
		}
	}
	return n
}

// NextResumptionTimer returns when FireResumptionTimer is due, or 0 for never.
func NextResumptionTimer(v *state.View) int64 {
	if e := v.NextResumptionTimer(); e != nil {
		return e.ResumptionTimer()
	}
	return 0
}

// TimeoutReason returns the reason of a result for a timeout, given in milliseconds.
func TimeoutReason(target string, timeout int64) string {
	return fmt.Sprintf("%s took longer than its timeout of %s", target, time.Duration(timeout)*time.Millisecond)
}

func NextRequestExpiry(v *state.View) int64 {
	for r := range v.RequestsByExpiry() {
		return r.ExpiresAt
	}
	return 0
}

// NextRunExpiry returns the log time at which the next run expires unless it starts, or 0 for never.
func NextRunExpiry(v *state.View) int64 {
	if e := v.NextToExpire(); e != nil {
		return e.ExpiresAt()
	}
	return 0
}
