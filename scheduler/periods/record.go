package periods

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// maxCallBytes limits the arguments that a period stores.
	maxCallBytes = 2048
	// maxSeriesNames limits each list of names in a series.
	maxSeriesNames = 50
)

// BeginRun decides whether the period of a new run is recorded, and whether the run restates it.
func BeginRun(d *core.Decision, run *state.Run) {
	if run.ForAlert || query.FirstRunID(run) != "" {
		return
	}
	caller := callerOf(&d.View, run)
	target := state.TargetHash(run.Module, run.Target)
	isCalled := caller != nil && caller.Period != nil
	isReached := run.Period != nil || run.Schedule != "" || run.Refresh != nil || isCalled
	if !isReached && !isRecorded(&d.View, run) {
		return
	}
	updated := *run
	var marked state.RunPeriod
	if run.Period != nil {
		marked = *run.Period
	}
	if isCalled {
		marked.Restates = caller.Period.Restates
		marked.Backfill = caller.Period.Backfill
	}
	key := query.PeriodKeyOf(&d.View, run)
	marked.Arguments = key.Arguments
	p := d.Period(run.Workspace, state.PeriodRef{Target: target, ID: key.ID()})
	var causes []Cause
	if p != nil && p.Content != 0 && !isRoutine(&d.View, run) {
		causes = NewJudge(&d.View, run.Workspace).Causes(p)
	}
	if p != nil && p.Refresh != nil { // the source may have changed again since that failure
		updated.Refresh = combinedRefresh(run.Refresh, &state.Refresh{Tasks: p.Refresh.Tasks, Since: d.Now})
	}
	marked.IsOutdated = HasNewInputs(causes)
	isRepeated := p != nil && p.Run != "" && !key.IsZero() && (marked.Upstream != nil || isBackfill(&d.View, run))
	marked.Restates = marked.Restates || len(causes) > 0 || isRepeated || updated.Refresh != nil
	if p != nil && marked.Upstream == nil {
		marked.Upstream = p.UpstreamUses()
	}
	updated.Period = &marked
	d.Put(&updated)
}

// isRecorded reports whether all runs of a run's workflow have periods, however they are started.
func isRecorded(v *state.View, run *state.Run) bool {
	s := v.Series(run.Workspace, state.TargetHash(run.Module, run.Target))
	return (s != nil && !s.IsTemporary) || IsFollowed(v, run.Workspace, run.Module+"/"+run.Target)
}

// IsFollowed reports whether a trigger starts runs after the successes of a workflow.
func IsFollowed(v *state.View, workspace, workflow string) bool {
	for t := range v.CompletionTriggers(workspace) {
		if !t.Source.Failed && slices.Contains(t.Source.What, workflow) {
			return true
		}
	}
	return false
}

// isRoutine reports whether a run belongs to a schedule that does the same work at each time.
func isRoutine(v *state.View, run *state.Run) bool {
	s := v.Schedule(run.Workspace, cmp.Or(run.Schedule, run.OriginSchedule))
	return s != nil && s.Plan.Each == nil && !s.ReadsTime
}

func isBackfill(v *state.View, run *state.Run) bool {
	s := v.Schedule(run.Workspace, run.Schedule)
	return s != nil && s.Plan.Each != nil
}

// callerOf returns the first run of the workflow that has called a run, or nil.
func callerOf(v *state.View, run *state.Run) *state.Run {
	if run.Parent == "" {
		return nil
	}
	if caller := v.Run(state.ExtractRunID(run.Parent)); caller != nil {
		return query.FirstRun(v, caller)
	}
	return nil
}

// EndRun records the periods of the runs that end with an execution: its own, and those that have been
// waiting for its result.
func EndRun(d *core.Decision, last *state.Execution) {
	if last.Step != 1 || last.Result.Retry > 0 || query.HasContinued(&d.View, last.Run) {
		return
	}
	if query.Outcome(&d.View, last.ID()) == nil {
		return
	}
	for _, e := range slices.Collect(query.Chain(&d.View, last.ID())) {
		run := d.Run(e.Run)
		isEnd := e.Step == 1 && e.Result.Retry == 0 && e.Result.Type != state.ResultDeferred
		if isEnd && run != nil && !query.IsCalledHit(&d.View, e) && run.Period != nil && run.Workspace == e.Workspace {
			record(d, run, e)
		}
	}
}

