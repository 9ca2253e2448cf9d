package core

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maxCacheText limits the length of a cache's namespace and version.
const maxCacheText = 200

// cacheKey returns a call's cache key, or "" if the call is not cached. Calls with the same key can
// share a result.
func cacheKey(s *state.Step) (string, error) {
	c := s.Cache
	if c == nil {
		return "", nil
	}
	p := query.Params{All: c.All, Indexes: c.Params}
	if err := CheckParams("cache", p); err != nil {
		return "", err
	}
	if len(c.Namespace) > maxCacheText || len(c.Version) > maxCacheText {
		return "", Refuse(CodeBadRequest, "cache: namespace and version must be at most %d bytes", maxCacheText)
	}
	if c.MaxAge != nil && *c.MaxAge < 0 {
		return "", Refuse(CodeBadRequest, "cache: the maximum age is %d ms: use at least 0, or omit it to allow any age", *c.MaxAge)
	}
	if hasCacheDigest(s) {
		return cacheKeyWithoutPositions(s), nil
	}
	return cacheKeyWithArguments(s, canonicalForCache(s.Arguments, true)), nil
}

func hasCacheDigest(s *state.Step) bool { return s.Sent != nil && s.Sent.CacheDigest != "" }

// cacheKeyWithoutPositions returns a key that stays the same if sent code only moves, for example
// because a comment was added to its cell.
func cacheKeyWithoutPositions(s *state.Step) string {
	arguments := canonicalForCache(s.Arguments, true)
	for i, v := range s.Arguments {
		if key := state.CanonicalCodeKey(v.Canonical); key != "" && !v.Local {
			arguments[i].Key = "code " + key
		}
	}
	moved := *s
	moved.Sent = &state.SentCode{Digest: s.Sent.CacheDigest}
	return cacheKeyWithArguments(&moved, arguments)
}

func cacheKeyWithArguments(s *state.Step, arguments []state.Value) string {
	c := s.Cache
	return query.ArgumentsKey(query.CalleeKey(cmp.Or(c.Namespace, s.Module+":"+s.Target), s.Sent), c.Version, query.Params{All: c.All, Indexes: c.Params}, arguments)
}

// MaxCandidates limits how many executions are examined for a cache hit, because expired values
// stay in the index.
const MaxCandidates = 100

// useCache links a first attempt that is due to the newest execution of another step with the same
// cache key. That execution must be in the same workspace or one that it inherits from, and must
// have returned a value recently enough or have no result yet. If the state cannot show that its
// inputs are unchanged, the attempt stays queued, and its process checks them.
func (d *Decision) useCache(e *state.Execution) {
	entries := d.findEntries(e)
	if len(entries) > 0 && d.replacesRejectedHit(e) {
		entries = nil
	}
	if len(entries) > 0 && !d.needsChecks(e, &entries[0]) {
		if !d.waitIfCrowded(e, &entries[0]) {
			d.FinishHit(e, &entries[0])
		}
		return
	}
	if len(entries) > 0 {
		updated := *e
		updated.Unchecked = nil
		for _, entry := range entries {
			if entry.Inputs != nil && len(updated.Unchecked) < maxUncheckedEntries {
				updated.Unchecked = append(updated.Unchecked, entry.Result.Link)
			}
		}
		d.Put(&updated)
	}
	if d.Run(e.Run).Refresh != nil {
		d.evictUnfinished(e)
	}
}

// FindCached returns the result that links e to the newest entry for its key, and the time at which
// that entry was created. The result is nil if there is none, if a refresh replaces it, or if its
// inputs need a check.
func (d *Decision) FindCached(e *state.Execution) (*state.Result, int64) {
	entries := d.findEntries(e)
	if len(entries) == 0 || d.needsChecks(e, &entries[0]) {
		return nil, 0
	}
	return entries[0].Result, entries[0].CreatedAt
}

func (d *Decision) needsChecks(e *state.Execution, entry *query.CacheEntry) bool {
	if entry.Inputs == nil || len(entry.Inputs.Checks) == 0 {
		return false
	}
	checks, _ := query.PendingChecks(&d.View, e, entry.Inputs)
	return len(checks) > 0
}

// findEntries returns the entries that e may use as far as the state shows, newest first.
func (d *Decision) findEntries(e *state.Execution) []query.CacheEntry {
	step := d.Step(e.ID().StepID())
	if step.Cache == nil {
		return nil
	}
	var entries []query.CacheEntry
	for _, key := range cacheKeys(e, step) {
		for w := range d.Lineage(e.Workspace) {
			entries = append(entries, d.liveEntries(e, w.ID, key, step.Cache.MaxAge)...)
		}
		entries = append(entries, d.archivedEntries(e, key, step.Cache.MaxAge)...)
	}
	entries = slices.DeleteFunc(entries, func(entry query.CacheEntry) bool { return isOfOtherPackages(&d.View, e, entry) })
	slices.SortStableFunc(entries, func(a, b query.CacheEntry) int { return cmp.Compare(b.CreatedAt, a.CreatedAt) })
	var usable []query.CacheEntry
	hasChanged := false
	for _, entry := range entries {
		checks, ok := query.PendingChecks(&d.View, e, entry.Inputs)
		if !ok || (hasChanged && entry.Inputs == nil && entry.CompletedAt != 0) {
			hasChanged = true // so older results without inputs are probably stale too
			continue
		}
		if d.isOutdated(e, entry.Result.Link, entry.CreatedAt) || d.isRestated(e, &entry) {
			break
		}
		if usable = append(usable, entry); len(checks) == 0 || len(usable) == maxUncheckedEntries {
			break
		}
	}
	return usable
}

