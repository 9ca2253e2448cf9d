package triggers

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// withoutTime is the UpstreamSuccess.JoinedUntil after rounds whose runs had no scheduled time.
const withoutTime = 1

// join assigns the successes that a finished() trigger follows to the periods of its workflow
// (DESIGN.md). It is valid for one decision.
type join struct {
	view    *state.View
	trigger *state.Trigger
	// timings is nil until timing has been called.
	timings *joinTiming
}

func newJoin(v *state.View, t *state.Trigger) *join { return &join{view: v, trigger: t} }

// keyFor returns the downstream period of a run, and the values that the run passes on.
func (j *join) keyFor(run *upstreamRun) (state.PeriodKey, map[string]state.Value) {
	if !j.trigger.Source.All {
		arguments, values := j.passedArguments(run, []string{run.workflow})
		key := run.key
		key.Arguments = j.downstreamArguments(arguments, values)
		return key, values
	}
	arguments, values := j.passedArguments(run, j.trigger.Source.What)
	var key state.PeriodKey
	if len(arguments) == 0 || j.areAllScheduledWith(arguments) {
		key = j.timing().bucketOf(run)
	}
	key.Arguments = j.downstreamArguments(arguments, values)
	return key, values
}

// add records a success, and reports whether its period is to run now.
func (j *join) add(d *core.Decision, run *upstreamRun) (_ *state.Period, isComplete bool) {
	t := j.trigger
	key, values := j.keyFor(run)
	run.At = d.Now
	run.Values, run.Omitted = storableValues(values)
	if key.Unit != "" && run.key.Time == 0 {
		run.Period.ID = state.PeriodKey{Time: run.time(), Arguments: run.key.Arguments}.ID()
	}
	p := j.period(d, key)
	switch {
	case !t.Source.All:
		putSuccess(p, run.UpstreamSuccess)
		isComplete = true
	case key.IsZero():
		isComplete = j.addWithoutKey(p, run)
		if !isComplete {
			return p, false
		}
	default:
		if key.Time == 0 {
			j.addRecordedSuccesses(p, run)
		}
		isComplete = j.addToRound(p, run)
	}
	if p.Run == "" {
		timed := j.timedSuccess(p)
		p.EndedAt = d.Now
		p.ScheduledAt = timed.ScheduledAt
		p.Zone = timed.Zone
		p.Schedule = timed.Schedule
		p.IsDismissed = !isComplete && !j.timing().isExpected(p, run, missingWorkflows(t, p))
	}
	periods.Put(d, p)
	return p, isComplete
}

// period returns a copy of a period of the trigger's workflow, with the successes that still count.
func (j *join) period(d *core.Decision, key state.PeriodKey) *state.Period {
	t := j.trigger
	p := &state.Period{Workspace: t.Workspace, Module: t.Module, Target: t.Target, PeriodKey: key}
	if stored := d.Period(t.Workspace, p.Ref()); stored != nil {
		p = new(*stored)
	} else if t.Source.All {
		p.Upstream = predecessorSuccesses(&d.View, t, key)
	}
	p.Upstream = watchedSuccesses(t, p)
	return p
}

// predecessorSuccesses returns the successes that a renamed trigger had for a period under its old name.
func predecessorSuccesses(v *state.View, t *state.Trigger, key state.PeriodKey) []state.UpstreamSuccess {
	for old := range v.Triggers(t.Workspace) {
		if old.Successor != t.Name() {
			continue
		}
		if p := v.Period(t.Workspace, state.PeriodRef{Target: targetHash(old.Name()), ID: key.ID()}); p != nil {
			// The unmatched ones were copied with the rename, and may have been discarded since.
			return slices.DeleteFunc(slices.Clone(p.Upstream), isUnmatched)
		}
	}
	return nil
}

// addRecordedSuccesses gives a period that is joined on arguments the successes that it lacks, from the
// records of the other workflows. They may be older than the trigger.
func (j *join) addRecordedSuccesses(p *state.Period, run *upstreamRun) {
	t := j.trigger
	shared, _ := j.passedArguments(run, t.Source.What)
	own := successOf(p, run.workflow)
	isFirstRound := own == nil || own.IsPending
	for _, workflow := range missingWorkflows(t, p) {
		record := j.recordOf(workflow, state.PeriodKey{}, shared)
		if workflow == run.workflow || record == nil || !record.Succeeded() {
			continue
		}
		putSuccess(p, state.UpstreamSuccess{
			Period: record.Ref(), Run: record.Run, Content: record.Content, At: run.At,
			ScheduledAt: record.ScheduledAt, Zone: record.Zone, Schedule: record.Schedule,
			Values: run.Values, Omitted: run.Omitted, IsPending: isFirstRound, IsUnmatched: true,
		})
	}
}

// recordOf returns the record of an upstream workflow for the time in key and for arguments, or nil.
func (j *join) recordOf(workflow string, key state.PeriodKey, arguments map[string]json.RawMessage) *state.Period {
	arguments = maps.Clone(arguments)
	for name, fallback := range defaultsOf(j.view, j.trigger.Workspace, workflow) {
		if bytes.Equal(arguments[name], query.KeyArgument(&fallback)) {
			delete(arguments, name)
		}
	}
	key.Arguments = query.EncodeKeyArguments(arguments)
	return j.view.Period(j.trigger.Workspace, state.PeriodRef{Target: targetHash(workflow), ID: key.ID()})
}