func record(d *core.Decision, run *state.Run, root *state.Execution) {
	lineage := query.LineageOf(&d.View, root)
	p := describe(&d.View, run, root, &lineage)
	p.EndedAt = d.Now
	first := query.FirstAttempt(&d.View, root)
	for earlier := range d.AttemptsBefore(first.ID()) {
		p.Idle = &state.Interval{From: earlier.CompletedAt, Until: first.CreatedAt}
		break
	}
	if p.Time != 0 {
		adoptFirstRun(d, p)
	}
	if old := d.Period(p.Workspace, p.Ref()); old != nil {
		follow(&d.View, run, p, old)
		if old.Run != "" && old.Run != p.Run && !old.Succeeded() {
			d.Hooks.ReplaceFailedRun(d, old.Run, p)
		}
	}
	series := seriesOf(&d.View, p)
	series.IsTemporary = series.IsTemporary && isOneOff(&d.View, run)
	if s := d.Schedule(p.Workspace, p.Schedule); s != nil && s.Plan.Each == nil {
		series.Schedules = withNames(series.Schedules, p.Schedule)
	}
	series.Calls = withNames(series.Calls, lineage.Workflows...)
	if p.Succeeded() && root.Result.Type != state.ResultCached {
		series.Uncached = withNames(nil, lineage.Uncached...)
	} else if !p.Succeeded() {
		series.Uncached = withNames(series.Uncached, lineage.Uncached...)
	}
	if p.Change != nil {
		series.ChangedAt = max(series.ChangedAt, p.Change.At)
	}
	put(d, p, series)
	d.Hooks.RecordScheduledRun(d, run, p)
}

// isOneOff reports whether a run has a period only because it is a refresh.
func isOneOff(v *state.View, run *state.Run) bool {
	for ; run != nil; run = callerOf(v, run) {
		if run.Schedule != "" || run.Period == nil || run.Period.Key != nil || isRecorded(v, run) {
			return false
		}
	}
	return true
}

// adoptFirstRun moves a record to its time, if it was written before its schedule had read the time.
func adoptFirstRun(d *core.Decision, p *state.Period) {
	ref := p.Ref()
	ref.ID = state.PeriodKey{Arguments: p.Arguments}.ID()
	first := d.Period(p.Workspace, ref)
	s := d.Schedule(p.Workspace, p.Schedule)
	if first == nil || s == nil || !s.ReadsTime || first.Schedule != p.Schedule || p.Unit != "" {
		return
	}
	moved := *first
	moved.Time = first.ScheduledAt
	Remove(d, first)
	if d.Period(p.Workspace, moved.Ref()) == nil {
		put(d, &moved, seriesOf(&d.View, &moved))
	}
}

// Describe returns the record of a run, or nil if it has not finished.
func Describe(v *state.View, run *state.Run) *state.Period {
	root := rootOf(v, run)
	if root == nil || query.Outcome(v, root.ID()) == nil {
		return nil
	}
	lineage := query.LineageOf(v, root)
	return describe(v, run, root, &lineage)
}

// rootOf returns the latest attempt of a run's workflow in the run's own workspace, or nil.
func rootOf(v *state.View, run *state.Run) (root *state.Execution) {
	for e := range v.Attempts(state.StepID{Run: run.ID, Number: 1}) {
		if e.Workspace == run.Workspace {
			root = e
		}
	}
	return root
}

func describe(v *state.View, run *state.Run, root *state.Execution, lineage *query.Lineage) *state.Period {
	step := v.Step(root.ID().StepID())
	last := query.Last(v, root.ID())
	p := &state.Period{
		Workspace:   run.Workspace,
		Module:      run.Module,
		Target:      run.Target,
		PeriodKey:   query.PeriodKeyOf(v, run),
		Run:         run.ID,
		Outcome:     last.Result.Type,
		StartedAt:   run.CreatedAt,
		EndedAt:     max(root.CompletedAt, last.CompletedAt),
		CodeHash:    codeHashOf(v, run, root),
		Signature:   step.Signature,
		ScheduledAt: run.ScheduledAt,
		Zone:        run.Zone,
		Tenant:      run.Tenant,
		Schedule:    cmp.Or(run.Labels[state.BackfillLabel], run.Schedule, run.OriginSchedule),
		Uses:        lineage.Uses,
		Content:     lineage.Content,
	}
	if p.Succeeded() {
		p.IsWrapper = isWrapper(v, root)
	} else {
		p.Error = query.FailureReason(last.Result)
		p.Refresh = run.Refresh
	}
	if _, version := query.ExecutedVersion(v, root); version != nil {
		p.Version = version.Number
		p.Commit = formatCommit(version.Git)
	}
	if call := state.EncodeCall(
		step.Arguments,
	); len(call) <= maxCallBytes &&
		!slices.ContainsFunc(step.Arguments, NeedsRun) {
		p.Call = call
	}
	return p
}

func codeHashOf(v *state.View, run *state.Run, root *state.Execution) string {
	if !run.Durable && !run.Memo {
		return root.CodeHash
	}
	for earlier := range v.AttemptsBefore(root.ID()) {
		if earlier.CodeHash != "" && root.CodeHash != "" && earlier.CodeHash != root.CodeHash {
			return state.MixedCode
		}
	}
	return root.CodeHash
}

