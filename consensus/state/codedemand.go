package state

import (
	"iter"
	"slices"
)

// CurrentVersions yields the versions that new runs of a workspace use. Its agents keep them
// imported.
func (v *View) CurrentVersions(workspace string) iter.Seq2[*Deployment, *DeployedVersion] {
	return func(yield func(*Deployment, *DeployedVersion) bool) {
		for d := range v.Deployments(workspace) {
			if d.Active() && !yield(d, d.Current()) {
				return
			}
		}
	}
}

// HasIdleCode reports whether no agent has imported one of a workspace's current versions. That is normal for
// a secondary workspace that has had no work for a while.
func (v *View) HasIdleCode(workspace string) bool {
	sessions := slices.Collect(v.SessionsByWorkspace(workspace))
	for _, version := range v.CurrentVersions(workspace) {
		hasCode := func(s *Session) bool { return s.State != SessionLost && s.HasCode(version.Code) }
		if !slices.ContainsFunc(sessions, hasCode) {
			return true
		}
	}
	return false
}

// IsOldCode reports whether deployed code is retained although new runs do not use it. Agents import
// such code on demand.
func (v *View) IsOldCode(workspace, code string) bool {
	d, version := v.DeploymentByCode(workspace, code)
	return d != nil && (version != d.Current() || !d.Active())
}

// CodeDemand describes the queued and running executions of old code.
type CodeDemand struct {
	// Targets has their sorted targets, as MODULE/NAME. Sent code adds none.
	Targets []string
	// Queued reports that one of them waits for an agent, and Urgent that it has a deadline to start.
	Queued, Urgent bool
}

// CodeDemand returns the demand for the old code of a workspace, by code ID. Its cost depends on
// neither the backlog nor the suspended executions. A watching view watches the deployments and, if
// there may be old code, the queue.
func (v *View) CodeDemand(workspace string) map[string]CodeDemand {
	all, current, hasOld := map[string]CodeDemand{}, map[string]bool{"": true}, false
	for d := range v.Deployments(workspace) {
		current[d.Current().Code] = d.Active()
		hasOld = hasOld || d.Current().Number > 1 || !d.Active()
	}
	if !hasOld {
		return all
	}
	add := func(e *Execution) {
		code := DeployedCode(e.Code)
		if current[code] {
			return
		}
		demand, target := all[code], e.Module+"/"+e.Target
		if i, found := slices.BinarySearch(demand.Targets, target); !found && !IsSent(e.Code) {
			demand.Targets = slices.Insert(demand.Targets, i, target)
		}
		if e.Queued() {
			keepsLimits := firstRow[*Execution](v, TableExecutions, "queue", e.Class().targetPrefix()+keepsMark) != nil
			demand.Queued, demand.Urgent = true, demand.Urgent || keepsLimits || e.CleaningUp()
		}
		all[code] = demand
	}
	for e := range v.queueHeads(workspace) {
		add(e)
	}
	plain := v.unwatched()
	for s := range plain.SessionsByWorkspace(workspace) {
		for e := range plain.Leased(s.ID) {
			add(e)
		}
	}
	return all
}

// HasQueued reports whether a workspace has a queued execution.
func (v *View) HasQueued(workspace string) bool {
	return firstRow[*Execution](v, TableExecutions, "queue", join(workspace)) != nil
}

// queueHeads yields one queued execution for each target and code, at one seek each.
func (v *View) queueHeads(workspace string) iter.Seq[*Execution] {
	return func(yield func(*Execution) bool) {
		for position, more := "", true; more; {
			more = false
			for e := range walk[*Execution](v, TableExecutions, "queue", join(workspace), position) {
				position, more = e.Class().PositionAfter(""), yield(e)
				break
			}
		}
	}
}

// ImportEnv returns the variables with which code is imported. Code that only earlier runs need gets
// the variables of one of them, because the current ones may no longer suit it.
func (v *View) ImportEnv(workspace, code string) map[string]string {
	revision := v.EnvRevision(workspace)
	if revision != 0 && v.IsOldCode(workspace, code) {
		if e := v.unwatched().executionWithCode(workspace, code); e != nil {
			revision = e.EnvRevision
		}
	}
	vars, _ := v.Env(workspace, revision) // the revisions of unfinished executions are retained
	return vars
}

// executionWithCode returns an unfinished execution that needs deployed code, or nil. It prefers
// one that is about to run.
func (v *View) executionWithCode(workspace, code string) *Execution {
	sources := []iter.Seq[*Execution]{v.queueHeads(workspace)}
	for s := range v.SessionsByWorkspace(workspace) {
		sources = append(sources, v.Assigned(s.ID))
	}
	for _, executions := range append(sources, v.Unfinished(workspace)) {
		for e := range executions {
			if DeployedCode(e.Code) == code {
				return e
			}
		}
	}
	return nil
}
