package triggers

import (
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file is about triggers that begin to join by period, as after an upgrade from version 0.6.0.

// DescribeChange returns how a trigger behaves differently once periods are recorded, or "" if its
// runs and their arguments stay the same.
func DescribeChange(v *state.View, t *state.Trigger) string {
	if !followsSuccesses(t) {
		return ""
	}
	if !t.Source.All {
		var passed []string
		for _, workflow := range t.Source.What {
			passed = append(passed, sharedParameters(v, t.Workspace, []string{workflow})...)
		}
		return describeReceived(v, t, passed)
	}
	shared := sharedParameters(v, t.Workspace, t.Source.What)
	var keys []string
	if len(shared) > 0 {
		keys = append(keys, "with equal values of "+strings.Join(shared, ", "))
	}
	if unit := newJoinTiming(v, t, nil).unit; unit != "" {
		keys = append(keys, "of the same "+unit)
	}
	if len(keys) == 0 {
		return describeIndirect(v, t)
	}
	change := "joins only runs " + strings.Join(keys, ", or else ")
	if received := describeReceived(v, t, shared); received != "" {
		change += ", and " + received
	}
	return change
}

func describeReceived(v *state.View, t *state.Trigger, passed []string) string {
	names := slices.DeleteFunc(
		receivingParameters(v, t),
		func(name string) bool { return !slices.Contains(passed, name) },
	)
	if len(names) == 0 {
		return ""
	}
	return "gets the upstream values of " + strings.Join(names, ", ")
}

// describeIndirect covers the upstream workflows that a scheduled workflow may call, which version
// 0.6.0 has not recorded.
func describeIndirect(v *state.View, t *state.Trigger) string {
	for s := range v.Schedules(t.Workspace) {
		if !s.Removed && s.Plan.Each == nil && !slices.Contains(t.Source.What, s.Plan.Module+"/"+s.Plan.Target) {
			return "joins only runs of the same hour, day, week or month if schedules reach all its upstream workflows"
		}
	}
	return ""
}

// MayAdoptSuccesses reports whether successes wait in a trigger that could have periods.
func MayAdoptSuccesses(v *state.View, t *state.Trigger) bool {
	if len(t.Succeeded) == 0 || !followsSuccesses(t) {
		return false
	}
	return len(sharedParameters(v, t.Workspace, t.Source.What)) > 0 || newJoinTiming(v, t, nil).unit != ""
}

// AdoptSuccesses moves the successes that wait in a trigger to their periods, also if their runs are
// archived. The leader issues this request itself.
type AdoptSuccesses struct {
	Workspace, Name string
}

func (r *AdoptSuccesses) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	return updateTrigger(d, "", r.Workspace, r.Name, func(t *state.Trigger) error {
		for _, workflow := range t.Source.What {
			if err := d.RequireUnpacked(t.Workspace, t.Succeeded[workflow]); err != nil {
				return err
			}
		}
		newJoin(&d.View, t).adoptSuccesses(d)
		return nil
	})
}

// adoptSuccesses moves the successes that wait in the trigger to their periods, if they have any. They
// date from before an upgrade, or before the schedule of an upstream workflow was known.
func (j *join) adoptSuccesses(d *core.Decision) {
	t := j.trigger
	for _, workflow := range slices.Sorted(maps.Keys(t.Succeeded)) {
		run := findRun(&d.View, t.Workspace, t.Succeeded[workflow])
		if run == nil {
			continue
		}
		key, _ := j.keyFor(run)
		if key.IsZero() {
			continue
		}
		t.Succeeded = maps.Clone(t.Succeeded)
		delete(t.Succeeded, workflow)
		if successOf(j.period(d, key), workflow) != nil { // a later one
			continue
		}
		if p, isComplete := j.add(d, run); isComplete {
			j.fire(d, p, run)
		}
	}
}

// findRun describes an earlier success, or returns nil if the run is archived or deleted.
func findRun(v *state.View, workspace, id string) *upstreamRun {
	for e := range v.Attempts(state.StepID{Run: id, Number: 1}) {
		result := query.Outcome(v, e.ID())
		if e.Workspace == workspace && result != nil && result.Type == state.ResultValue {
			return describeRun(v, e)
		}
	}
	return nil
}
