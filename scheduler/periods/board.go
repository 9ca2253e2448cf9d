package periods

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Status is the state of a period. The values are those of the API.
type Status string

// The statuses. A cancelled run counts as failed.
const (
	Done      Status = "done"
	Running   Status = "running"
	Failed    Status = "failed"
	Missing   Status = "missing"
	Outdated  Status = "outdated"
	Dismissed Status = "dismissed"
)

// Entry is a period with its status.
type Entry struct {
	// Period has no Run if none has finished.
	*state.Period
	Status Status
	// RunningRun is the unfinished run if Status is Running.
	RunningRun string
	// Causes is what has changed since the latest finished run.
	Causes []Cause
	// Skipped is the reason why Schedule has started no run at ScheduledAt, if that is why it is missing.
	Skipped string
	// IsDerived reports that the state has no record of the run.
	IsDerived bool
}

// Board lists the periods of a workspace. Besides the records, it knows the runs and the skipped times
// that its user adds.
type Board struct {
	*Judge
	// UnfinishedLimit, unless it is 0, restricts Entries to that many of a workflow's newest unfinished runs.
	UnfinishedLimit int

	skipped map[state.PeriodRef]Entry
	calls   map[string][]string // the workflows that added runs have called, by caller
	// uncached is like Series.Uncached for the added runs, by workflow.
	uncached map[string][]string
}

// NewBoard returns a board with the records in v.
func NewBoard(v *state.View, workspace string) *Board {
	return &Board{
		Judge:   NewJudge(v, workspace),
		skipped: map[state.PeriodRef]Entry{}, calls: map[string][]string{}, uncached: map[string][]string{},
	}
}

// AddRun adds a finished run, unless its period has a later one. v has the rows of the run, and of the
// runs that it has called.
func (b *Board) AddRun(v *state.View, run *state.Run) {
	root := rootOf(v, run)
	if root == nil || run.ForAlert || query.FirstRunID(run) != "" || query.Outcome(v, root.ID()) == nil {
		return
	}
	ref := state.PeriodRef{Target: state.TargetHash(run.Module, run.Target), ID: query.PeriodKeyOf(v, run).ID()}
	known := b.Period(ref)
	lineage := query.LineageOf(v, root)
	name := run.Module + "/" + run.Target
	b.calls[name] = withNames(b.calls[name], lineage.Workflows...) // a backfill stores a run without them
	if known != nil && (known.Run == run.ID || known.EndedAt >= root.CompletedAt) {
		b.addEarlierContent(known, lineage.Content)
		return
	}
	p := describe(v, run, root, &lineage)
	if known != nil {
		p.Upstream = known.Upstream
	}
	p.Change = &state.PeriodChange{At: p.EndedAt} // earlier runs may be gone
	if caller := callerOf(v, run); caller != nil && run.Refresh == nil {
		p.Change.Caller = state.TargetHash(caller.Module, caller.Target)
	}
	if !p.Succeeded() {
		p.Change = nil
	}
	b.derived[ref] = p
	b.uncached[name] = withNames(b.uncached[name], lineage.Uncached...)
}

// addEarlierContent dates the change of a period whose first record has replaced an unrecorded success.
func (b *Board) addEarlierContent(p *state.Period, content uint64) {
	if p.Change == nil && p.Content != 0 && content != 0 && content != p.Content {
		changed := *p
		changed.Change = &state.PeriodChange{At: p.EndedAt}
		b.derived[p.Ref()] = &changed
	}
}

// AddSkipped adds a time at which a schedule has started no run. The key has that time.
func (b *Board) AddSkipped(s *state.Schedule, key state.PeriodKey, reason string, isDismissed bool) {
	p := &state.Period{
		Workspace: s.Workspace, Module: s.Plan.Module, Target: s.Plan.Target, PeriodKey: key,
		ScheduledAt: key.Time, Zone: s.Plan.Zone, Schedule: s.Name, IsDismissed: isDismissed,
	}
	b.skipped[p.Ref()] = Entry{Period: p, Skipped: reason}
}

// Entries returns the periods of a workflow, by time and then by arguments.
func (b *Board) Entries(module, name string) []Entry {
	target := state.TargetHash(module, name)
	entries := map[uint64]Entry{}
	for ref, entry := range b.skipped {
		if ref.Target == target {
			entries[ref.ID] = entry
		}
	}
	for p := range b.view.Periods(b.workspace, target) {
		entries[p.ID()] = Entry{Period: p}
	}
	for ref, p := range b.derived {
		if ref.Target == target {
			stored := entries[ref.ID].Period
			entries[ref.ID] = Entry{Period: p, IsDerived: stored == nil || stored.Run != p.Run}
		}
	}
	for key, run := range newestUnfinishedRuns(b.view, b.workspace, module, name, b.UnfinishedLimit) {
		entry, isKnown := entries[key.ID()]
		if !isKnown {
			entry.Period = &state.Period{
				Workspace: b.workspace, Module: module, Target: name, PeriodKey: key,
				ScheduledAt: run.ScheduledAt, Zone: run.Zone, Schedule: cmp.Or(run.Schedule, run.OriginSchedule),
			}
		}
		entry.RunningRun = run.ID
		entries[key.ID()] = entry
	}
	sorted := slices.SortedFunc(maps.Values(entries), func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.Arguments, b.Arguments))
	})
	for i := range sorted {
		entry := &sorted[i]
		entry.Status, entry.Causes = b.Status(entry.Period)
		if entry.RunningRun != "" {
			entry.Status = Running
		}
	}
	return sorted
}

// Status returns the status of a period that has no unfinished run, and what has changed since its run.
func (j *Judge) Status(p *state.Period) (Status, []Cause) {
	causes := j.Causes(p)
	switch {
	case p.Succeeded() && len(causes) == 0:
		return Done, nil
	case p.IsDismissed:
		return Dismissed, causes
	case p.Run == "":
		return Missing, nil
	case p.Succeeded():
		return Outdated, causes
	}
	return Failed, causes
}

// UnfinishedRuns returns the newest unfinished run of each period of a workflow.
func UnfinishedRuns(v *state.View, workspace, module, target string) map[state.PeriodKey]*state.Run {
	return newestUnfinishedRuns(v, workspace, module, target, 0)
}

// HasUnfinishedRun reports whether a workflow has a run without an outcome.
func HasUnfinishedRun(v *state.View, workspace, module, target string) bool {
	return len(newestUnfinishedRuns(v, workspace, module, target, 1)) > 0
}

// newestUnfinishedRuns stops after limit unfinished runs, unless that is 0.
func newestUnfinishedRuns(v *state.View, workspace, module, target string, limit int) map[state.PeriodKey]*state.Run {
	runs := map[state.PeriodKey]*state.Run{}
	count := 0
	for run := range v.RunsByTarget(workspace, module, target, 0, "") {
		root := rootOf(v, run)
		if root == nil || query.FirstRunID(run) != "" || query.Outcome(v, root.ID()) != nil {
			continue
		}
		if key := query.PeriodKeyOf(v, run); runs[key] == nil {
			runs[key] = run
		}
		count++
		if count == limit {
			break
		}
	}
	return runs
}
