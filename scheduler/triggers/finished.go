package triggers

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file creates the events of finished() triggers (DESIGN.md).

// FireCompletionTriggers creates events in the triggers that follow workflows, one for each run
// that ends with the execution: the execution's own run, and the runs that were waiting for its
// cached result.
func FireCompletionTriggers(d *core.Decision, last *state.Execution) {
	if last.Step != 1 || last.Result.Retry > 0 || !d.HasCompletionTriggers() || query.HasContinued(&d.View, last.Run) {
		return
	}
	result := query.Outcome(&d.View, last.ID())
	if result == nil || (result.Type != state.ResultValue && !result.Type.Failed()) {
		return
	}
	for _, e := range slices.Collect(query.Chain(&d.View, last.ID())) {
		if e.Step != 1 || (e.ID() != last.ID() && e.Result.Type != state.ResultCached) || query.IsCalledHit(&d.View, e) {
			continue
		}
		for _, old := range slices.Collect(d.CompletionTriggers(e.Workspace)) {
			isFollowed := slices.Contains(old.Source.What, e.Module+"/"+e.Target)
			if !isFollowed || old.Source.Failed != result.Type.Failed() || TriggerCycle(&d.View, old) != "" {
				continue
			}
			t := *old
			if t.Source.Failed {
				addEvent(d, &t, failureEvent(&d.View, e, result))
			} else {
				followSuccess(d, &t, e)
			}
			d.Put(&t)
		}
	}
}

// addEvent queues an event. The caller writes t.
func addEvent(d *core.Decision, t *state.Trigger, event *state.TriggerEvent) {
	event.Workspace = t.Workspace
	event.Trigger = t.Name()
	event.Number = t.Started + int64(t.Waiting)
	t.Waiting++
	recordEventTime(d, t)
	d.Put(event)
}

func failureEvent(v *state.View, e *state.Execution, result *state.Result) *state.TriggerEvent {
	event := &state.TriggerEvent{Description: e.Run}
	items := []string{"run", e.Run, "workflow", e.Module + "/" + e.Target, "error", query.FailureReason(result)}
	event.Argument.Data, _ = json.Marshal(map[string]any{"type": "dict", "items": items}) // strings can be encoded
	if run := v.Run(e.Run); run.ScheduledAt != 0 {
		event.Upstream = &state.UpstreamContext{ScheduledAt: run.ScheduledAt, Zone: run.Zone}
	}
	return event
}

// setResult makes the value of an execution the argument of an event.
func setResult(event *state.TriggerEvent, t *state.Trigger, e *state.Execution) {
	switch value := e.Result.Value; {
	case value == nil || t.Source.Bare:
		event.Argument.Data = []byte("null")
	case len(value.Data)+128*len(value.References) > maxCopiedResultBytes:
		event.ResultOf = e.ID().String()
	default:
		event.Argument = *value
	}
}

// followSuccess records a success in the downstream period, and creates an event if that is to run.
func followSuccess(d *core.Decision, t *state.Trigger, e *state.Execution) {
	j := newJoin(&d.View, t)
	j.adoptSuccesses(d)
	run := describeRun(&d.View, e)
	p, isComplete := j.add(d, run)
	caller := downstreamCaller(&d.View, t, e.Run)
	switch {
	case caller != nil && caller.Period != nil && query.PeriodKeyOf(&d.View, caller) == p.PeriodKey:
		updated := *caller
		updated.Period = new(*caller.Period)
		updated.Period.Upstream = p.UpstreamUses()
		d.Put(&updated)
	case caller == nil && isComplete && run.backfill.PendingPeriod(p.Ref()) == nil:
		j.fire(d, p, run)
	}
}

// downstreamCaller returns the run of a trigger's workflow that has called a run, directly or not, or nil.
// Such a success must not start that workflow again, or it would never end.
func downstreamCaller(v *state.View, t *state.Trigger, id string) *state.Run {
	for run := v.Run(id); run != nil && run.Parent != ""; {
		run = v.Run(state.ExtractRunID(run.Parent))
		if run != nil && run.Module == t.Module && run.Target == t.Target {
			return query.FirstRun(v, run)
		}
	}
	return nil
}

