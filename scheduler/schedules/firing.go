package schedules

import (
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

const (
	// maxLateness is how late a run may start, in milliseconds, before its due time counts as
	// missed. It allows for a leader change.
	maxLateness = 60_000
	// SkippedMissed is the skip reason for a due time at which the mesh was down.
	SkippedMissed = "missed"
	// SkippedMismatch starts the skip reason for a due time at which the arguments did not fit the workflow.
	SkippedMismatch = "missed, because "
	// skippedOverlap is the skip reason for a due time at which a run was in progress.
	skippedOverlap = "the previous run had not finished"
	// MaxScheduleHistory is the number of outcomes that a schedule retains.
	MaxScheduleHistory = 20
	// maxTrackedRuns is the number of possibly unfinished runs that a schedule tracks.
	maxTrackedRuns = 100
	// MaxWaitingChecks is the number of waiting schedules that one batch checks. If there are more,
	// batches take turns, at most waitingCheckInterval milliseconds apart. Otherwise each result
	// would cost time in proportion to the number of schedules.
	MaxWaitingChecks     = 100
	waitingCheckInterval = 50
)

func NextScheduleTime(v *state.View) int64 {
	if s := v.NextSchedule(); s != nil {
		return s.Due + s.Delay()
	}
	return 0
}

// FireSchedule processes the first due time that has been reached. Each due time is decided once: its
// outcome and the next due time are written in one change (../RULES.md 6).
func FireSchedule(b *core.Batch) bool {
	return decideSchedule(b, b.Scratch.View().NextSchedule(), (*firing).handleDue)
}

// StartWaitingRuns starts the runs of schedules that were waiting for earlier runs.
func StartWaitingRuns(b *core.Batch) {
	if b.NoRuns || b.Scratch.View().Paused() {
		return
	}
	for _, s := range nextWaitingSchedules(b) {
		// A decision about one backfill can change another.
		restoring := len(b.Out.Restore)
		if !decideSchedule(b, b.Scratch.View().Schedule(s.Workspace, s.Name), (*firing).startWaiting) {
			b.Out.ScheduleCursor = s
			return
		}
		if current := b.Scratch.View().Schedule(s.Workspace, s.Name); current != nil && current.Startable() && len(b.Out.Restore) == restoring {
			b.Out.More = true
		}
	}
}

// nextWaitingSchedules returns the waiting schedules that the batch checks, and advances the cursor.
func nextWaitingSchedules(b *core.Batch) (next []*state.Schedule) {
	for s := range b.Scratch.View().WaitingSchedulesFrom(b.ScheduleCursor) {
		if len(next) == MaxWaitingChecks {
			b.Out.ScheduleCursor = s
			break
		}
		next = append(next, s)
	}
	return next
}

// RecheckWaitingSchedules requests a batch for the waiting schedules that this one has left out.
func RecheckWaitingSchedules(b *core.Batch) {
	if at := b.Now + waitingCheckInterval; b.Out.ScheduleCursor != nil && (b.Out.RecheckAt == 0 || at < b.Out.RecheckAt) {
		b.Out.RecheckAt = at
	}
}

// decideSchedule makes a decision about a schedule. It returns false if the batch is full. If the
// run cannot be started, the schedule is paused so that it does not block other schedules.
func decideSchedule(b *core.Batch, s *state.Schedule, apply func(*firing) error) bool {
	err := b.Try(func(d *core.Decision) error { return updateSchedule(b, d, s, apply) })
	if err != nil && !errors.Is(err, state.ErrBatchFull) {
		reason := core.AsError(err).Message
		err = b.Try(func(d *core.Decision) error {
			return updateSchedule(b, d, s, func(f *firing) error {
				f.Paused, f.PausedAt, f.Reason, f.changed = true, d.Now, "cannot start a run: "+reason, true
				return nil
			})
		})
	}
	if err != nil {
		b.Out.More = true
	}
	return err == nil
}

// updateSchedule calls apply with a copy of the schedule and writes the copy if it changed. A
// schedule of an archived workspace is deleted instead.
func updateSchedule(b *core.Batch, d *core.Decision, old *state.Schedule, apply func(*firing) error) error {
	if d.Archived(old.Workspace) {
		d.Delete(old)
		return nil
	}
	f := newFiring(d, old)
	f.batch = b
	if err := apply(f); err != nil || !f.changed {
		return err
	}
	d.Put(&f.Schedule)
	return nil
}

// firing is a decision about one schedule.
type firing struct {
	*core.Decision
	state.Schedule
	batch   *core.Batch // nil in a request
	changed bool
	// unfinishedRuns caches periods.UnfinishedRuns, by the hash of the target.
	unfinishedRuns map[uint64]map[state.PeriodKey]*state.Run
}

// newFiring begins a decision about a schedule, with a copy of everything that it may change.
func newFiring(d *core.Decision, old *state.Schedule) *firing {
	f := &firing{Decision: d, Schedule: *old}
	f.Waiting, f.Runs, f.History = slices.Clone(old.Waiting), slices.Clone(old.Runs), slices.Clone(old.History)
	f.RunIndexes, f.Failed, f.ValueRuns = slices.Clone(old.RunIndexes), slices.Clone(old.Failed), slices.Clone(old.ValueRuns)
	return f
}

// handleDue decides the current due time and all missed due times.
func (f *firing) handleDue() error {
	timetable, err := NewTimetable(&f.View, f.Plan)
	if err != nil {
		return err
	}
	at, latest := f.Due, f.Now-f.Delay()
	if !timetable.Covers(at) || !timetable.Covers(latest) && !timetable.Covers(timetable.Latest(at, latest)) {
		return core.Refuse(core.CodeBadRequest, "%s", timetable.Days.EndMessage)
	}
	isLate, catchUpAll := latest-at > maxLateness, f.Plan.CatchUp == state.CatchUpAll
	switch {
	case f.started(at): // its run was started before log time moved backward
	case timetable.IsNonWorking(at):
		f.skip(at, 0, skippedHoliday)
	case catchUpAll && (isLate || len(f.Waiting) > 0):
		f.wait(at)
	case isLate:
		if last := timetable.Latest(at, latest); last > at {
			f.skip(at, last, SkippedMissed)
			at = last
		}
		if latest-at > max(f.Plan.CatchUp, maxLateness) {
			f.skip(at, 0, SkippedMissed)
		} else {
			f.wait(at)
		}
	default:
		if err := f.fire(at); err != nil {
			return err
		}
	}
	f.advanceDue(timetable, at, max(f.Local, timetable.Local(at)))
	return nil
}

// started reports whether a run was started for the due time.
func (f *firing) started(at int64) bool {
	return slices.ContainsFunc(f.History, func(o state.Outcome) bool { return o.At == at && o.Run != "" })
}

// fire starts the run for the current due time, unless the previous run has not finished.
func (f *firing) fire(at int64) error {
	busy := len(f.Waiting) > 0 || f.busy()
	if !busy || f.Plan.Overlap == state.OverlapAllow {
		return f.start(at)
	}
	freed := f.cancelOutdated()
	switch {
	case f.Plan.Overlap == state.OverlapCancel:
		for _, waitingAt := range f.Waiting {
			f.skip(waitingAt, 0, "the next due time arrived before it could start")
		}
		f.Waiting = nil
		for _, run := range f.Runs {
			f.cancelRunByID(run, "the next run of schedule "+f.Name+" is due")
		}
		f.wait(at)
	case f.Plan.Overlap == state.OverlapQueue, freed, len(f.Waiting) == 0 && !f.unfinished():
		f.wait(at)
	default:
		f.skip(at, 0, skippedOverlap)
	}
	return nil
}

func (f *firing) cancelRunByID(run, reason string) {
	if root := f.Execution(state.ExecutionID{Run: run, Step: 1, Attempt: 1}); root != nil {
		f.Cancel(root, reason)
	}
}

// startWaiting starts the first waiting run if no execution of the previous runs is alive. A single
// missed run need not wait if overlap is allowed. With CatchUpAll, missed runs do wait, because
// there may be thousands.
func (f *firing) startWaiting() error {
	if f.Plan.Each != nil {
		return f.advanceBackfill()
	}
	overlap := f.Plan.Overlap == state.OverlapAllow && f.Plan.CatchUp != state.CatchUpAll
	if !overlap && f.busy() {
		return nil
	}
	at := f.Waiting[0]
	f.Waiting = f.Waiting[1:]
	return f.start(at)
}

func (f *firing) wait(at int64) {
	f.Waiting, f.changed = append(f.Waiting, at), true
}

func (f *firing) start(at int64) error {
	if _, err := NewScheduleExplainer(&f.View).ScheduleArguments(&f.Schedule); err != nil {
		f.skip(at, 0, SkippedMismatch+core.AsError(err).Message) // a pause would outlast a rollback
		return nil
	}
	run, err := f.run(f.newRun(at))
	if err != nil {
		return err
	}
	f.recordOutcome(state.Outcome{At: at, Run: run})
	return nil
}

// newRun returns the request for a run with the scheduled time at, or with none if at is 0.
func (f *firing) newRun(at int64) *core.SubmitRun {
	r := &core.SubmitRun{Workspace: f.Workspace, Module: f.Plan.Module, Target: f.Plan.Target, Arguments: f.Plan.Arguments, At: at, Labels: f.Plan.Labels}
	r.Requires, r.Priority, r.Refresh = f.Plan.Requires, f.Plan.Priority, f.Plan.Refresh
	return r
}

// run starts a run and tracks it.
func (f *firing) run(r *core.SubmitRun) (run string, err error) {
	if r.Arguments, err = NewScheduleExplainer(&f.View).bind(&f.Schedule, r.Arguments); err != nil {
		return "", err
	}
	run, err = r.Start(f.Decision, &f.Schedule)
	if f.Runs = append(f.Runs, run); len(f.Runs) > maxTrackedRuns {
		f.Runs = f.Runs[1:]
	}
	return run, err
}

// skip records that no run is started for the due time at or, if before is set, for all due times
// in [at, before).
func (f *firing) skip(at, before int64, reason string) {
	f.recordOutcome(state.Outcome{At: at, Before: before, Skipped: reason})
}

func (f *firing) recordOutcome(o state.Outcome) {
	o.DecidedAt = f.Now
	f.addGap(o)
	f.History = append(f.History, o)
	futureOutcomes := 0 // runs started before log time moved backward
	for _, o := range f.History {
		if o.At > f.Now {
			futureOutcomes++
		}
	}
	if len(f.History)-futureOutcomes > MaxScheduleHistory {
		oldest := slices.IndexFunc(f.History, func(o state.Outcome) bool { return o.At <= f.Now })
		f.History = slices.Delete(f.History, oldest, oldest+1)
	}
	f.changed = true
}

// advanceDue advances the schedule to the due time that follows at.
func (f *firing) advanceDue(timetable *Timetable, at int64, local string) {
	f.Due, f.Local, f.changed = timetable.Following(at, local), "", true
	if f.Due > 0 {
		f.Local = timetable.Local(f.Due)
	}
}

// busy reports whether any run started by the schedule has an execution that is pending or may be
// alive. It stops tracking the other runs.
func (f *firing) busy() bool {
	f.Runs = slices.DeleteFunc(f.Runs, func(run string) bool { return !f.alive(run) })
	return len(f.Runs) > 0
}

func (f *firing) alive(run string) bool {
	return anyExecution(&f.View, run, func(e *state.Execution) bool {
		return e.Result == nil || e.Session != "" && !query.ProcessesExited(&f.View, f.batch.Soft, e)
	})
}

// unfinished reports whether any execution of the tracked runs has no result. If all have results,
// their processes may still be alive, either briefly or until they are confirmed to have died with
// their node.
func (f *firing) unfinished() bool {
	return slices.ContainsFunc(f.Runs, func(run string) bool {
		return anyExecution(&f.View, run, func(e *state.Execution) bool { return e.Result == nil })
	})
}

// anyExecution reports whether match is true for any execution of the run, or of a run that it
// called.
func anyExecution(v *state.View, run string, match func(*state.Execution) bool) bool {
	for e := range v.RunExecutions(run, 0) {
		if match(e) {
			return true
		}
		if root := query.SpawnedRoot(v, e); root != nil && anyExecution(v, root.Run, match) {
			return true
		}
	}
	if query.HasContinued(v, run) {
		return slices.ContainsFunc(v.Run(run).Continuation.Busy, func(busy string) bool { return anyExecution(v, busy, match) })
	}
	return false
}

// cancelOutdated cancels the schedule's runs that are waiting for a requirement that no node meets,
// and that would not wait for it if they started now. The code or the schedule was probably wrong
// and has since been changed.
func (f *firing) cancelOutdated() (cancelled bool) {
	for _, run := range f.Runs {
		if f.outdated(run) {
			f.cancelRunByID(run, "it was waiting for a requirement that no node met. Its code or schedule has since changed, and the next run is due")
			cancelled = true
		}
	}
	return cancelled
}

func (f *firing) outdated(run string) bool {
	explainer, root := why.NewExplainer(&f.View), state.ExecutionID{Run: run, Step: 1, Attempt: 1}
	if query.Outcome(&f.View, root) == nil { // usually something is running, so checking part of the run suffices
		if waiting, _ := explainer.Unschedulable(root.String()); waiting == nil {
			return false
		}
	}
	var ids []string
	for e := range f.RunExecutions(run, 0) {
		if e.Result == nil {
			ids = append(ids, e.ID().String())
		}
	}
	waiting, _ := explainer.Unschedulable(ids...)
	if waiting != nil && waiting.ID() == root && f.hasNewCode(waiting) && f.versionLacksTarget(waiting.Class()) {
		return f.Workflow(f.Workspace, f.Plan.Module, f.Plan.Target) != nil
	}
	if waiting == nil || f.Now-query.WaitingSince(waiting) < maxLateness || why.UnmetReason(&f.View, waiting.Class()) == "" {
		return false // if nodes do not serve the target at all, the cause may be different
	}
	current := f.Options(f.Workspace, f.Plan.Module, f.Plan.Target, state.Options{Requires: f.Plan.Requires}, nil)
	return f.hasNewCode(waiting) && !f.stillHasUnmetRequirement(waiting.Class()) || current.Requires.Canonical() != f.Run(run).Requires.Canonical()
}

// versionLacksTarget reports whether nodes have imported the deployed code of a class, and have not
// found its target. Such a run can never start.
func (f *firing) versionLacksTarget(c state.Class) (imported bool) {
	for s := range f.SessionsByWorkspace(c.Workspace) {
		for _, t := range s.Targets {
			served := t.Class(c.Workspace)
			if served == c.Untagged() {
				return false
			}
			imported = imported || c.Code != "" && !t.Partial && served.Code == c.Code && served.Module == c.Module
		}
	}
	return imported
}

// stillHasUnmetRequirement reports whether the current code of a target also has a requirement that
// no node meets. If so, the next run would wait too, and cancelling this run would waste its
// completed work.
func (f *firing) stillHasUnmetRequirement(c state.Class) bool {
	c = c.Untagged()
	c.Code = f.CodeForModule(c.Workspace, c.Module)
	for s := range f.SessionsByWorkspace(c.Workspace) {
		for _, t := range s.Targets {
			if s.OpenOrDrained() && t.Class(c.Workspace) == c {
				c.Requires = t.Requires.Canonical()
				return why.UnmetReason(&f.View, c) != "" && !pools.HasAvailablePool(&f.View, c)
			}
		}
	}
	return false
}

// hasNewCode reports whether a waiting execution would use different code if its run started now.
func (f *firing) hasNewCode(e *state.Execution) bool {
	if e.Code != f.CodeForModule(e.Workspace, e.Module) {
		return true
	}
	for s := range f.SessionsByWorkspace(e.Workspace) {
		if s.OpenOrDrained() && s.FilesDigest(e.Class()) == e.Files {
			return false
		}
	}
	return e.Files != ""
}
