package periods

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// forgetBatchSize is the number of rows in one Forget.
	forgetBatchSize = 200
	// successBatchSize is the number of successes in one Forget, each of which rewrites a whole period.
	successBatchSize = 20
)

// Adopt stores the records that a node has derived from runs, before a backfill runs their periods.
// It is idempotent.
type Adopt struct {
	Workspace string
	Periods   []*state.Period
}

func (r *Adopt) Decide(d *core.Decision) (core.NoResponse, error) {
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.NoResponse{}, err
	}
	for _, p := range r.Periods {
		old := d.Period(r.Workspace, p.Ref())
		switch {
		case p.Workspace != r.Workspace:
		case old == nil || old.Run == "" || old.EndedAt < p.EndedAt:
			Put(d, p)
		case old.Run == p.Run && old.Change == nil: // it has replaced a success without a record
			changed := *old
			changed.Change = p.Change
			Put(d, &changed)
		}
	}
	return core.NoResponse{}, nil
}

// Forget deletes records. Those that another run has written in the meantime stay. The leader issues it.
// It is idempotent.
type Forget struct {
	Workspace string
	Periods   []Record
	// Replacements are deleted, and Anonymized lose their run and arguments.
	Replacements, Anonymized []Record
	// Successes has periods with the upstream run whose success they lose.
	Successes []Record
}

// Record identifies a row of a period or replacement, as a run has written it.
type Record struct {
	state.PeriodRef
	Run string
}

func (r *Forget) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, record := range r.Periods {
		if p := d.Period(r.Workspace, record.PeriodRef); p != nil && p.Run == record.Run {
			Remove(d, p)
		}
	}
	for _, record := range r.Successes {
		if p := d.Period(r.Workspace, record.PeriodRef); p != nil {
			RemoveSuccesses(d, p, func(s state.UpstreamSuccess) bool { return s.Run == record.Run })
		}
	}
	for _, replacement := range r.find(&d.View, r.Replacements) {
		d.Delete(replacement)
	}
	for _, replacement := range r.find(&d.View, r.Anonymized) {
		anonymous := *replacement
		anonymous.Run = ""
		anonymous.Arguments = ""
		d.Put(&anonymous)
	}
	return core.NoResponse{}, nil
}

func (r *Forget) find(v *state.View, records []Record) (found []*state.Replacement) {
	for _, record := range records {
		replacement := v.Replacement(r.Workspace, record.PeriodRef)
		if replacement != nil && replacement.Run == record.Run {
			found = append(found, replacement)
		}
	}
	return found
}

// FindErased returns the requests that erase what deleted runs have recorded. It scans the periods of
// the workspace, so it is not part of a decision.
func FindErased(v *state.View, workspace string, runs []string) []*Forget {
	isDeleted := map[string]bool{}
	for _, run := range runs {
		isDeleted[run] = true
	}
	all := Forget{Workspace: workspace}
	for p := range v.WorkspacePeriods(workspace) {
		if isDeleted[p.Run] {
			all.Periods = append(all.Periods, Record{p.Ref(), p.Run})
		}
		for _, success := range p.Upstream {
			if isDeleted[success.Run] {
				all.Successes = append(all.Successes, Record{p.Ref(), success.Run})
			}
		}
	}
	for r := range v.WorkspaceReplacements(workspace) {
		if isDeleted[r.Run] {
			all.Anonymized = append(all.Anonymized, Record{r.Ref(), r.Run})
		}
	}
	return all.split()
}

// FindExpired returns the requests that delete the records which have no use without their runs: those of
// archived workspaces and of one-off refreshes, and the replacements that outdate nothing. It scans all
// periods, so it is not part of a decision.
func FindExpired(v *state.View) (requests []*Forget) {
	for w := range v.WorkspacesOfAllProjects() {
		all := Forget{Workspace: w.ID}
		needed := map[*state.Replacement]bool{}
		addNeeded := func(uses []state.Use, startedAt, endedAt int64) {
			for _, use := range uses {
				if use.Kind == state.UseCached {
					needed[query.ReplacementOf(v, w.ID, use, startedAt, endedAt)] = true
				}
			}
		}
		for p := range v.WorkspacePeriods(w.ID) {
			if !w.Live() || (v.Series(w.ID, p.Ref().Target).IsTemporary && query.IsDeleted(v, p.Run)) {
				all.Periods = append(all.Periods, Record{p.Ref(), p.Run})
			} else {
				addNeeded(p.Uses, p.StartedAt, p.EndedAt)
			}
		}
		oldestEntries := map[uint64]int64{}
		for k := range v.WorkspaceCachedValues(w.ID) {
			if call := state.CallID(k.Key); oldestEntries[call] == 0 {
				oldestEntries[call] = k.CompletedAt
			}
			if k.Inputs != nil {
				addNeeded(k.Inputs.Uses, k.CreatedAt, k.CompletedAt)
			}
		}
		for r := range v.WorkspaceReplacements(w.ID) {
			hidesEntry := oldestEntries[r.Call] != 0 && oldestEntries[r.Call] < r.ChangedAt
			if !w.Live() || (!needed[r] && !hidesEntry && (r.Run == "" || query.IsDeleted(v, r.Run))) {
				all.Replacements = append(all.Replacements, Record{r.Ref(), r.Run})
			}
		}
		requests = append(requests, all.split()...)
	}
	return requests
}

func (r *Forget) split() (requests []*Forget) {
	for records := range slices.Chunk(r.Periods, forgetBatchSize) {
		requests = append(requests, &Forget{Workspace: r.Workspace, Periods: records})
	}
	for records := range slices.Chunk(r.Successes, successBatchSize) {
		requests = append(requests, &Forget{Workspace: r.Workspace, Successes: records})
	}
	for records := range slices.Chunk(r.Replacements, forgetBatchSize) {
		requests = append(requests, &Forget{Workspace: r.Workspace, Replacements: records})
	}
	for records := range slices.Chunk(r.Anonymized, forgetBatchSize) {
		requests = append(requests, &Forget{Workspace: r.Workspace, Anonymized: records})
	}
	return requests
}
