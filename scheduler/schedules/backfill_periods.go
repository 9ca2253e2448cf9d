package schedules

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// A backfill of periods decides about each when its turn comes, because the runs of the earlier stages
// may have outdated it, or done its work.

// isFinishedPeriodBackfill reports whether a new plan may replace s.
func isFinishedPeriodBackfill(s *state.Schedule) bool {
	return s.Plan.Each != nil && s.Plan.Each.Periods != nil && s.IsFinishedBackfill()
}

// expandTriggered replaces item n, which is RunTriggered, with the periods that it stands for.
func (f *firing) expandTriggered(n int) {
	each := new(*f.Plan.Each)
	marker := each.Periods[n]
	planned := map[state.PeriodRef]bool{}
	for _, item := range each.Periods {
		planned[item.PeriodRef] = true
	}
	judge := periods.NewJudge(&f.View, f.Workspace)
	var items []state.BackfillPeriod
	var values []string
	for p := range f.Periods(f.Workspace, marker.Target) {
		hasRoom := len(each.Values)+len(values) < 2*MaxBackfillValues
		if !hasRoom || planned[p.Ref()] || !f.hasNewUpstream(p) || periods.IsTooOld(&f.View, p, f.Now) {
			continue
		}
		if f.needsRun(judge, p, state.RunIfInputsChange) {
			items = append(
				items,
				state.BackfillPeriod{PeriodRef: p.Ref(), When: state.RunIfInputsChange, Stage: marker.Stage},
			)
			values = append(values, PeriodValue(p))
		}
	}
	each.Periods = slices.Concat(each.Periods[:n], items, each.Periods[n+1:])
	each.Values = slices.Concat(each.Values[:n], values, each.Values[n+1:])
	f.Plan.Each = each
}

// hasNewUpstream reports whether an upstream workflow of a period has succeeded during the backfill.
func (f *firing) hasNewUpstream(p *state.Period) bool {
	return slices.ContainsFunc(p.Upstream, func(success state.UpstreamSuccess) bool {
		upstream := f.Period(f.Workspace, success.Period)
		return success.RestatedAt >= f.CreatedAt || (upstream != nil && upstream.EndedAt >= f.CreatedAt)
	})
}

// PeriodValue returns the value that represents a period in a backfill.
func PeriodValue(p *state.Period) string {
	label := strings.TrimSpace(p.Target + " " + periods.PlaceOf(p).Label)
	text, _ := json.Marshal(query.TruncateLine(label)) // a string can be encoded
	return string(text)
}

// startPeriod starts or resumes the run for period n of a backfill, if it needs one.
func (f *firing) startPeriod(n int) error {
	item := f.Plan.Each.Periods[n]
	p := f.Period(f.Workspace, item.PeriodRef)
	if item.Schedule != "" && p == nil {
		p = f.skippedPeriod(item)
	}
	if p == nil { // a user has deleted it
		return nil
	}
	run := p.Run
	var err error
	// A caller in the backfill may have run the period already, unless a user is retrying it.
	hasJustFailed := p.Run != "" && !p.Succeeded() && p.EndedAt > f.CreatedAt && n >= f.Started
	if !hasJustFailed {
		run, err = f.runForPeriod(p, item)
	}
	if refusal := core.AsError(err); refusal != nil && slices.Contains(periodProblems, refusal.Code) {
		f.failPeriod(n, refusal.Message)
		return nil
	}
	if err != nil || run == "" {
		return err
	}
	f.setProblem(n, "")
	f.Runs = append(f.Runs, run)
	f.trackValue(n, run)
	return nil
}

// periodProblems are the codes of refusals that concern only one period.
var periodProblems = []string{core.CodeBadRequest, core.CodeNotFound}

func (f *firing) failPeriod(n int, problem string) {
	f.Failed = append(f.Failed, n)
	f.setProblem(n, query.TruncateLine(problem))
}

func (f *firing) setProblem(n int, problem string) {
	if f.Plan.Each.Periods[n].Problem != problem {
		f.Plan.Each = new(*f.Plan.Each)
		f.Plan.Each.Periods = slices.Clone(f.Plan.Each.Periods)
		f.Plan.Each.Periods[n].Problem = problem
	}
}

