package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// UnmetRequirements returns one message for each target of the given code that has a requirement
// that no node meets. Such a target starts when a suitable node joins, but the name of the resource
// or tag may also be misspelled.
func UnmetRequirements(v *state.View, workspace, code string) (reasons []string) {
	seen := map[state.Class]bool{}
	for s := range v.SessionsByWorkspace(workspace) {
		for _, t := range s.Targets {
			c := t.Class(workspace)
			c.Requires = t.Requires.Canonical()
			if t.Code != code || len(t.Resources)+len(c.Requires) == 0 || seen[c] {
				continue
			}
			seen[c] = true
			if reason := unmetReason(v, c); reason != "" && !hasAvailablePool(v, c) {
				reasons = append(reasons, reason+unfitPoolsSuffix(v, c))
			}
		}
	}
	slices.Sort(reasons)
	return reasons
}

// unmetReason describes the requirement of a class that no node meets. It returns "" if a node
// meets it, or if no node serves the class at all.
func unmetReason(v *state.View, c state.Class) string {
	var serving []*state.Session
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if s.OpenOrDrained() && s.Serves(c) {
			serving = append(serving, s)
		}
	}
	return unmetRequirement(v, serving, c, describeTarget(c))
}

// Unschedulable determines whether the executions, and everything they wait for, are blocked only
// by requirements that no node meets. It returns the first such blocked execution and the reason,
// or nil if anything can make progress.
func (ex *Explainer) Unschedulable(ids ...string) (blocked *state.Execution, reason string) {
	seen, queue := map[state.ExecutionID]bool{}, slices.Clone(ids)
	for len(queue) > 0 {
		id, _ := state.ParseExecutionID(queue[0])
		e := Last(ex.view, id)
		queue = queue[1:]
		if e == nil || e.Result != nil || seen[e.ID()] {
			continue
		}
		seen[e.ID()] = true
		awaitedIDs, questions := pendingWaits(ex.view, e)
		if queue = append(queue, awaitedIDs...); len(awaitedIDs) > 0 && len(questions) == 0 && len(seen) < maxSearch {
			continue
		}
		if len(questions) > 0 || e.Session != "" || !e.Due || len(seen) == maxSearch {
			return nil, ""
		}
		if cause := ex.unschedulable(e.Class()); cause == "" || ex.pools.IsAvailable(e) {
			return nil, ""
		} else if blocked == nil {
			blocked, reason = e, ex.pools.WithPools(e, cause)
		}
	}
	return blocked, reason
}

// unschedulable returns the reason why no node can run a class although its workspace is not
// paused, or "" if one can.
func (ex *QueueExplainer) unschedulable(c state.Class) string {
	if w := ex.view.Workspace(c.Workspace); ex.view.Paused() || w != nil && w.State == state.WorkspacePaused {
		return ""
	}
	c.BlockedBy = ""
	if _, cached := ex.classes[c]; !cached {
		ex.classes[c] = ex.classReason(c)
	}
	return ex.classes[c]
}

// UnschedulableRun is Unschedulable for the latest run of a schedule.
func (ex *Explainer) UnschedulableRun(s *state.Schedule) (blocked *state.Execution, reason string) {
	if len(s.Runs) == 0 {
		return nil, ""
	}
	return ex.Unschedulable(state.ExecutionID{Run: s.Runs[len(s.Runs)-1], Step: 1, Attempt: 1}.String())
}

// waitingSince returns the earliest time at which an execution could have started if a node had
// been available.
func waitingSince(e *state.Execution) int64 { return max(e.CreatedAt, e.ExecuteAfter) }
