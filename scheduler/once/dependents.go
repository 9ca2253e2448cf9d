package once

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Runs and other keys may have built on an effect that is then undone. Only a user can decide about them.

// maxWarnedRuns is the number of unfinished runs, and of other keys, that an undone key names.
const maxWarnedRuns = 20

// warnUnfinishedUsers warns the runs that are still building on the effect of a key, and have not
// undone it themselves. It returns the warning, or "".
func warnUnfinishedUsers(d *core.Decision, k *state.OnceKey, undoer string) string {
	var runs []string
	for user := range d.ExecutionsByOnceKey(k.Workspace, k.Key) {
		used, outcome := user.Facts.Once, query.Outcome(&d.View, user.ID())
		if used.Number == k.Generation() && used.UndoneBy == "" && outcome != nil && outcome.Type == state.ResultValue {
			if run := unfinishedCaller(d, user.Run); run != "" && (undoer == "" || !isCalledBy(d, state.ExtractRunID(undoer), run)) {
				runs = append(runs, run)
			}
		}
	}
	if runs = slices.Compact(slices.Sorted(slices.Values(runs))); len(runs) == 0 {
		return ""
	}
	named := runs[:min(len(runs), maxWarnedRuns)]
	text := fmt.Sprintf("The effect of the key %q has been undone, but an unfinished run keeps its result. If that run must not continue, run: coflux runs cancel ", k.Key)
	for _, run := range named {
		d.Warn(d.LatestAttempt(state.StepID{Run: run, Number: 1}), text+run)
	}
	if text += strings.Join(named, "; coflux runs cancel "); len(named) < len(runs) {
		text += fmt.Sprintf(" (%d of %d runs; 'coflux runs list --status running' has the others)", len(named), len(runs))
	}
	return text
}

// unfinishedCaller returns a run if it is unfinished, or else the nearest such run that has called it, or "".
func unfinishedCaller(d *core.Decision, run string) string {
	for range query.MaxCallers {
		if query.Outcome(&d.View, d.LatestAttempt(state.StepID{Run: run, Number: 1}).ID()) == nil {
			return run
		}
		caller := d.CallerOfRun(run)
		if caller == nil {
			break
		}
		run = caller.Run
	}
	return ""
}

// markRelatedKeys marks the succeeded keys whose functions have called that of k as possibly undone, and
// returns a warning that names them, or "". withLater adds the keys that have since succeeded in those runs.
func markRelatedKeys(d *core.Decision, k *state.OnceKey, withLater bool) string {
	users := []state.StepID{k.Owner().StepID()}
	for user := range d.ExecutionsByOnceKey(k.Workspace, k.Key) {
		if user.Facts.Once.Number == k.Generation() && len(users) < maxWarnedRuns {
			users = append(users, user.ID().StepID())
		}
	}
	toClose := []string{query.ShellQuote(k.Key)}
	related, runs := map[string]bool{}, map[string]bool{}
	isStanding := func(other *state.OnceKey) bool {
		return other.Key != k.Key && other.Workspace == k.Workspace && other.Status == state.OnceSucceeded
	}
	for _, user := range users {
		for _, caller := range callersOf(d, user) {
			runs[caller.Run] = true
			for _, outer := range slices.Collect(d.OnceKeysByStep(caller)) {
				if marked := *outer; isStanding(outer) && !related[query.ShellQuote(outer.Key)] {
					toClose = append(toClose, query.ShellQuote(outer.Key))
					marked.MaybeUndone, related[query.ShellQuote(outer.Key)] = true, true
					d.Put(&marked)
				}
			}
		}
	}
	for run := range runs {
		for other := range d.OnceKeysByRun(run) {
			// Other calls of the same function are for other subjects, such as the next customer.
			if withLater && isStanding(other) && other.UsedAt >= k.UsedAt && other.Target != k.Target {
				related[query.ShellQuote(other.Key)] = true
			}
		}
	}
	if len(related) == 0 {
		return ""
	}
	names := strings.Join(slices.Sorted(maps.Keys(related))[:min(len(related), maxWarnedRuns)], ", ")
	if len(related) > maxWarnedRuns {
		names += fmt.Sprintf(" (%d of %d; 'coflux once list' has the others)", maxWarnedRuns, len(related))
	}
	return fmt.Sprintf("These keys may have built on that effect, and still count as succeeded: %s. If the work may be done again, use 'coflux once forget --undone' for each that has. "+
		"If it must not, run: coflux once record --closed %s", names, strings.Join(toClose, "; coflux once record --closed "))
}

// callersOf returns the steps above a step. For one in an archived run, that is only its workflow.
func callersOf(d *core.Decision, step state.StepID) []state.StepID {
	callers := []state.StepID{{Run: step.Run, Number: 1}}
	for parent := query.ParentOf(&d.View, step); parent != nil && len(callers) < query.MaxCallers; parent = query.ParentOf(&d.View, parent.ID().StepID()) {
		callers = append(callers, parent.ID().StepID())
	}
	return callers
}