// addWithoutKey counts a success that has neither shared arguments nor a time. Such successes wait
// in the trigger, and p gets those of a complete round.
func (j *join) addWithoutKey(p *state.Period, run *upstreamRun) (isComplete bool) {
	t := j.trigger
	recordSuccess(t, run.workflow, run.Run)
	if len(AwaitedWorkflows(t)) > 0 {
		return false
	}
	for _, workflow := range t.Source.What {
		success := state.UpstreamSuccess{
			Period: state.PeriodRef{Target: targetHash(workflow)},
			Run:    t.Succeeded[workflow],
		}
		success.Period.ID = state.PeriodKey{}.ID()
		if record := j.view.Period(t.Workspace, success.Period); record != nil && record.Run == success.Run {
			success.Content = record.Content
		}
		putSuccess(p, success)
	}
	putSuccess(p, run.UpstreamSuccess)
	t.Succeeded = nil
	return true
}

// addToRound counts a success for a period. It completes a round if each workflow has had a new
// success, or restates the period if a round has already included its work.
func (j *join) addToRound(p *state.Period, run *upstreamRun) (isComplete bool) {
	t := j.trigger
	old := successOf(p, run.workflow)
	wasJoined := old != nil && (!old.IsPending || old.JoinedUntil != 0)
	isRestatement := wasJoined && belongsToEarlierRound(p, old, run)
	success := mergeSuccess(p, old, run, isRestatement)
	success.IsPending = success.IsPending || !isRestatement
	if isRestatement {
		success.JoinedUntil = max(success.JoinedUntil, run.ScheduledAt)
	}
	success.IsUnmatched = true
	putSuccess(p, success)
	t.OpenRound = nil
	if len(missingWorkflows(t, p)) > 0 {
		return false
	}
	isFirstRound := !wasJoined
	isNewRound := isFirstRound ||
		!slices.ContainsFunc(p.Upstream, func(s state.UpstreamSuccess) bool { return !s.IsPending })
	for i := range p.Upstream {
		s := &p.Upstream[i]
		s.IsUnmatched = false
		if isNewRound {
			s.IsPending = false
			s.JoinedUntil = max(s.JoinedUntil, s.ScheduledAt, withoutTime)
		}
		if s.IsPending {
			t.OpenRound = new(p.PeriodKey)
		}
	}
	return isNewRound || isRestatement
}

// belongsToEarlierRound reports whether a run has done work that a round of its period should have had.
// old is the success of its workflow that was joined.
func belongsToEarlierRound(p *state.Period, old *state.UpstreamSuccess, run *upstreamRun) bool {
	if p.Unit == "" || run.ScheduledAt <= old.JoinedUntil {
		return true
	}
	var roundTime int64
	for i := range p.Upstream {
		roundTime = max(roundTime, p.Upstream[i].JoinedUntil)
	}
	replacesManualRun := old.JoinedUntil == withoutTime && roundTime != withoutTime
	return run.ScheduledAt < roundTime || replacesManualRun
}

// mergeSuccess returns the success that a period keeps of a workflow after another one. In an hour,
// day, week or month, that is the one with the latest scheduled time. old may be nil.
func mergeSuccess(
	p *state.Period,
	old *state.UpstreamSuccess,
	run *upstreamRun,
	isRestatement bool,
) state.UpstreamSuccess {
	success := run.UpstreamSuccess
	if old == nil {
		return success
	}
	switch {
	case run.ScheduledAt == 0:
		success.ScheduledAt = old.ScheduledAt
		success.Zone = old.Zone
		success.Schedule = old.Schedule
	case p.Unit != "" && run.ScheduledAt < old.ScheduledAt:
		success = *old
	}
	if old.IsUnmatched && p.Unit != "" { // an hourly workflow must not postpone the alert for a daily one
		success.At = old.At
	}
	success.IsPending = old.IsPending
	success.JoinedUntil = old.JoinedUntil
	success.Restated = old.Restated
	success.RestatedAt = old.RestatedAt
	if old.Restated != nil && old.Restated.Period() == run.Period {
		success.Restated = new(run.Use())
	}
	wasReceived := slices.ContainsFunc(p.Uses, func(use state.Use) bool { return use.Period() == run.Period })
	isRepeated := old.Period == run.Period && old.Content == run.Content
	if isRestatement && run.hasChanged && !wasReceived && !isRepeated {
		success.Restated = new(run.Use())
		success.RestatedAt = run.At
	}
	return success
}

// putSuccess replaces the success of a workflow in a copy of a period.
func putSuccess(p *state.Period, success state.UpstreamSuccess) {
	isReplaced := func(s state.UpstreamSuccess) bool { return s.Period.Target == success.Period.Target }
	p.Upstream = append(slices.DeleteFunc(p.Upstream, isReplaced), success)
}

// successOf returns the success that a period has of a workflow, or nil.
func successOf(p *state.Period, workflow string) *state.UpstreamSuccess {
	target := targetHash(workflow)
	for i := range p.Upstream {
		if p.Upstream[i].Period.Target == target {
			return &p.Upstream[i]
		}
	}
	return nil
}

// watchedSuccesses returns a copy of a period's successes, without workflows that t no longer follows.
func watchedSuccesses(t *state.Trigger, p *state.Period) []state.UpstreamSuccess {
	return slices.DeleteFunc(slices.Clone(p.Upstream), func(s state.UpstreamSuccess) bool {
		return !slices.ContainsFunc(
			t.Source.What,
			func(workflow string) bool { return targetHash(workflow) == s.Period.Target },
		)
	})
}

// missingWorkflows returns the upstream workflows of which a period has no success.
func missingWorkflows(t *state.Trigger, p *state.Period) []string {
	return slices.DeleteFunc(
		slices.Clone(t.Source.What),
		func(workflow string) bool { return successOf(p, workflow) != nil },
	)
}
