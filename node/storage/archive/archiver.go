package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

const (
	// archiveInterval is how often the leader checks for finished runs.
	archiveInterval = 5 * time.Second
	// MaxFileRuns and maxFileBytes limit the size of an archive file.
	MaxFileRuns  = 1000
	maxFileBytes = 16 << 20
	// backlogThreshold is the number of finished runs, across all workspaces, at which the Archiver
	// stops waiting for a file to fill.
	backlogThreshold = 5000
	// maxScannedRuns limits the finished runs that one round examines.
	maxScannedRuns = 20_000
	// maxRequestRuns and maxRequestRows limit a request that removes runs from the tables.
	maxRequestRuns = 50
	maxRequestRows = 500
	// maxCachedResults limits the number of archived execution results that stay in the state for
	// cache lookups. maxCachedResultBytes limits the size of each result.
	maxCachedResults     = 100_000
	maxCachedResultBytes = 2 << 10
	// maxCachedInputBytes limits the recorded inputs of the cached results of one run, which must fit in
	// one request.
	maxCachedInputBytes = state.MaxEntry / 4
	// maxInlineResultBytes is the maximum size of a cached result that is stored inline in the
	// state. A larger result is stored as a blob.
	maxInlineResultBytes = 256
)

// Config connects an Archiver to the leader.
type Config struct {
	Reader *Reader
	State  *state.Store
	// Do submits a request and waits for the reply.
	Do func(context.Context, core.Request) (core.Reply, error)
	// DoIf is like Do, but first calls check with the state on which the request will be decided. If
	// check returns an error, so does DoIf.
	DoIf func(ctx context.Context, r core.Request, check func(*state.View) error) (core.Reply, error)
	// OpenFailures returns the runs of a workspace whose failures nobody has dealt with, and the
	// packs that it could not read.
	OpenFailures func(ctx context.Context, v *state.View, workspace string) ([]FinishedRun, []*state.Pack)
	// LogTime returns the current log time in milliseconds. Clock returns the time since the
	// machine booted.
	LogTime func() int64
	Clock   func() time.Duration
	Logger  hclog.Logger
	// MaxCachedResults and MaxDeletedIDs override the limits in tests, unless they are 0.
	MaxCachedResults, MaxDeletedIDs int
}

// Archiver moves finished runs from the tables into archive files, and restores a run when a
// decision needs it. The leader creates one Archiver per term.
type Archiver struct {
	Config
	ctx         context.Context  // cancelled when the term ends
	writing     chan struct{}    // holds a token while files are written; guards the next two fields
	blocked     map[string]int64 // runs that could not be archived, with the log time of their next check
	searchedAt  int64            // the log time of the last search for unused rows
	logEviction sync.Once
	restoreTracker
}

// NewArchiver returns an Archiver for a term that ends when ctx is done.
func NewArchiver(ctx context.Context, cfg Config) *Archiver {
	return &Archiver{Config: cfg, ctx: ctx, writing: make(chan struct{}, 1), blocked: map[string]int64{},
		restoreTracker: restoreTracker{waiting: map[string][]func(error){}, restored: map[string]time.Duration{}}}
}

// Run archives finished runs until the term ends.
func (p *Archiver) Run() {
	lastRetention := p.Clock()
	for clock.Sleep(p.ctx, archiveInterval) {
		p.try("cannot move stream items out of memory right now", p.mergeItems)
		if p.Clock()-lastRetention >= retentionInterval {
			lastRetention = p.Clock()
			p.try("cannot scan the archive right now; keeping all archived runs", func(ctx context.Context) error { return cmp.Or(p.merge(ctx), p.applyRetention(ctx), p.forget(ctx)) })
		}
		for more := true; more && p.ctx.Err() == nil; {
			more = false
			p.try("cannot archive finished runs right now; keeping them in memory", func(ctx context.Context) (err error) {
				more, err = p.Round(ctx)
				return err
			})
		}
	}
}

// try calls fn and logs warning if it fails. It recovers from panics, because the same runs would
// crash the next leader too.
func (p *Archiver) try(warning string, fn func(context.Context) error) {
	err := state.Recover(func() error { return p.exclusively(p.ctx, fn) })
	if err == nil || p.ctx.Err() != nil {
		return
	}
	args := []any{"error", err}
	var panicErr *state.PanicError
	if errors.As(err, &panicErr) {
		args = append(args, "stack", panicErr.Stack)
	}
	p.Logger.Warn(warning, args...)
}

