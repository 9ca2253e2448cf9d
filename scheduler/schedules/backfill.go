package schedules

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// MaxBackfillValues is the maximum number of values in a backfill.
	MaxBackfillValues = 1000
	// backfillBatchSize is how many runs of a backfill one decision starts.
	backfillBatchSize = 10
)

// checkBackfill validates a backfill.
func checkBackfill(p *state.Plan, now int64) error {
	switch e := p.Each; {
	case p.Cron != "" || p.Every != 0 || p.Calendar != "" || p.FreeDay != "":
		return core.Refuse(core.CodeBadRequest, "a backfill takes values instead of times: omit cron, every and the calendar")
	case len(e.Values) == 0 || (len(e.Values) > MaxBackfillValues && e.Periods == nil):
		return core.Refuse(core.CodeBadRequest, "a backfill must have 1 to %d values, not %d", MaxBackfillValues, len(e.Values))
	case e.AtMost < 1 || e.AtMost > maxTrackedRuns:
		return core.Refuse(core.CodeBadRequest, "a backfill must allow 1 to %d concurrent runs, not %d", maxTrackedRuns, e.AtMost)
	case e.Periods != nil:
		if len(e.Periods) != len(e.Values) || len(e.Periods) > 2*MaxBackfillValues {
			return core.Refuse(core.CodeBadRequest, "the backfill has too many periods, or lacks their labels")
		}
	case e.Schedule != "":
		for n, value := range e.Values {
			if at := BackfillTime(e, n); at <= 0 || at > now {
				return core.Refuse(core.CodeBadRequest, "a backfill of a schedule takes past times, not %s", value)
			}
		}
	case e.Index < 0 || e.Index >= len(p.Arguments):
		return core.Refuse(core.CodeBadRequest, "a backfill must specify the argument that receives the values")
	}
	return nil
}

// BackfillTime returns the scheduled time of the run for value n, or 0 if the values are not due
// times.
func BackfillTime(e *state.Backfill, n int) int64 {
	at, err := strconv.ParseInt(e.Values[n], 10, 64)
	if e.Schedule == "" || err != nil {
		return 0
	}
	return at
}

// scheduleNameTaken returns the error for a new schedule whose name is in use. For a client that
// resubmits a backfill, the detail "exists" indicates that the existing backfill is identical.
func scheduleNameTaken(old *state.Schedule, p *state.Plan) error {
	e := &core.Error{Code: core.CodeBadRequest, Message: "a schedule named " + old.Name + " is already defined", Details: map[string]string{"name": "exists"}}
	if old.Plan.Each == nil || p.Each == nil {
		return e
	}
	if !sameBackfill(&old.Plan, p) {
		e.Message = "a backfill named " + old.Name + " already exists, and it runs a different workflow or has different arguments, values or refresh options"
		e.Hint, e.Details["name"] = "choose another name, or delete the old backfill first", "different"
	}
	return e
}

func sameBackfill(a, b *state.Plan) bool {
	if a.Each.Schedule != "" || b.Each.Schedule != "" {
		return a.Each.Fingerprint == b.Each.Fingerprint
	}
	equal := func(a, b state.Value) bool { return bytes.Equal(a.Data, b.Data) && a.BlobKey == b.BlobKey }
	sameRefresh := a.Refresh == b.Refresh || a.Refresh != nil && b.Refresh != nil && slices.Equal(a.Refresh.Tasks, b.Refresh.Tasks)
	return sameRefresh && a.Module == b.Module && a.Target == b.Target && a.Each.Name == b.Each.Name &&
		slices.Equal(a.Each.Values, b.Each.Values) && slices.EqualFunc(a.Arguments, b.Arguments, equal)
}

// advanceBackfill records the outcomes of a backfill's finished runs and starts the next ones.
// Starting the runs and recording them are one atomic change, so each value gets one run, even if
// the leader changes.
func (f *firing) advanceBackfill() error {
	for i := 0; i < len(f.Runs); {
		if run := f.Runs[i]; f.alive(run) || f.Run(run) != nil && f.latestOutcome(run) == nil { // it may share the outcome of another run
			i++
			continue
		}
		if result := f.latestOutcome(f.Runs[i]); result != nil && result.Type != state.ResultValue {
			f.Failed = append(f.Failed, f.RunIndexes[i])
		}
		f.Runs, f.RunIndexes, f.changed = slices.Delete(f.Runs, i, i+1), slices.Delete(f.RunIndexes, i, i+1), true
	}
	for range backfillBatchSize {
		if !f.Startable() {
			return nil
		}
		n := f.NextValue()
		f.changed = true
		if items := f.Plan.Each.Periods; items != nil && items[n].When == state.RunTriggered {
			f.expandTriggered(n)
			continue
		}
		if err := f.startValue(n); err != nil {
			return f.awaitRestore(err)
		}
		if len(f.Waiting) > 0 && int(f.Waiting[0]) == n {
			f.Waiting = f.Waiting[1:]
		} else {
			f.Started++
		}
	}
	return nil
}

// startValue starts or resumes a run for value n of a backfill.
func (f *firing) startValue(n int) error {
	each := f.Plan.Each
	if each.Periods != nil {
		return f.startPeriod(n)
	}
	r := f.newRun(BackfillTime(each, n))
	if each.Schedule != "" {
		r.Labels = r.Labels.With(state.Labels{state.BackfillLabel: each.Schedule})
	} else {
		r.Arguments = slices.Clone(r.Arguments)
		r.Arguments[each.Index] = state.Value{Data: []byte(each.Values[n])}
	}
	run, err := f.resumeOrStart(n, r)
	if err != nil {
		return err
	}
	f.trackValue(n, run)
	FillGap(f.Decision, f.Workspace, each.Schedule, r.At)
	// A backfill in which the same value has failed follows this run, so that a retry does not repeat it.
	for _, other := range otherBackfills(f.Decision, &f.Schedule) {
		m := slices.Index(other.Plan.Each.Values, each.Values[n])
		if slices.Contains(other.Failed, m) && replacesRunsOf(&f.Schedule, other) {
			trackBackfillRun(f.Decision, other, m, run)
		}
	}
	return nil
}