// fire creates the event for a period that a run has completed.
func (j *join) fire(d *core.Decision, p *state.Period, run *upstreamRun) {
	event, err := j.eventFor(d, p, &run.UpstreamSuccess)
	if err != nil {
		j.trigger.Paused = true
		j.trigger.Reason = "cannot start a run: " + core.AsError(err).Message
		return
	}
	addEvent(d, j.trigger, event)
}

// PeriodRun returns the run that the trigger of a period's workflow would start for it now, as the
// arguments of SubmitRun.StartPeriod. The request is nil if no trigger starts the period, or if it waits for an
// upstream workflow. It refuses with core.CodePacked if it needs an archived run, and with
// core.CodeBadRequest if the run is left to the trigger. A paused trigger gets an event for the successes
// that the period has not run for, because a backfill may have held that back.
func PeriodRun(d *core.Decision, p *state.Period) (_ *core.SubmitRun, _ *state.RunPeriod, zone string, _ error) {
	t := d.Trigger(p.Workspace, p.Module+"/"+p.Target)
	if !followsSuccesses(t) || len(Awaited(&d.View, p)) > 0 {
		return nil, nil, "", nil
	}
	for key := range QueuedPeriods(&d.View, t) {
		if key == p.PeriodKey {
			return nil, nil, "", leftToTrigger(t)
		}
	}
	current := *p
	current.Upstream = watchedSuccesses(t, p)
	event, err := newJoin(&d.View, t).eventFor(d, &current, &current.Upstream[len(current.Upstream)-1])
	if err != nil {
		return nil, nil, "", err
	}
	isNew := func(s state.UpstreamSuccess) bool { return max(s.At, s.RestatedAt) > p.StartedAt }
	if t.Paused && slices.ContainsFunc(current.Upstream, isNew) {
		paused := *t
		addEvent(d, &paused, event)
		d.Put(&paused)
		return nil, nil, "", leftToTrigger(t)
	}
	r, err := submissionFor(d, t, event)
	return r, event.Upstream.Period, event.Upstream.Zone, err
}

func leftToTrigger(t *state.Trigger) error {
	if t.Paused {
		return core.Refuse(core.CodeBadRequest, "trigger %s is paused, and starts the run when it is resumed", t.Name())
	}
	return core.Refuse(core.CodeBadRequest, "trigger %s is about to start the run", t.Name())
}

// QueuedPeriods yields the period of each event that a trigger has yet to start. t may be nil.
func QueuedPeriods(v *state.View, t *state.Trigger) iter.Seq[state.PeriodKey] {
	return func(yield func(state.PeriodKey) bool) {
		if !followsSuccesses(t) {
			return
		}
		for event := range v.TriggerEvents(t) {
			if event.Number >= t.Started+int64(t.Waiting) { // the rest are discarded
				return
			}
			if event.Upstream != nil && event.Upstream.Period != nil && !yield(*event.Upstream.Period.Key) {
				return
			}
		}
	}
}

// Awaited returns the upstream workflows that must succeed before a period can run. Without
// all=True, one of them is enough.
func Awaited(v *state.View, p *state.Period) []string {
	t := v.Trigger(p.Workspace, p.Module+"/"+p.Target)
	if !followsSuccesses(t) {
		return nil
	}
	missing := missingWorkflows(t, p)
	if !t.Source.All && len(missing) < len(t.Source.What) {
		return nil
	}
	return missing
}

func followsSuccesses(t *state.Trigger) bool {
	return t != nil && !t.Removed && t.Source.Kind == state.SourceFinished && !t.Source.Failed
}

