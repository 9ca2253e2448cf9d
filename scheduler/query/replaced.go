package query

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file finds the steps whose calls were made again as later steps.

// Replacements indexes the latest step of each call that a run has made in one workspace.
type Replacements struct {
	byKey    map[string]int // by memo key and by idempotency key
	byNumber map[int]int    // by the failed step that a user has chosen with --reuse
}

func NewReplacements(v *state.View, run, workspace string) Replacements {
	r := Replacements{map[string]int{}, map[int]int{}}
	for s := range v.Steps(run) {
		first := v.Execution(state.ExecutionID{Run: run, Step: s.Number, Attempt: 1})
		if first == nil || first.Workspace != workspace || WasNotCalled(v, s.ID()) {
			continue
		}
		for _, key := range identifyingKeys(s) {
			r.byKey[key] = s.Number
		}
		if s.Reuses != 0 && (first.Result == nil || first.Result.Type != state.ResultCached) {
			r.byNumber[s.Reuses] = s.Number
		}
	}
	return r
}

// identifyingKeys returns the keys that a step shares only with other steps for the same call.
func identifyingKeys(s *state.Step) (keys []string) {
	if s.MemoKey != "" && !WasRepaired(s) {
		keys = append(keys, s.MemoKey)
	}
	if s.Key != "" && s.Items == 0 { // all batches have the key of their map
		keys = append(keys, s.Key)
	}
	return keys
}

// Of returns the number of the latest step that has replaced s, or 0.
func (r Replacements) Of(s *state.Step) int {
	latest := r.byNumber[s.Number]
	for _, key := range identifyingKeys(s) {
		latest = max(latest, r.byKey[key])
	}
	if latest <= s.Number {
		return 0
	}
	return latest
}

// CallersOf returns the attempts that have made the call of a step, or have reused it.
func CallersOf(v *state.View, id state.StepID) (callers []*state.Execution) {
	if parent := ParentOf(v, id); parent != nil {
		callers = append(callers, parent)
	}
	for attempt := range v.Attempts(id) {
		for hit := range v.HitsByExecution(attempt.ID()) {
			caller, _ := state.ParseExecutionID(hit.Parent)
			if e := v.Execution(caller); e != nil && e.Workspace == attempt.Workspace {
				callers = append(callers, e)
			}
		}
	}
	return callers
}

// FindReplacement returns the step that has replaced a step or one of its callers, and says so in a
// sentence. The sentence is "" if there is none.
func FindReplacement(v *state.View, workspace string, id state.StepID) (by state.StepID, text string) {
	byRun, subject := map[string]Replacements{}, "step "+id.String()
	for s, depth := v.Step(id), 0; s != nil && depth <= MaxCallers; depth++ {
		if _, ok := byRun[s.Run]; !ok && s.Number > 1 {
			byRun[s.Run] = NewReplacements(v, s.Run, workspace)
		}
		if by = (state.StepID{Run: s.Run, Number: byRun[s.Run].Of(s)}); by.Number != 0 {
			return by, fmt.Sprintf("%s was replaced by step %s, so running it again may repeat an effect", subject, by)
		}
		callers := CallersOf(v, s.ID())
		if len(callers) == 0 {
			break
		}
		caller := callers[len(callers)-1].ID().StepID()
		s, subject = v.Step(caller), fmt.Sprintf("step %s belongs to step %s, which", id, caller)
	}
	return state.StepID{}, ""
}

// ReplacementWarning returns a warning about running a step again that was replaced, or "".
func ReplacementWarning(v *state.View, workspace string, id state.StepID) string {
	_, text := FindReplacement(v, workspace, id)
	return text
}