// trackValue makes the latest of the backfill's Runs that of value n.
func (f *firing) trackValue(n int, run string) {
	f.ValueRuns = append(f.ValueRuns, make([]string, max(0, n+1-len(f.ValueRuns)))...)
	f.ValueRuns[n] = run
	f.RunIndexes = append(f.RunIndexes, n)
}

// otherBackfills returns the other backfills that make the same calls as s for the same values.
func otherBackfills(d *core.Decision, s *state.Schedule) (others []*state.Schedule) {
	for other := range d.Schedules(s.Workspace) {
		if other.Name != s.Name && MakeSameCalls(&other.Plan, &s.Plan) {
			others = append(others, other)
		}
	}
	return others
}

// MakeSameCalls reports whether a is a backfill that differs from the backfill b only in its values.
func MakeSameCalls(a, b *state.Plan) bool {
	if a.Each == nil || a.Each.Schedule != b.Each.Schedule || a.Each.Periods != nil || b.Each.Periods != nil {
		return false
	}
	if a.Each.Schedule != "" {
		return true
	}
	if a.Module != b.Module || a.Target != b.Target || a.Each.Name != b.Each.Name {
		return false
	}
	if len(a.Arguments) != len(b.Arguments) {
		return false
	}
	for i, argument := range a.Arguments {
		isEqual := bytes.Equal(argument.Data, b.Arguments[i].Data) && argument.BlobKey == b.Arguments[i].BlobKey
		if i != a.Each.Index && !isEqual {
			return false
		}
	}
	return true
}

// replacesRunsOf reports whether the runs of backfill a refresh everything that those of b do.
func replacesRunsOf(a, b *state.Schedule) bool {
	return b.Plan.Refresh == nil || query.IncludesRefresh(a.Plan.Refresh, b.Plan.Refresh)
}

// trackBackfillRun makes the outcome of a run that of value n.
func trackBackfillRun(d *core.Decision, s *state.Schedule, n int, run string) {
	f := newFiring(d, s)
	f.Failed = slices.DeleteFunc(f.Failed, func(i int) bool { return i == n })
	f.Waiting = slices.DeleteFunc(f.Waiting, func(i int64) bool { return i == int64(n) })
	f.ValueRuns[n], f.Runs, f.RunIndexes = run, append(f.Runs, run), append(f.RunIndexes, n)
	d.Put(&f.Schedule)
}

// latestOutcome returns the result of a run's latest attempt in the schedule's workspace, or nil.
func (f *firing) latestOutcome(run string) *state.Result {
	var latest state.ExecutionID
	for e := range f.Attempts(state.StepID{Run: run, Number: 1}) {
		if e.Workspace == f.Workspace {
			latest = e.ID()
		}
	}
	return query.Outcome(&f.View, latest)
}

// ReopenBackfillValue makes backfills track a finished run again when it is rerun or repaired.
// Otherwise its value would still count as failed.
func ReopenBackfillValue(d *core.Decision, run *state.Run) {
	if latest := d.LatestAttempt(state.StepID{Run: run.ID, Number: 1}); latest == nil || latest.Result == nil {
		return
	}
	for _, b := range slices.Collect(d.Schedules(run.Workspace)) {
		if n := slices.Index(b.ValueRuns, run.ID); n >= 0 && n < b.Started && !slices.Contains(b.Runs, run.ID) {
			trackBackfillRun(d, b, n, run.ID)
		}
	}
}

// ReplaceFailedRun makes the latest run of a period that of the backfills in which an earlier one has
// failed. Otherwise they would stay failed, and a retry would repeat work that is done.
func ReplaceFailedRun(d *core.Decision, failed string, p *state.Period) {
	for _, b := range slices.Collect(d.Schedules(p.Workspace)) {
		n := slices.Index(b.ValueRuns, failed)
		if n < 0 || !slices.Contains(b.Failed, n) {
			continue
		}
		f := newFiring(d, b)
		f.ValueRuns[n] = p.Run
		if p.Succeeded() {
			f.Failed = slices.DeleteFunc(f.Failed, func(i int) bool { return i == n })
		}
		d.Put(&f.Schedule)
	}
}

// retryFailed queues each value whose run has failed, unless another backfill has
// yet to finish that value.
func (f *firing) retryFailed() error {
	if len(f.Failed) == 0 {
		return core.Refuse(core.CodeBadRequest, "no run of %s has failed", f.Name)
	}
	for _, other := range otherBackfills(f.Decision, &f.Schedule) {
		for _, n := range f.Failed {
			m := slices.Index(other.Plan.Each.Values, f.Plan.Each.Values[n])
			if m >= other.Started || slices.Contains(other.Waiting, int64(m)) || slices.Contains(other.RunIndexes, m) {
				return core.Refuse(core.CodeBadRequest, "backfill %s has yet to finish a value that has failed in %s: "+
					"wait for it, resume it if it is paused, or delete it", other.Name, f.Name)
			}
		}
	}
	slices.Sort(f.Failed) // so that stages keep their order
	for _, n := range f.Failed {
		f.Waiting = append(f.Waiting, int64(n))
	}
	if r := f.Plan.Refresh; r != nil { // the source data may have been corrected since the failure
		f.Plan.Refresh = &state.Refresh{Tasks: r.Tasks, Since: f.Now}
	}
	f.Failed = nil
	return nil
}
