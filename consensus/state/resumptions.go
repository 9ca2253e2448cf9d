package state

// Resumption is what an attempt inherits from one that has released its process under the
// release-waiting setting. Its times are log times in milliseconds.
type Resumption struct {
	// QueuedAt replaces the attempt's creation time in the queue order, so that it precedes newer runs.
	QueuedAt int64 `codec:"q"`
	// WakeAt is the deadline of the wait, or 0 if it has none.
	WakeAt int64 `codec:"w,omitempty"`
	// TimeoutAt is when the workflow's timeout expires, or 0 if it has none.
	TimeoutAt int64 `codec:"t,omitempty"`
	// OpenBlock is the file and line of a wait inside a finally, with or except block that an
	// interruption would run. It is "" if there is none, or the workflow has the cleanup option.
	OpenBlock string `codec:"b,omitempty"`
}

// IsReleased reports whether the workflow is in a wait without its process. Its run counts as running.
func (e *Execution) IsReleased() bool {
	return e.Resumption != nil && e.Result == nil && e.Wait != WaitNone
}

// ResumptionTimer returns when a released workflow must be woken or timed out, or 0 for never.
func (e *Execution) ResumptionTimer() int64 {
	r := e.Resumption
	switch {
	case r == nil || e.Result != nil || e.Session != "" || e.Interruption != nil:
		return 0
	case e.Wait != WaitNone && r.WakeAt != 0 && (r.TimeoutAt == 0 || r.WakeAt < r.TimeoutAt):
		return r.WakeAt
	}
	return r.TimeoutAt
}

func (e *Execution) resumptionKey() (string, bool) {
	if at := e.ResumptionTimer(); at != 0 {
		return be8(at) + e.key(), true
	}
	return "", false
}

// NextResumptionTimer returns the execution with the earliest ResumptionTimer, or nil if there is none.
func (v *View) NextResumptionTimer() *Execution {
	return firstRow[*Execution](v, TableExecutions, "resumption", "")
}
