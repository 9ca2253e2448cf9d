package state

import "iter"

// UnknownOnceKeys walks the keys of a workspace whose status is OnceUnknown, oldest first.
func (v *View) UnknownOnceKeys(workspace string) iter.Seq[*OnceKey] {
	return func(yield func(*OnceKey) bool) {
		for k := range v.OnceKeysByAge(&OnceKey{Workspace: workspace, Status: OnceUnknown}) {
			if k.Status == OnceUnknown && !yield(k) {
				return
			}
		}
	}
}

// UnrepeatableFailures walks the executions of a workspace that must not be restarted or have HadEffect, and
// have ended without a value, by run, step and attempt. run is "" for all runs.
func (v *View) UnrepeatableFailures(workspace, run string) iter.Seq[*Execution] {
	prefix := join(workspace)
	if run != "" {
		prefix += run + "\x00"
	}
	return walk[*Execution](v, TableExecutions, "unrepeatable", prefix, "")
}

func (e *Execution) unrepeatableKey() (string, bool) {
	hadEffect := e.Facts != nil && e.Facts.HadEffect
	if !(e.Once || hadEffect) || e.Result == nil || e.Result.Type == ResultValue {
		return "", false
	}
	return join(e.Workspace) + e.key(), true
}
