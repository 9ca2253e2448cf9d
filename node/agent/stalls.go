package agent

// WarnRun logs a warning in a run that has an execution on this agent.
func (a *Agent) WarnRun(run, text string) {
	var found *execution
	a.mu.Lock()
	for _, e := range a.executions {
		if e.run == run {
			found = e
		}
	}
	a.mu.Unlock()
	if found != nil {
		found.logWarning(text)
	}
}

// logRecentStall tells a run about the stall that has probably cost the execution its lease.
func (e *execution) logRecentStall() {
	if e.a.RecentStall == nil {
		return
	}
	if stall := e.a.RecentStall(); stall != "" {
		e.logWarning(stall)
	}
}
