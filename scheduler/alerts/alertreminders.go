package alerts

import (
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// This file keeps alerts quiet: reminders replace repeated failures, and an alert can be muted.

const (
	// minRemind and maxMute are in milliseconds.
	minRemind, maxMute = 60_000, 366 * core.DayMillis
	// maxRepeatedFailures is the number of different failures that a rule tracks. Others are all sent.
	maxRepeatedFailures = 100
)

// varyingWord matches a word with four digits, such as an ID, a time or an address. A status code has
// three.
var varyingWord = regexp.MustCompile(`\S*(\d\S*){4}`)

// errorPattern returns a string that is equal for errors that count as the same.
func errorPattern(text string) string { return varyingWord.ReplaceAllString(text, "#") }

func isSameError(a, b string) bool { return errorPattern(a) == errorPattern(b) }

// isRepeat records a failure of a rule with reminders, and reports whether a reminder will cover it.
func (w *alertEvaluator) isRepeat(condition string, e AlertEvent) bool {
	if w.Remind == 0 {
		return false
	}
	latest := state.RepeatedFailure{Condition: condition, Workspace: e.Workspace, Workflow: e.Workflow, Schedule: e.Schedule, Run: e.Run, Text: e.Text, At: e.At, NotifiedAt: w.Now}
	i := slices.IndexFunc(w.Repeats, func(r state.RepeatedFailure) bool { return r.Condition == condition && isSameError(r.Text, e.Text) })
	if i < 0 {
		if len(w.Repeats) < maxRepeatedFailures {
			w.Repeats = append(w.Repeats, latest)
		}
		return false
	}
	latest.NotifiedAt, latest.Count = w.Repeats[i].NotifiedAt, w.Repeats[i].Count+1
	w.Repeats[i] = latest
	return true
}

// repeatsOf yields the recent errors of a workflow or schedule, which the caller may modify.
func (w *alertEvaluator) repeatsOf(condition string) iter.Seq[*state.RepeatedFailure] {
	return func(yield func(*state.RepeatedFailure) bool) {
		for i := range w.Repeats {
			if w.Repeats[i].Condition == condition && !yield(&w.Repeats[i]) {
				return
			}
		}
	}
}

// endOutages sends a last reminder of the errors that have not alternated with successes so far.
func (w *alertEvaluator) endOutages(condition string, at int64) {
	for r := range w.repeatsOf(condition) {
		if r.SuccessAt != 0 {
			continue
		}
		if r.Count > 0 {
			w.addReminder(*r)
			w.clearCondition(condition)
		}
		r.Count, r.SuccessAt = 0, at
	}
}

// addDueReminders also forgets the failures that have not repeated, so that the next one is sent at once.
func (w *alertEvaluator) addDueReminders() {
	w.Repeats = slices.DeleteFunc(w.Repeats, func(r state.RepeatedFailure) bool { return r.Count == 0 && w.Now-r.NotifiedAt >= w.Remind })
	for i, r := range w.Repeats {
		if w.Now-r.NotifiedAt >= w.Remind {
			w.addReminder(r)
			w.Repeats[i].Count, w.Repeats[i].NotifiedAt, w.urgent = 0, w.Now, true
		}
	}
	for _, r := range w.Repeats {
		if r.SuccessRun != "" && w.clearCondition(r.Condition) { // a reminder has just set it
			w.addSuccess(r.Condition, AlertEvent{Kind: AlertRecovered, At: r.SuccessAt, Workspace: r.Workspace, Workflow: r.Workflow, Schedule: r.Schedule, Run: r.SuccessRun}, true)
		}
	}
}

func (w *alertEvaluator) addReminder(r state.RepeatedFailure) {
	kind := AlertFailed
	if strings.HasPrefix(r.Condition, taskFailedPrefix) {
		kind = AlertTaskFailed
	} else if strings.HasPrefix(r.Condition, missedPrefix) {
		kind = AlertMissed
	} else {
		w.addCondition(r.Condition)
	}
	w.events = append(w.events, AlertEvent{Kind: kind, At: r.At, Workspace: r.Workspace, Workflow: r.Workflow, Schedule: r.Schedule, Run: r.Run, Text: r.Text, Repeats: r.Count})
}

// MuteAlert drops the events of a rule for a time. Conditions that still hold afterward are reported then.
type MuteAlert struct {
	Workspace, Name string
	// For is in milliseconds. 0 unmutes the rule.
	For int64
}

func (r *MuteAlert) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Alert(r.Workspace, r.Name)
	switch {
	case old == nil:
		return core.NoResponse{}, alertNotFound(r.Name)
	case r.For < 0 || r.For > maxMute:
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest, "an alert can be muted for at most 366 days")
	case old.FailureHandler != "":
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "this alert is defined by on_failure in the code of " + old.Workflow, Hint: "remove it there"}
	case slices.Contains(old.On, AlertAlive) && (r.For > 0 || old.MutedUntil == 0): // in a preview, it starts muted
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "without its heartbeat, the monitor would report an outage",
			Hint:    "pause the check at the monitor instead"}
	}
	if err := EvaluateAlert(d, old, nil, true); err != nil { // earlier events belong to the earlier setting
		return core.NoResponse{}, err
	}
	a := *d.Alert(r.Workspace, r.Name)
	if r.For == 0 && a.Resume != nil {
		return core.NoResponse{}, nil // it is not muted, and has more to report
	}
	if a.MutedUntil = 0; r.For > 0 {
		a.MutedUntil = d.Now + r.For
	}
	a.EvaluatedUntil, a.Resume = d.Now, nil
	d.Put(&a)
	return core.NoResponse{}, nil
}
