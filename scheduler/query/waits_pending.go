package query

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// PendingWaits returns the unfinished executions and unanswered questions that an execution waits for,
// before it starts or while it runs.
func PendingWaits(v *state.View, e *state.Execution) (awaitedIDs, questions []string) {
	add := func(id string) {
		if parsed, ok := state.ParseExecutionID(id); ok {
			if Outcome(v, parsed) == nil {
				awaitedIDs = append(awaitedIDs, id)
			}
		} else if in := VisibleInput(v, e.Workspace, id); in != nil && in.Response == nil {
			questions = append(questions, id)
		}
	}
	for _, lock := range AwaitedLocks(v, e) {
		add(lock.Holder.String())
	}
	for _, r := range WaitsFor(v, e) {
		add(r.ID)
	}
	if e.Session != "" {
		for d := range v.Dependencies(e.ID()) {
			add(d.On)
		}
	}
	if e.Session == state.ClientSession || e.Session != "" && len(awaitedIDs) > 0 { // it waits for its calls one at a time
		for call := range v.Children(e.ID()) {
			if first := (state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1}).String(); !slices.Contains(awaitedIDs, first) {
				add(first)
			}
			if len(awaitedIDs) > MaxSearch {
				break
			}
		}
		for call := range v.Hits(e.ID()) { // calls of an earlier attempt that it has resumed
			if len(awaitedIDs) > MaxSearch {
				break
			}
			if !slices.Contains(awaitedIDs, call.Execution) {
				add(call.Execution)
			}
		}
	}
	return awaitedIDs, questions
}

// IsWaiting reports whether a started execution is waiting for another one.
func IsWaiting(v *state.View, id state.ExecutionID) bool {
	for d := range v.Dependencies(id) {
		if dependency, ok := state.ParseExecutionID(d.On); ok && Outcome(v, dependency) == nil {
			return true
		}
	}
	e := v.Execution(id)
	return e != nil && len(AwaitedLocks(v, e)) > 0
}

// AwaitedStreams returns the open streams whose items an execution is waiting for, or has waited
// for while running.
func AwaitedStreams(v *state.View, e *state.Execution) (open []*state.Stream) {
	add := func(name string) {
		if id, ok := state.ParseStreamID(name); ok {
			if s := v.Stream(id); s != nil && s.End == nil {
				open = append(open, s)
			}
		}
	}
	for _, r := range WaitsFor(v, e) {
		add(r.ID)
	}
	if e.Session != "" {
		for d := range v.Dependencies(e.ID()) {
			add(d.On)
		}
	}
	return open
}
