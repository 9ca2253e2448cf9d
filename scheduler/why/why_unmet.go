package why

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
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
			if reason := UnmetReason(v, c); reason != "" && !pools.HasAvailablePool(v, c) {
				reasons = append(reasons, reason+pools.UnfitPoolsSuffix(v, c))
			}
		}
	}
	slices.Sort(reasons)
	return reasons
}

// UnmetReason describes the requirement of a class that no node meets. It returns "" if a node
// meets it, or if no node serves the class at all.
func UnmetReason(v *state.View, c state.Class) string {
	serving := query.StandbyWorkers(v, c)
	for s := range v.SessionsByWorkspace(c.Workspace) {
		if s.OpenOrDrained() && s.Serves(c) {
			serving = append(serving, s)
		}
	}
	return query.UnmetRequirement(v, serving, c, query.DescribeTarget(c))
}

// Unschedulable determines whether the executions, and everything they wait for, are blocked only
// by requirements that no node meets. It returns the first such blocked execution and the reason,
// or nil if anything can make progress.
func (ex *Explainer) Unschedulable(ids ...string) (blocked *state.Execution, reason string) {
	seen, queue := map[state.ExecutionID]bool{}, slices.Clone(ids)
	for len(queue) > 0 {
		id, _ := state.ParseExecutionID(queue[0])
		e := query.Last(ex.view, id)
		queue = queue[1:]
		if e == nil || e.Result != nil || seen[e.ID()] {
			continue
		}
		seen[e.ID()] = true
		awaitedIDs, questions := query.PendingWaits(ex.view, e)
		if queue = append(queue, awaitedIDs...); len(awaitedIDs) > 0 && len(questions) == 0 && len(seen) < query.MaxSearch {
			continue
		}
		if len(questions) > 0 || e.Session != "" || !e.Due || len(seen) == query.MaxSearch {
			return nil, ""
		}
		if cause := ex.UnschedulableClass(e.Class()); cause == "" || ex.pools.IsAvailable(e) || len(query.InstallingWorkers(ex.view, e.Class())) > 0 {
			return nil, ""
		} else if blocked == nil {
			blocked, reason = e, ex.pools.WithPools(e, cause)
		}
	}
	return blocked, reason
}

// UnschedulableRun is Unschedulable for the latest run of a schedule.
func (ex *Explainer) UnschedulableRun(s *state.Schedule) (blocked *state.Execution, reason string) {
	if len(s.Runs) == 0 {
		return nil, ""
	}
	return ex.Unschedulable(state.ExecutionID{Run: s.Runs[len(s.Runs)-1], Step: 1, Attempt: 1}.String())
}
