package state

import "iter"

// HasStarted reports whether the execution has been assigned, or has started in its caller's process.
func (e *Execution) HasStarted() bool {
	return e.Session != "" || e.InlineAttempt != 0
}

// UnfinishedInline walks the executions without a result that run in the process of a step.
func (v *View) UnfinishedInline(caller StepID) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "inline", join(caller.Run)+be4(caller.Number), "")
}

func (e *Execution) inlineKey() (string, bool) {
	if e.InlineIn == 0 || e.Result != nil {
		return "", false
	}
	return join(e.Run) + be4(e.InlineIn) + e.key(), true
}