// cacheKeys returns the keys under which entries for e may be stored.
func cacheKeys(e *state.Execution, step *state.Step) []string {
	keys := []string{e.CacheKey}
	if hasCacheDigest(step) { // older versions store their entries under Digest
		keys = append(keys, cacheKeyWithArguments(step, canonicalForCache(step.Arguments, true)))
	}
	if slices.ContainsFunc(step.Arguments, query.HasCanonical) {
		// Older versions store their entries without field names, or under the regular keys.
		keys = slices.Compact(append(keys, cacheKeyWithArguments(step, canonicalForCache(step.Arguments, false)), cacheKeyWithArguments(step, step.Arguments)))
	}
	return keys
}

// liveEntries returns the executions in a workspace that e may reuse, up to the newest that needs no
// checks. An execution on an unreachable node is not reused here, although memo and durable-run
// lookups do match it.
func (d *Decision) liveEntries(e *state.Execution, workspace, key string, maxAge *int64) (entries []query.CacheEntry) {
	examined := 0
	for x := range d.Cached(workspace, key) {
		if examined++; examined > MaxCandidates {
			break
		}
		switch {
		case x.Run == e.Run && x.Step == e.Step, query.HasTruncatedStream(&d.View, x):
		case d.Run(x.Run) == nil: // being archived
		case d.Run(x.Run).ValuesExpiredAt != 0, x.Result != nil && HoldsDeletedHandle(&d.View, x.Result.Value):
		case x.Result != nil && maxAge != nil && (*maxAge == 0 || d.Now-x.CompletedAt > *maxAge):
		case x.Result == nil && (d.isOutOfContact(x) || d.Archived(x.Workspace) || x.CleaningUp() || d.IsBeingCancelled(x) || d.WaitsFor(x, e)):
		default:
			entries = append(entries, query.LiveEntry(x))
			if checks, ok := query.PendingChecks(&d.View, e, x.Inputs); ok && len(checks) == 0 {
				return entries
			}
		}
	}
	return entries
}

// replacesRejectedHit reports whether e is the root of a run that was started for a rejected hit.
func (d *Decision) replacesRejectedHit(e *state.Execution) bool {
	if e.Step != 1 {
		return false
	}
	id, _ := state.ParseExecutionID(d.Run(e.Run).Parent)
	call := d.Execution(id)
	return call != nil && query.IsRejectedHit(query.PredecessorOf(&d.View, call))
}

// archivedEntries returns the cached values of packed executions that a first attempt can use.
func (d *Decision) archivedEntries(e *state.Execution, key string, maxAge *int64) (entries []query.CacheEntry) {
	for w := range d.Lineage(e.Workspace) {
		for k := range d.CachedValues(w.ID, key) {
			if maxAge != nil && (*maxAge == 0 || d.Now-k.CompletedAt > *maxAge) || d.refersToRemovedStream(k) {
				continue
			}
			if HoldsDeletedHandle(&d.View, &k.Value) {
				continue
			}
			entries = append(entries, query.ArchivedEntry(k))
		}
	}
	return entries
}

var streamValuePattern = regexp.MustCompile(`"type"\s*:\s*"stream"`)

// refersToRemovedStream reports whether a cached value refers to a stream whose items were removed
// with their run.
func (d *Decision) refersToRemovedStream(k *state.CachedValue) bool {
	if !streamValuePattern.Match(k.Value.Data) {
		return false
	}
	run := state.ExtractRunID(k.Execution)
	pack := d.PackByRun(run)
	return d.Run(run) == nil && (pack == nil || !pack.Has(run))
}

// maxParams limits the number and range of the indexes in Params.
const maxParams = 100

// CheckParams refuses indexes that are out of range for any call.
func CheckParams(option string, p query.Params) error {
	if len(p.Indexes) > maxParams || slices.ContainsFunc(p.Indexes, func(i int) bool { return i < 0 || i >= maxParams }) {
		return Refuse(CodeBadRequest, "%s: arguments must be selected by at most %d indexes from 0 to %d", option, maxParams, maxParams-1)
	}
	return nil
}

// canonicalForCache is like canonical, but the keys also cover the new fields of migrated objects,
// and optionally the names of positional fields.
func canonicalForCache(values []state.Value, withNames bool) []state.Value {
	out := query.Canonical(values, false)
	for i, v := range values {
		_, fields := state.SplitCanonical(v.Canonical)
		if fields != "" && !v.Local && (withNames || strings.HasPrefix(fields, state.MigratedPrefix)) {
			out[i].Key += " " + fields
		}
	}
	return out
}
