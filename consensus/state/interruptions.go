package state

// Interruption is a cancellation or timeout of a workflow that may clean up before it ends.
type Interruption struct {
	// Outcome and Reason become the result, whatever the function does next.
	Outcome ResultType `codec:"t"`
	Reason  string     `codec:"w,omitempty"`
	// At is when it happened, and Deadline when the clean-up is ended, in log time.
	At       int64 `codec:"a"`
	Deadline int64 `codec:"d"`
	// Raised reports that it has reached the function.
	Raised bool `codec:"r,omitempty"`
	// Default reports that the function has not asked for cleanup= itself. It is set with Raised.
	Default bool `codec:"x,omitempty"`
}

// CleaningUp reports whether the execution was interrupted, and has not finished.
func (e *Execution) CleaningUp() bool { return e.Interruption != nil && e.Result == nil }

func (e *Execution) cleanupKey() (string, bool) {
	if !e.CleaningUp() {
		return "", false
	}
	return be8(e.Interruption.Deadline) + e.key(), true
}

// NextCleanupDeadline returns the execution whose clean-up expires first, or nil if there is none.
func (v *View) NextCleanupDeadline() *Execution {
	return firstRow[*Execution](v, TableExecutions, "cleanup", "")
}
