package scheduler

import (
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file finds out until when a step may still use the handle of a call.

// unfinished is the end time of work that is still in progress.
const unfinished = math.MaxInt64

// handleUses lists the executions of a run that have a step's handle in their arguments or results.
type handleUses struct {
	arguments, results map[state.StepID][]*state.Execution
}

func (f *FailureFinder) usesIn(run string) handleUses {
	uses, known := f.uses[run]
	if known {
		return uses
	}
	uses = handleUses{map[state.StepID][]*state.Execution{}, map[state.StepID][]*state.Execution{}}
	for e := range f.view.RunExecutions(run, 0) {
		if s := f.view.Step(e.ID().StepID()); s != nil && e.Attempt == 1 {
			indexHandles(uses.arguments, e, s.Arguments...)
		}
		if e.Result != nil && e.Result.Value != nil {
			indexHandles(uses.results, e, *e.Result.Value)
		}
	}
	f.uses[run] = uses
	return uses
}

func indexHandles(index map[state.StepID][]*state.Execution, e *state.Execution, values ...state.Value) {
	for i := range values {
		for _, r := range values[i].References {
			if id, ok := state.ParseExecutionID(r.ID); ok && r.Kind == state.KindExecution {
				index[id.StepID()] = append(index[id.StepID()], e)
			}
		}
	}
}

// holderSearch follows a handle through arguments and results.
type holderSearch struct {
	*FailureFinder
	// handles are the call, and the calls whose results lead to it. runs are those of their holders.
	handles map[state.StepID]bool
	runs    []string
	at      int64
}

// releasedAt returns when the last holder of a call's handle ended, or unfinished.
func (f *FailureFinder) releasedAt(call *state.Execution) int64 {
	s := holderSearch{FailureFinder: f, handles: map[state.StepID]bool{}}
	s.addHandle(call)
	for size := 0; s.at != unfinished && size < len(s.handles)+len(s.runs); {
		size = len(s.handles) + len(s.runs)
		for _, run := range s.runs {
			s.follow(f.usesIn(run))
		}
	}
	return s.at
}

func (s *holderSearch) follow(uses handleUses) {
	for handle := range s.handles { // the caller repeats this until nothing is added, so the order is irrelevant
		for _, e := range uses.arguments[handle] {
			s.addHolder(e)
		}
		for _, e := range uses.results[handle] {
			s.addHandle(e)
		}
	}
}

func (s *holderSearch) addHandle(e *state.Execution) {
	for shared := range Chain(s.view, e.ID()) {
		if id := shared.ID().StepID(); !s.handles[id] {
			s.handles[id] = true
			for _, caller := range callersOf(s.view, id) {
				s.addHolder(caller)
			}
		}
	}
}

func (s *holderSearch) addHolder(e *state.Execution) {
	if !slices.Contains(s.runs, e.Run) {
		s.runs = append(s.runs, e.Run)
	}
	if e = s.finalAttempt(e); e.Result == nil {
		s.at = unfinished
		return
	}
	s.at = max(s.at, e.CompletedAt)
	if root := spawnedRoot(s.view, e); root != nil && !slices.Contains(s.runs, root.Run) {
		s.runs = append(s.runs, root.Run)
	}
}

// finalAttempt follows the retries and resumptions of e, but not its recurrences or reruns.
func (f *FailureFinder) finalAttempt(e *state.Execution) *state.Execution {
	if e.Result == nil || e.Result.Retry == 0 || e.Result.Type == state.ResultRecurred {
		return e
	}
	if f.finalAttempts[e] == nil {
		f.finalAttempts[e] = e
		if next := f.view.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Result.Retry}); next != nil {
			f.finalAttempts[e] = f.finalAttempt(next)
		}
	}
	return f.finalAttempts[e]
}
