package state

// CanExpire reports whether e is the first attempt of a run with expires=, and has not been assigned.
func (e *Execution) CanExpire() bool {
	return e.Job.Expires > 0 && e.Attempt == 1 && e.Session == "" && e.Result == nil
}

// ExpiresAt returns the log time at which an execution that CanExpire does so.
func (e *Execution) ExpiresAt() int64 { return max(e.CreatedAt, e.ExecuteAfter) + e.Job.Expires }

func (e *Execution) expiryKey() (string, bool) {
	if !e.CanExpire() {
		return "", false
	}
	return be8(e.ExpiresAt()) + e.key(), true
}

// NextToExpire returns the execution that expires first, or nil if there is none.
func (v *View) NextToExpire() *Execution {
	return firstRow[*Execution](v, TableExecutions, "expiry", "")
}