// skippedPeriod returns the period of a time at which a schedule has started no run, or nil if the
// schedule is gone.
func (f *firing) skippedPeriod(item state.BackfillPeriod) *state.Period {
	s := f.View.Schedule(f.Workspace, item.Schedule)
	if s == nil || s.Removed {
		return nil
	}
	return &state.Period{
		Workspace:   s.Workspace,
		Module:      s.Plan.Module,
		Target:      s.Plan.Target,
		PeriodKey:   PeriodKey(&f.View, s, item.At),
		ScheduledAt: item.At,
		Zone:        s.Plan.Zone,
		Schedule:    s.Name,
	}
}

// runForPeriod returns the run that does the work of a period, or "" if it needs none.
func (f *firing) runForPeriod(p *state.Period, item state.BackfillPeriod) (string, error) {
	if run := f.unfinishedRun(p); run != nil {
		return run.ID, nil
	}
	judge := periods.NewJudge(&f.View, f.Workspace)
	if !f.needsRun(judge, p, item.When) && !f.runsForChild(judge, p) {
		return "", nil
	}
	obstacle := ""
	causes := judge.Causes(p)
	hasSameInputs := p.Run != "" && !periods.HasNewInputs(causes)
	if hasSameInputs && !p.Succeeded() && (len(causes) == 0 || !item.AppliesCode) {
		isResumed, problem, err := f.resumeFailedRun(p)
		if isResumed || err != nil {
			return p.Run, err
		}
		obstacle = problem
	}
	run, err := f.startNewRun(p, hasSameInputs)
	if run != "" && obstacle != "" {
		f.warnNotResumed(run, p.Run, obstacle)
	}
	return run, err
}

func (f *firing) unfinishedRun(p *state.Period) *state.Run {
	target := p.Ref().Target
	if f.unfinishedRuns[target] == nil {
		if f.unfinishedRuns == nil {
			f.unfinishedRuns = map[uint64]map[state.PeriodKey]*state.Run{}
		}
		f.unfinishedRuns[target] = periods.UnfinishedRuns(&f.View, f.Workspace, p.Module, p.Target)
	}
	return f.unfinishedRuns[target][p.PeriodKey]
}

func (f *firing) needsRun(judge *periods.Judge, p *state.Period, when state.BackfillCondition) bool {
	status, causes := judge.Status(p)
	switch {
	case when == state.RunAlways:
		return true
	case status == periods.Done, status == periods.Dismissed:
		return false
	case when != state.RunUnlessDone:
		return status == periods.Missing || periods.HasNewInputs(causes)
	}
	return true
}

// runsForChild reports whether p calls a period without a cache that the backfill has yet to run. If
// that one ran first, it would outdate p, whose run would then repeat it.
func (f *firing) runsForChild(judge *periods.Judge, p *state.Period) bool {
	if judge.IsWrapper(p) || p.IsDismissed {
		return false
	}
	seen := map[state.PeriodRef]bool{p.Ref(): true}
	for queue := []*state.Period{p}; len(queue) > 0; queue = queue[1:] {
		for _, use := range queue[0].Uses {
			child := judge.Period(use.Period())
			if use.Kind != state.UseChild || child == nil || seen[use.Period()] {
				continue
			}
			if item := f.PendingPeriod(use.Period()); item != nil && f.needsRun(judge, child, item.When) {
				return true
			}
			seen[use.Period()] = true
			queue = append(queue, child)
		}
	}
	return false
}

// resumeFailedRun resumes the run of a period if it is durable, because a new run would repeat its
// calls. obstacle is why such a run cannot be resumed.
func (f *firing) resumeFailedRun(p *state.Period) (isResumed bool, obstacle string, err error) {
	if !f.Options(f.Workspace, p.Module, p.Target, state.Options{}, nil).Durable {
		return false, "", nil
	}
	if err := f.RequireUnpacked(f.Workspace, p.Run); err != nil {
		return false, "", err
	}
	switch run := f.Run(p.Run); {
	case run == nil:
		return false, "it was deleted", nil
	case !run.Durable:
		return false, "", nil
	case p.Refresh != nil && !query.IncludesRefresh(run.Refresh, p.Refresh):
		return false, "it does not refresh what an earlier run was to refresh", nil
	}
	_, refusal, err := runs.ResumeRun(f.Decision, &runs.RerunStep{Workspace: f.Workspace}, p.Run)
	if refusal != nil {
		return false, core.AsError(refusal).Message, err
	}
	f.takeOver(f.Run(p.Run))
	return err == nil, "", err
}

