package workflows

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

const (
	// maxJudgedRuns limits the runs without a record that are read of each workflow, newest first.
	maxJudgedRuns = 2000
	// sampledRuns is the number of runs that are read of any workflow, to learn which workflows it calls.
	sampledRuns = 3
	// planReadTimeout limits the time for which LoadBoard reads runs.
	planReadTimeout = 20 * time.Second
)

var errStillReading = &apitype.Error{
	Code:    core.CodeUnavailable,
	Message: "the node is still reading the archived runs of this workspace",
	Hint:    "try again in a moment",
}

// LoadBoard returns the periods of a workflow, named module/target, and of its upstream and downstream
// workflows, with the view that they are judged in. Periods without a record are derived from the
// newest runs that still exist. It fails if it cannot read those.
func LoadBoard(ctx context.Context, s *base.Service, workspace, workflow string) (*periods.Board, *state.View, error) {
	read, err := s.State.Read(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	loader := newBoardLoader(ctx, s, read.View, workspace, planReadTimeout)
	loader.load(workflow)
	return loader.board, read.View, cmp.Or(ctx.Err(), loader.err)
}

// boardLoader adds the finished runs that have no record to a board.
type boardLoader struct {
	ctx      context.Context
	archive  base.Archive
	index    *runindex.Snapshot
	deadline time.Time
	board    *periods.Board
	// cutoffs has a key for each loaded workflow. The value is the creation time of the newest run that
	// was left out, or 0.
	cutoffs map[string]int64
	// readRuns counts the runs that have been read.
	readRuns int
	// err is the first reason, other than maxJudgedRuns, why runs were left out.
	err error
}

func newBoardLoader(
	ctx context.Context, s *base.Service, v *state.View, workspace string, timeout time.Duration,
) *boardLoader {
	deadline := time.Now().Add(timeout)
	index := runs.IndexRuns(ctx, s, v, runindex.Query{Workspace: workspace, Deadline: deadline}).Snapshot
	l := &boardLoader{
		ctx:      ctx,
		archive:  s.Archive,
		index:    index,
		deadline: deadline,
		board:    schedules.NewBoard(v, workspace),
		cutoffs:  map[string]int64{},
		err:      index.Err,
	}
	if index.Incomplete {
		l.err = errStillReading
	}
	return l
}

// load adds the runs of a workflow, of its downstream workflows, and of the upstream workflows of all those.
func (l *boardLoader) load(workflow string) {
	l.addSamples()
	for {
		graph := l.board.Graph()
		names := slices.Concat([]string{workflow}, graph.Downstream(workflow))
		for _, name := range slices.Clone(names) {
			names = append(names, graph.Upstream(name)...)
		}
		loaded := len(l.cutoffs)
		for _, name := range names {
			if _, isLoaded := l.cutoffs[name]; !isLoaded {
				l.cutoffs[name] = l.addRuns(name, maxJudgedRuns)
			}
		}
		if len(l.cutoffs) == loaded {
			return
		}
	}
}

// addSamples adds the latest unrecorded runs of all workflows, because only those runs may show which
// workflows they call.
func (l *boardLoader) addSamples() {
	v := l.index.View
	for w := range v.Workflows(l.index.Workspace) {
		s := v.Series(l.index.Workspace, state.TargetHash(w.Module, w.Name))
		if s == nil || s.IsTemporary || len(s.Calls) == 0 {
			l.addRuns(w.Module+"/"+w.Name, sampledRuns)
		}
	}
}

// addRuns adds up to limit runs of a workflow, and returns the creation time of the next one, or 0.
func (l *boardLoader) addRuns(workflow string, limit int) (cutoff int64) {
	module, target := periods.SplitName(workflow)
	since := l.recordedSince(module, target)
	matches := func(k *runindex.Kind) bool {
		return k.Phase == runindex.Ended && k.Target == target && k.Module == module
	}
	repeated := map[string]bool{} // the schedules whose older runs have done the same work
	for run := range l.index.NewestRuns(matches) {
		if repeated[run.Schedule] || (since != 0 && run.CreatedAt > since) {
			continue
		}
		if time.Now().After(l.deadline) || l.ctx.Err() != nil {
			l.err = cmp.Or[error](l.err, errStillReading)
			return run.CreatedAt
		}
		if limit == 0 {
			return run.CreatedAt
		}
		limit--
		l.readRuns++
		l.addRun(run.ID())
		s := l.index.View.Schedule(l.index.Workspace, run.Schedule)
		repeated[run.Schedule] = s != nil && !s.ReadsTime && s.Plan.Each == nil
	}
	return 0
}

func (l *boardLoader) addRun(id string) {
	v, err := l.archive.WithRelated(l.ctx, l.index.View, id)
	if err != nil {
		l.err = cmp.Or(l.err, err)
		return
	}
	if run := v.Run(id); run != nil && run.Workspace == l.index.Workspace {
		l.board.AddRun(v, run)
	}
}

// recordedSince returns the log time after which all runs of a workflow have records, or 0.
func (l *boardLoader) recordedSince(module, target string) int64 {
	if s := l.index.View.Series(l.index.Workspace, state.TargetHash(module, target)); s != nil {
		return s.RecordedSince
	}
	return 0
}

// coverage says which runs of a loaded workflow are on the board.
func (l *boardLoader) coverage(workflow string) apitype.PeriodCoverage {
	module, target := periods.SplitName(workflow)
	unfinished := 0
	for run := range l.newestRuns(module, target) {
		if run.Phase != runindex.Ended {
			unfinished++
		}
	}
	coverage := apitype.PeriodCoverage{
		Recorded:         l.recordedSince(module, target) != 0,
		ReadRuns:         l.readRuns,
		UnreadUntil:      l.cutoffs[workflow],
		UnreadUnfinished: max(0, unfinished-l.board.UnfinishedLimit),
	}
	if l.err != nil {
		coverage.Incomplete = base.AsError(l.err).Message
	}
	return coverage
}

func (l *boardLoader) newestRuns(module, target string) iter.Seq[runindex.Run] {
	return l.index.NewestRuns(func(k *runindex.Kind) bool { return k.Target == target && k.Module == module })
}

func (l *boardLoader) hasRuns(module, target string) bool {
	for range l.newestRuns(module, target) {
		return true
	}
	return false
}

// isOneOff reports whether a workflow has no records and no missing times, and none of its latest runs
// has a date. It reads only those runs.
func (l *boardLoader) isOneOff(workflow string) bool {
	module, target := periods.SplitName(workflow)
	if l.index.View.Series(l.index.Workspace, state.TargetHash(module, target)) != nil {
		return false
	}
	for s := range l.index.View.Schedules(l.index.Workspace) {
		if s.Plan.Module == module && s.Plan.Target == target {
			return false
		}
	}
	remaining := sampledRuns
	for indexed := range l.newestRuns(module, target) {
		v, _ := l.archive.WithRun(l.ctx, l.index.View, indexed.ID()) // without the run if it cannot be read
		if run := v.Run(indexed.ID()); run != nil {
			if periods.PlaceOf(&state.Period{PeriodKey: query.PeriodKeyOf(v, run)}).Day != "" {
				return false
			}
		}
		remaining--
		if remaining == 0 {
			break
		}
	}
	return true
}