// Round archives runs of one workspace. more reports whether there may be more runs to archive.
func (p *Archiver) Round(ctx context.Context) (more bool, err error) {
	v := p.State.View()
	archiveAfter := v.Setting(state.SettingArchiveAfter, defaultArchiveAfter)
	if quotas.StateMemoryOf(v).Exceeds(earlyArchivePercent) {
		archiveAfter = MinArchiveAge
	}
	cutoff := p.LogTime() - archiveAfter
	for workspace, runs := range p.readyRuns(v, cutoff, 2*archiveAfter) {
		full := len(runs) > MaxFileRuns
		if runs = p.archivableRuns(v, runs[:min(len(runs), MaxFileRuns)], cutoff); len(runs) == 0 {
			more = more || full
			continue
		}
		done, err := p.archive(ctx, v, workspace, cutoff, runs)
		return err == nil && (done || full), err
	}
	return more, nil
}

// defaultArchiveAfter is how many milliseconds finished runs stay in the tables if the setting has
// not been set yet.
const defaultArchiveAfter = 5 * 60 * 1000

// Above earlyArchivePercent of the memory quota, finished runs are archived without delay, so that
// they do not keep new ones out.
const earlyArchivePercent = 60

type readyRun struct {
	id, sortKey string // created orders runs by creation time
}

// readyRuns returns the runs to archive now, by workspace, oldest first. The runs of a workspace
// wait until there are enough for a file, but no longer than maxWait.
func (p *Archiver) readyRuns(v *state.View, cutoff, maxWait int64) map[string][]readyRun {
	seen, scanned, now := map[string]bool{}, 0, p.LogTime()
	waiting, oldest := map[string][]readyRun{}, map[string]int64{}
	for e := range v.EndedRoots() {
		if p.blocked[e.Run] > now { // such as retried runs, which must not hide those after them
			continue
		}
		if scanned++; e.CompletedAt > cutoff || scanned > maxScannedRuns {
			break
		}
		run := v.Run(e.Run)
		if run == nil || seen[e.Run] || p.justRestored(e.Run) {
			continue
		}
		seen[e.Run] = true
		if oldest[run.Workspace] == 0 {
			oldest[run.Workspace] = e.CompletedAt
		}
		waiting[run.Workspace] = append(waiting[run.Workspace], readyRun{run.ID, timeSortKey(run.CreatedAt) + run.ID})
	}
	for workspace, runs := range waiting {
		if len(runs) < MaxFileRuns && cutoff-oldest[workspace] < maxWait && len(seen) < backlogThreshold {
			delete(waiting, workspace)
		}
		slices.SortFunc(runs, func(a, b readyRun) int { return strings.Compare(a.sortKey, b.sortKey) })
	}
	for id, at := range p.blocked {
		if at <= p.LogTime() {
			delete(p.blocked, id)
		}
	}
	return waiting
}

// archivableRuns returns the subset of runs that can be archived without the others. The rest are
// checked again after recheckDelay.
func (p *Archiver) archivableRuns(v *state.View, runs []readyRun, cutoff int64) (out []readyRun) {
	candidates := map[string]bool{}
	for _, r := range runs {
		candidates[r.id] = true
	}
	for changed := true; changed; {
		changed = false
		for id := range candidates {
			if !packs.Packable(v, id, cutoff, candidates) {
				delete(candidates, id)
				changed = true
				p.blocked[id] = p.LogTime() + recheckDelay
			}
		}
	}
	for _, r := range runs {
		if candidates[r.id] {
			out = append(out, r)
		}
	}
	return out
}

// recheckDelay is the time in milliseconds before a run that could not be archived is checked
// again.
const recheckDelay = 60 * 1000

// timeSortKey encodes a time as a string that sorts chronologically.
func timeSortKey(ms int64) string {
	var id ulid.ULID
	_ = id.SetTime(uint64(max(ms, 0)))
	return id.String()[:10]
}

// archive writes the runs of one workspace into a file, stores the file, and removes the runs from
// the tables. done is false if no run was removed.
func (p *Archiver) archive(ctx context.Context, v *state.View, workspace string, cutoff int64, runs []readyRun) (done bool, err error) {
	w := NewWriter(p.Reader.References)
	request := packs.PackRuns{Workspace: workspace, Before: cutoff}
	var packed []packs.PackedRun
	var sizes []int
	for _, r := range runs {
		rows, digest, err := state.EncodeRun(v, r.id)
		if err == nil {
			err = w.Add(ctx, summarize(v, v.Run(r.id)), rows)
		}
		if err != nil {
			return false, err
		}
		packed, sizes = append(packed, packs.PackedRun{ID: r.id, Digest: digest, Kept: p.cacheableResults(ctx, v, r.id)}), append(sizes, len(rows))
		if w.bytes > maxFileBytes {
			break
		}
	}
	if request.File, err = w.Store(ctx, p.Reader.blobs); err != nil {
		return false, err
	}
	return p.submit(ctx, request, packed, sizes)
}

