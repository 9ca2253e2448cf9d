package packs

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// UnusedBatchSize is the number of tokens, workspaces or leftover rows in one ExpireUnused.
const UnusedBatchSize = 20

// ExpireUnused deletes invalid tokens and archived workspaces in two stages. They are marked once no
// row refers to them, and deleted once the archived runs that may show their names have expired too.
// It also deletes the histories of targets that no longer run. The leader issues it. It is idempotent,
// and sets ExpireResponse.Ended unless it has to be repeated.
type ExpireUnused struct {
	// IDs are those of tokens and workspaces to which no row refers.
	IDs []string
	// Before is the log time before which one must have been marked to be deleted.
	Before int64
}

// ExpireResponse is the response to ExpireUnused.
type ExpireResponse struct {
	// Ended reports that nothing is left to expire.
	Ended bool `codec:"se,omitempty"`
}

// FindUnused returns the requests that are due, if archived runs are kept for keep milliseconds. It
// may scan all rows, so it is not part of a decision. The oldest token and each project's oldest
// workspace stay, because nodes create them if they have never existed.
func FindUnused(v *state.View, now, keep int64) (requests []*ExpireUnused) {
	before, candidates := now-keep, map[string]state.Row{}
	var firstToken *state.Token
	for t := range v.Tokens() {
		if t.Issuer != "" || v.LaunchByToken(t.ID) != nil {
			continue // deleted by the next login, or with its launch
		}
		if firstToken == nil || t.CreatedAt < firstToken.CreatedAt {
			firstToken = t
		}
		if !t.Valid(now) && t.UnusedSince <= max(before, 0) {
			candidates[t.ID] = t
		}
	}
	if firstToken != nil {
		delete(candidates, firstToken.ID)
	}
	firstWorkspaces := map[string]*state.Workspace{}
	for w := range v.WorkspacesOfAllProjects() {
		if first := firstWorkspaces[w.Project]; first == nil || w.CreatedAt < first.CreatedAt {
			firstWorkspaces[w.Project] = w
		}
		if !w.Live() && w.UnusedSince <= max(before, 0) {
			candidates[w.ID] = w
		}
	}
	for _, w := range firstWorkspaces {
		delete(candidates, w.ID)
	}
	dropReferenced(v, candidates)
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(candidates)), UnusedBatchSize) {
		requests = append(requests, &ExpireUnused{IDs: ids, Before: before})
	}
	if len(requests) == 0 && len(staleHistories(v, now, before)) > 0 {
		return []*ExpireUnused{{Before: before}}
	}
	return requests
}

// memoryEstimateRetention lets a yearly job keep its memory estimate.
const memoryEstimateRetention = 400 * core.DayMillis

// staleHistories returns a batch of the histories of targets that last ran before a log time.
func staleHistories(v *state.View, now, before int64) (stale []*state.TargetHistory) {
	for w := range v.WorkspacesOfAllProjects() {
		for h := range v.TargetHistories(w.ID) {
			if h.At >= before || len(h.Peaks) > 0 && now-h.At < memoryEstimateRetention {
				continue
			}
			if stale = append(stale, h); len(stale) == UnusedBatchSize {
				return stale
			}
		}
	}
	return stale
}

// dropReferenced removes the candidates whose ID is in any field of another row.
func dropReferenced(v *state.View, candidates map[string]state.Row) {
	for row := range v.Rows() {
		if len(candidates) == 0 {
			return
		}
		switch row.(type) {
		case *state.Pack, *state.CachedValue, *state.EventCounters, *state.VariableCount: // see deleteWorkspace
		case *state.Token: // a token that has created its successor need not stay for it
		case *state.TargetHistory: // it may list past owners indefinitely
		default:
			state.ForEach(row, func(field *string) {
				if candidates[*field] != row {
					delete(candidates, *field)
				}
			})
		}
	}
}

func (r *ExpireUnused) Decide(d *core.Decision) (ExpireResponse, error) {
	for _, id := range r.IDs {
		switch t, w := d.Token(id), d.Workspace(id); {
		case t != nil && t.Valid(d.Now), w != nil && w.Live(): // log time was rewound
		case t != nil && t.UnusedSince == 0:
			marked := *t
			marked.UnusedSince = d.Now
			d.Put(&marked)
		case t != nil && t.UnusedSince <= r.Before:
			d.Delete(t)
		case w != nil && w.UnusedSince == 0:
			marked := *w
			marked.UnusedSince = d.Now
			d.Put(&marked)
		case w != nil && w.UnusedSince <= r.Before && !d.WorkspaceHasRuns(id):
			if !deleteWorkspace(d, id) {
				return ExpireResponse{}, nil
			}
		}
	}
	stale := staleHistories(&d.View, d.Now, r.Before)
	for _, h := range stale {
		d.Delete(h)
	}
	return ExpireResponse{Ended: len(stale) < UnusedBatchSize}, nil
}

// deleteWorkspace deletes an archived workspace without runs. It returns false if rows remain.
func deleteWorkspace(d *core.Decision, id string) (done bool) {
	deleted := 0
	for row := range d.WorkspaceLeftovers(id) {
		if deleted++; deleted > UnusedBatchSize {
			return false
		}
		if pack, ok := row.(*state.Pack); ok {
			forgetDeletedRuns(d, pack)
		} else {
			d.Delete(row)
		}
	}
	d.Delete(d.Workspace(id))
	return true
}
