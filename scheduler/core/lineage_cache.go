package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file keeps the cache from giving a run a result that a restatement has made wrong
// (../periods/DESIGN.md).

// maxReplacements limits the refreshed calls that are recorded one by one.
const maxReplacements = 100_000

// recordReplacement records the value of a cached execution that has run in order to replace an entry.
func (d *Decision) recordReplacement(e *state.Execution) {
	if e.CacheKey == "" || e.Result.Type != state.ResultValue {
		return
	}
	run := d.Run(e.Run)
	if run == nil {
		return
	}
	isRefreshed := run.Refresh != nil && (refreshes(run.Refresh, e.Module, e.Target) || len(query.CallsOf(&d.View, e)) > 0)
	isRestated := e.Step == 1 && run.Period != nil && run.Period.IsOutdated
	if !isRefreshed && !isRestated {
		return
	}
	r := &state.Replacement{
		Workspace: e.Workspace, Module: e.Module, Target: e.Target, Call: state.CallID(e.CacheKey),
		Content: query.ContentOf(e.Result.Value), Run: e.Run, ChangedAt: d.Now,
	}
	switch earlier := d.Replacement(e.Workspace, r.Ref()); {
	case earlier != nil && earlier.Content == r.Content:
		r = new(*earlier)
		r.RefreshedAt = d.Now
	case earlier == nil && d.RowCount(state.TableReplacements) >= d.replacementQuota(e.Workspace):
		r.Call = 0
	default:
		r.Arguments = query.EncodeKeyArguments(query.KeyArguments(&d.View, e.Workspace, d.Step(e.ID().StepID())))
	}
	d.Put(r)
}

func (d *Decision) replacementQuota(workspace string) int {
	if query.IsSecondary(&d.View, workspace) {
		return maxReplacements / 2
	}
	return maxReplacements
}

// isRestated reports whether a restatement forbids e to use a cache entry.
func (d *Decision) isRestated(e *state.Execution, entry *query.CacheEntry) bool {
	return d.isReplaced(e, entry) || d.usesReplacedResult(e, entry) ||
		d.isOverwritten(e, entry) || d.followsOtherUpstream(e, entry)
}

// isReplaced reports whether a refresh has replaced an entry. The new one may have been deleted since.
func (d *Decision) isReplaced(e *state.Execution, entry *query.CacheEntry) bool {
	if entry.CompletedAt == 0 || d.RowCount(state.TableReplacements) == 0 {
		return false
	}
	r := d.Replacement(
		e.Workspace,
		state.PeriodRef{Target: state.TargetHash(e.Module, e.Target), ID: state.CallID(e.CacheKey)},
	)
	return r != nil && entry.CompletedAt < r.ChangedAt
}

// followsOtherUpstream reports whether e is a workflow that was started for other upstream content than
// the run of a cache entry, which may be unfinished.
func (d *Decision) followsOtherUpstream(e *state.Execution, entry *query.CacheEntry) bool {
	own := d.Run(e.Run).Period
	other := d.Run(state.ExtractRunID(entry.Result.Link))
	if e.Step != 1 || own == nil || other == nil || other.Period == nil {
		return false
	}
	return slices.ContainsFunc(own.Upstream, func(a state.Use) bool {
		return slices.ContainsFunc(other.Period.Upstream, func(b state.Use) bool {
			return a.Target == b.Target && a.Content != b.Content
		})
	})
}

// usesReplacedResult reports whether something that a cache entry was computed from has changed.
func (d *Decision) usesReplacedResult(e *state.Execution, entry *query.CacheEntry) bool {
	if entry.Inputs == nil {
		return false
	}
	return slices.ContainsFunc(entry.Inputs.Uses, func(use state.Use) bool {
		if use.Kind == state.UseCached {
			return query.ReplacementOf(&d.View, e.Workspace, use, entry.CreatedAt, entry.CompletedAt) != nil
		}
		user := state.TargetHash(e.Module, e.Target)
		return query.HasChangedFor(d.Period(e.Workspace, use.Period()), use, user, entry.CreatedAt)
	})
}

// isOverwritten reports whether e restates a period whose previous run may have overwritten what a
// cache entry has written, because it is later and has not used that entry.
func (d *Decision) isOverwritten(e *state.Execution, entry *query.CacheEntry) bool {
	if entry.CompletedAt == 0 {
		return false
	}
	run := d.Run(e.Run)
	if id, isCalled := state.ParseExecutionID(run.Parent); isCalled && e.Step == 1 && id.Step > 1 {
		if call := d.Execution(id); call != nil && d.Run(id.Run) != nil && d.isOverwritten(call, entry) {
			return true
		}
	}
	p := d.restatedPeriod(run)
	if p == nil || p.Run == "" || entry.CreatedAt > min(p.EndedAt, run.CreatedAt-1) {
		return false
	}
	if e.Step == 1 {
		if p.Module != e.Module || p.Target != e.Target { // it has no period of its own
			return false
		}
		hasOtherCode := p.CodeHash != "" && p.CodeHash != query.CurrentCodeHash(&d.View, e.Workspace, e.Module, e.Target)
		return run.Period.IsOutdated || (hasOtherCode && !query.IgnoresCode(d.Step(e.ID().StepID())))
	}
	target := state.TargetHash(e.Module, e.Target)
	id := state.CallID(e.CacheKey)
	for _, use := range p.Uses {
		if use.Kind == state.UseCached && use.Target == target && (use.ID == id || use.ID == 0) {
			return use.ID == id && use.Content == 0
		}
	}
	return p.Content != 0
}

// restatedPeriod returns the record that lists the earlier calls of a run that restates a period, or nil.
func (d *Decision) restatedPeriod(run *state.Run) *state.Period {
	for run != nil {
		run = query.FirstRun(&d.View, run)
		if run.Period == nil || !run.Period.Restates {
			return nil
		}
		key := query.PeriodKeyOf(&d.View, run)
		if run.Parent == "" || !key.IsZero() {
			return d.Period(
				run.Workspace,
				state.PeriodRef{Target: state.TargetHash(run.Module, run.Target), ID: key.ID()},
			)
		}
		run = d.Run(state.ExtractRunID(run.Parent))
	}
	return nil
}