// eventFor returns the event for a period that has all its successes. latest is the cause.
func (j *join) eventFor(d *core.Decision, p *state.Period, latest *state.UpstreamSuccess) (*state.TriggerEvent, error) {
	t := j.trigger
	values, err := j.passedValues(d, latest)
	if err != nil {
		return nil, err
	}
	event := &state.TriggerEvent{Description: latest.Run}
	timed := latest
	switch {
	case t.Source.All:
		runs := map[string]string{}
		for _, workflow := range t.Source.What {
			runs[workflow] = successOf(p, workflow).Run
		}
		event.Argument = runsArgument(t, runs)
		timed = j.timedSuccess(p)
	case t.Source.Bare:
		event.Argument.Data = []byte("null")
	default:
		if err := d.RequireUnpacked(t.Workspace, latest.Run); err != nil {
			return nil, err
		}
		e := query.Last(&d.View, state.ExecutionID{Run: latest.Run, Step: 1, Attempt: latest.Attempt})
		if e == nil || e.Result == nil || e.Result.Type != state.ResultValue {
			return nil, deletedUpstream(latest)
		}
		if e.Result.Value != nil && e.Result.Value.Expired() {
			return nil, deletedUpstream(latest)
		}
		setResult(event, t, e)
	}
	event.Upstream = &state.UpstreamContext{
		Period: &state.RunPeriod{
			Key:            new(p.PeriodKey),
			Upstream:       p.UpstreamUses(),
			OriginSchedule: timed.Schedule,
		},
		ScheduledAt: timed.ScheduledAt,
		Zone:        timed.Zone,
		Values:      values,
	}
	return event, nil
}

func deletedUpstream(s *state.UpstreamSuccess) error {
	err := core.Refuse(core.CodeNotFound, "the values of the upstream run %s have been deleted", s.Run)
	err.Hint = "run the upstream workflow again for this period"
	return err
}

// timedSuccess returns the success whose scheduled time the run of a joined period gets: that of
// the slowest schedule, or else the latest.
func (j *join) timedSuccess(p *state.Period) *state.UpstreamSuccess {
	if p.Unit != "" {
		if s := successOf(p, j.timing().slowest); s != nil && s.ScheduledAt != 0 {
			return s
		}
	}
	return new(slices.MaxFunc(p.Upstream, func(a, b state.UpstreamSuccess) int {
		return cmp.Compare(a.ScheduledAt, b.ScheduledAt)
	}))
}

// upstreamRun is a successful run of an upstream workflow.
type upstreamRun struct {
	state.UpstreamSuccess
	workflow string
	key      state.PeriodKey
	// arguments has the values that the run has received, or that its own trigger has passed on.
	arguments map[string]state.Value
	createdAt int64
	// hasChanged reports that its period may have had other content before, or none.
	hasChanged bool
	// backfill has started the run, and starts the downstream periods in its plan itself. It may be nil.
	backfill *state.Schedule
}

// describeRun describes the run whose workflow has succeeded with an execution.
func describeRun(v *state.View, e *state.Execution) *upstreamRun {
	first := query.FirstRun(v, v.Run(e.Run))
	run := &upstreamRun{
		workflow:   e.Module + "/" + e.Target,
		key:        query.PeriodKeyOf(v, first),
		arguments:  argumentsOf(v, e.Workspace, first),
		createdAt:  first.CreatedAt,
		hasChanged: true,
	}
	run.UpstreamSuccess = state.UpstreamSuccess{
		Period:      state.PeriodRef{Target: targetHash(run.workflow), ID: run.key.ID()},
		Run:         e.Run,
		Attempt:     e.Attempt,
		ScheduledAt: first.ScheduledAt,
		Zone:        first.Zone,
		Schedule:    cmp.Or(first.Labels[state.BackfillLabel], first.OriginSchedule, first.Schedule),
	}
	if first.Period != nil && first.Period.Backfill != "" {
		run.backfill = v.Schedule(e.Workspace, first.Period.Backfill)
	}
	record := v.Period(e.Workspace, run.Period)
	if record == nil || record.Run != first.ID || first.Period == nil {
		run.Content = query.LineageOf(v, e).Content
		return run
	}
	run.Content = record.Content
	if record.Change != nil {
		run.hasChanged = record.Change.At == record.EndedAt
	} else {
		run.hasChanged = !first.Period.IsOutdated
	}
	return run
}

func targetHash(workflow string) uint64 { return state.TargetHash(periods.SplitName(workflow)) }
