package why

import (
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file finds out until when a step may still use the handle of a call.

// unfinished is the end time of work that is still in progress.
const unfinished = math.MaxInt64

// handleUses lists the executions of a run that have a step's handle in their arguments or results.
type handleUses struct {
	arguments, results map[state.StepID][]*state.Execution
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
	for shared := range query.Chain(s.view, e.ID()) {
		if id := shared.ID().StepID(); !s.handles[id] {
			s.handles[id] = true
			for _, caller := range query.CallersOf(s.view, id) {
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
	if root := query.SpawnedRoot(s.view, e); root != nil && !slices.Contains(s.runs, root.Run) {
		s.runs = append(s.runs, root.Run)
	}
}