// takeOver makes a resumed run, and the failed runs that it resumes in turn, leave their downstream periods
// to the backfill.
func (f *firing) takeOver(run *state.Run) {
	if run.Period != nil {
		updated := *run
		updated.Period = new(*run.Period)
		updated.Period.Backfill = f.Name
		f.Put(&updated)
	}
	taken := 0
	for _, called := range slices.Collect(f.CalledRuns(run.ID)) {
		if result := f.latestOutcome(called.ID); result != nil && result.Type.Failed() && taken < backfillBatchSize {
			taken++
			f.takeOver(called)
		}
	}
}

// startNewRun starts a run for a period as its trigger, its schedule or its caller has done. It returns
// "" if the period still waits for an upstream workflow.
func (f *firing) startNewRun(p *state.Period, hasSameInputs bool) (string, error) {
	r, period, zone, err := f.Hooks.TriggeredRun(f.Decision, p)
	if err != nil && core.AsError(err).Code == core.CodeNotFound && hasSameInputs {
		err = nil // the upstream run is gone, but the period has the arguments that it has passed on
		r = nil
	}
	if err != nil || (r == nil && p.Run == "" && p.Upstream != nil) {
		return "", err
	}
	if r == nil {
		if r, err = f.repeatedRun(p); err != nil {
			return "", err
		}
		period = &state.RunPeriod{Key: new(p.PeriodKey)}
		if r.Labels[state.BackfillLabel] == "" && p.ScheduledAt != 0 {
			period.OriginSchedule = p.Schedule
		}
		zone = p.Zone
	}
	period.Backfill = f.Name
	r.Labels = r.Labels.With(f.Plan.Labels)
	if f.Plan.Priority != nil {
		r.Priority = f.Plan.Priority
	}
	FillGap(f.Decision, f.Workspace, r.Labels[state.BackfillLabel], r.At)
	return r.StartPeriod(f.Decision, &f.Schedule, period, zone)
}

// repeatedRun returns the request for a period that no trigger starts.
func (f *firing) repeatedRun(p *state.Period) (r *core.SubmitRun, err error) {
	r = &core.SubmitRun{Workspace: p.Workspace, Module: p.Module, Target: p.Target, At: p.ScheduledAt, Tenant: p.Tenant}
	s := f.View.Schedule(f.Workspace, p.Schedule)
	if s != nil && s.Plan.Each == nil && s.Plan.Module == p.Module && s.Plan.Target == p.Target {
		r.Requires = s.Plan.Requires
		r.Priority = s.Plan.Priority
		r.Labels = s.Plan.Labels.With(state.Labels{state.BackfillLabel: s.Name})
	}
	if p.Run == "" {
		r.Arguments, err = NewScheduleExplainer(&f.View).ScheduleArguments(s)
		return r, err
	}
	arguments, isStored := p.CallArguments()
	if !isStored {
		if err := f.RequireUnpacked(f.Workspace, p.Run); err != nil {
			return nil, err
		}
		run := f.Run(p.Run)
		if run == nil || run.ValuesExpiredAt != 0 {
			return nil, core.Refuse(core.CodeNotFound, "its arguments were deleted with run %s: submit it again", p.Run)
		}
		arguments = f.Step(state.StepID{Run: p.Run, Number: 1}).Arguments
	}
	current := query.RegisteredSignature(&f.View, p.Workspace, p.Module, p.Target)
	arranged, problem := query.Rearrange(arguments, p.Signature, current)
	if name := query.MissingArgument(arranged, current); problem == "" && name != "" {
		problem = "now requires the argument " + name
	}
	if problem != "" {
		return nil, core.Refuse(core.CodeBadRequest, "%s %s: submit it with new arguments", p.Target, problem)
	}
	r.Arguments = arranged
	return r, nil
}