// submit removes runs from the tables in batches. It skips runs that have changed in the meantime.
func (p *Archiver) submit(ctx context.Context, request packs.PackRuns, packed []packs.PackedRun, sizes []int) (done bool, err error) {
	for from := 0; from < len(packed); {
		to, rows := from, 0
		for to < len(packed) && (to == from || to-from < maxRequestRuns && rows+sizes[to] <= maxRequestRows) {
			rows += sizes[to]
			to++
		}
		batch := request
		batch.Runs = packed[from:to]
		reply, err := p.Do(ctx, &batch)
		if err != nil {
			return done, err
		}
		if reply.Err != nil {
			return done, reply.Err
		}
		from = to
	}
	for request.Evict = p.evictCount(); request.Evict > 0; request.Evict = p.evictCount() {
		if err := p.request(ctx, new(request)); err != nil {
			return done, err
		}
	}
	row, archived := p.State.View().Pack(request.File.ID), 0
	if row != nil {
		archived = row.Count()
	}
	for _, r := range packed {
		if row == nil || !row.Has(r.ID) {
			p.blocked[r.ID] = p.LogTime() + recheckDelay
		}
	}
	p.Logger.Debug("archived finished runs", "file", request.File.ID, "runs", archived, "of", len(packed), "bytes", request.File.Size)
	return archived > 0, nil
}

// summarize returns the Summary of a finished run: the final result of its root in its own
// workspace.
func summarize(v *state.View, run *state.Run) Summary {
	s := Summary{Run: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, Steps: run.Steps, Costs: RunCosts(v, run.ID), Owner: RunOwner(v, run)}
	if root, last := repair.LatestRoot(v, run); last != nil && last.Result != nil {
		s.CompletedAt, s.Outcome = last.CompletedAt, last.Result.Type.String()
		s.RunPreview, s.Job = NewRunPreview(v, run.ID, root, last), NewJob(v, run, root, last)
	}
	s.UnknownSteps, s.Retried = UnknownSteps(v, run), retriedAttempts(v, run)
	return s
}

// cacheableResults returns the results of a run that later calls may reuse by their cache keys.
func (p *Archiver) cacheableResults(ctx context.Context, v *state.View, run string) (results []packs.PackedCacheEntry) {
	if v.Run(run).ValuesExpiredAt != 0 {
		return nil // those that are still valid were cached when it was first archived
	}
	inputBytes := 0
	for e := range v.RunExecutions(run, 0) {
		if e.CacheKey == "" || e.Result.Type != state.ResultValue || e.Result.Value == nil || query.HasTruncatedStream(v, e) {
			continue
		}
		if e.Inputs != nil {
			row, err := state.EncodeRow(&state.CachedValue{Inputs: e.Inputs})
			if err != nil || e.Inputs.Digest == "" || inputBytes+len(row.Row) > maxCachedInputBytes {
				continue
			}
			inputBytes += len(row.Row)
		}
		value := *e.Result.Value
		if len(value.Data) > maxInlineResultBytes {
			if value.Holds == nil && value.Pickle == "" && len(unreportedParts(&value)) == 0 && !streamID.Match(value.Data) {
				value.Holds = &state.Holds{} // so that the new blob is not scanned
			}
			key, size, err := p.Reader.blobs.Put(ctx, bytes.NewReader(value.Data))
			if err != nil {
				continue // only a cache entry is lost
			}
			value.Data, value.BlobKey, value.Size = nil, key, size
		}
		result := packs.PackedCacheEntry{Workspace: e.Workspace, Key: e.CacheKey, Execution: e.ID().String(), CreatedAt: e.CreatedAt, CompletedAt: e.CompletedAt, Value: value,
			Sources: query.CacheSources(v, e.ID().StepID()), Code: e.Code, Inputs: e.Inputs}
		value.Holds = nil // which has a limit of its own
		row, err := state.EncodeRow(&state.CachedValue{Value: value})
		if err == nil && len(row.Row) <= maxCachedResultBytes {
			results = append(results, result)
		}
	}
	return results
}

// evictCount returns how many cached results to evict now.
func (p *Archiver) evictCount() int {
	excess := p.State.View().RowCount(state.TableCachedValues) - cmp.Or(p.MaxCachedResults, maxCachedResults)
	if excess > 0 {
		p.logEviction.Do(func() {
			p.Logger.Info("the cache is full: calls whose results are the oldest will run again", "limit", maxCachedResults)
		})
	}
	return max(0, min(excess, maxRequestRows))
}