func formatCommit(git *state.GitCommit) string {
	switch {
	case git == nil:
		return ""
	case git.Dirty:
		return git.Commit + "+"
	}
	return git.Commit
}

// NeedsRun reports whether an argument must not outlive its run.
func NeedsRun(v state.Value) bool {
	return v.BlobKey != "" || len(v.References) > 0 || v.Sealed != nil || v.Display != nil
}

// isWrapper reports whether a workflow has made one call, of a workflow, and has returned its result.
func isWrapper(v *state.View, root *state.Execution) bool {
	var call *state.Execution
	for step := range v.Steps(root.Run) {
		if step.Number == 1 {
			continue
		}
		if call != nil && !isFailure(query.Outcome(v, call.ID())) { // a later attempt may repeat a failed call
			return false
		}
		call = v.LatestAttempt(step.ID())
		if call == nil || call.Type != state.TypeWorkflow {
			return false
		}
	}
	if call == nil {
		return false
	}
	result := query.Outcome(v, call.ID())
	if result == nil || result.Type != state.ResultValue {
		return false
	}
	return query.ContentOf(result.Value) == query.ContentOf(query.Outcome(v, root.ID()).Value)
}

func isFailure(r *state.Result) bool { return r != nil && r.Type.Failed() }

// follow carries over to p, the record of a run, what must outlast the previous record.
func follow(v *state.View, run *state.Run, p, old *state.Period) {
	p.Upstream = old.Upstream
	p.Change = old.Change
	if old.Run != p.Run || old.FirstStartedAt != 0 {
		p.FirstStartedAt = cmp.Or(old.FirstStartedAt, old.StartedAt)
	}
	if s := v.Schedule(p.Workspace, p.Schedule); s == nil || s.Plan.Each != nil {
		p.Schedule = cmp.Or(old.Schedule, p.Schedule)
	}
	if p.ScheduledAt == 0 {
		p.ScheduledAt = old.ScheduledAt
		p.Zone = old.Zone
	}
	p.FailingSince = old.FailingSince
	p.RecoveredAt = old.RecoveredAt
	if !p.Succeeded() {
		p.Content = old.Content
		p.Uses = usesAfterFailure(p.Uses, old.Uses)
		p.Refresh = combinedRefresh(p.Refresh, old.Refresh)
		if old.Succeeded() {
			p.FailingSince = p.StartedAt
			p.RecoveredAt = 0
		}
		return
	}
	if p.FailingSince != 0 && p.RecoveredAt == 0 {
		p.RecoveredAt = p.EndedAt
	}
	if old.Content == 0 || old.Content == p.Content {
		return
	}
	p.Change = &state.PeriodChange{At: p.EndedAt}
	if caller := callerOf(v, run); caller != nil && run.Refresh == nil {
		p.Change.Caller = state.TargetHash(caller.Module, caller.Target)
	}
	if old.Change != nil && old.Change.Caller == p.Change.Caller {
		p.Change.OtherAt = old.Change.OtherAt
	} else if old.Change != nil {
		p.Change.OtherAt = old.Change.At
	}
}

// combinedRefresh returns a refresh that includes a and b, which may be nil.
func combinedRefresh(a, b *state.Refresh) *state.Refresh {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	combined := &state.Refresh{Since: max(a.Since, b.Since)}
	if len(a.Tasks) > 0 && len(b.Tasks) > 0 {
		combined.Tasks = withNames(a.Tasks, b.Tasks...)
	}
	return combined
}

// usesAfterFailure adds the earlier uses to those of a failed run. If that run has made a new call of a
// target, it may have overwritten what the earlier calls wrote, so they lose their content.
func usesAfterFailure(own, earlier []state.Use) []state.Use {
	isSame := func(a state.Use) func(state.Use) bool {
		return func(b state.Use) bool { return a.Kind == b.Kind && a.Target == b.Target && a.ID == b.ID }
	}
	overwritten := map[uint64]bool{}
	for _, use := range own {
		i := slices.IndexFunc(earlier, isSame(use))
		if use.Kind != state.UseCachedPeriod && (i < 0 || earlier[i].Content == 0) {
			overwritten[use.Target] = true
		}
	}
	uses := slices.Clone(own)
	for _, use := range earlier {
		if overwritten[use.Target] {
			use.Content = 0
		}
		if !slices.ContainsFunc(own, isSame(use)) {
			uses = append(uses, use)
		}
	}
	return query.MergeUses(uses)
}

// withNames returns a list that also has the names, and has dropped its oldest if it is full.
func withNames(list []string, names ...string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(slices.Clone(list[max(0, len(list)+1-maxSeriesNames):]), name)
		}
	}
	return list
}
