package api

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// stepsUnder finds a step, given by its number, and all that it has called. NUMBER/MODULE/TARGET are only those of its calls that were for one target, and
// what these have called.
func (s *Server) stepsUnder(ctx context.Context, run, named string) (journal.Steps, error) {
	text, target, calls := strings.Cut(named, "/")
	top, err := strconv.Atoi(text)
	if err != nil || top < 1 || calls && !strings.Contains(target, "/") {
		return nil, invalid("steps", "invalid", "parameter steps takes the number of a step, or NUMBER/MODULE/TARGET for those that it has called of one target")
	}
	reading, err := s.State.Read(ctx, true)
	if err != nil {
		return nil, err
	}
	v, err := s.Archive.WithRun(ctx, reading.View, run)
	if err != nil {
		return nil, err
	}
	wanted := func(step *state.Step, parent int) bool {
		if calls {
			return parent == top && step.Module+"/"+step.Target == target
		}
		return step.Number == top
	}
	under := map[int]bool{}
	found := journal.Steps{}
	for step := range v.Steps(run) { // a step comes after the one that has called it
		parent, _ := state.ParseExecutionID(step.Parent)
		if !wanted(step, parent.Step) && !under[parent.Step] {
			continue
		}
		under[step.Number] = true
		if n := len(found); n > 0 && found[n-1][1] == step.Number-1 {
			found[n-1][1]++
		} else {
			found = append(found, [2]int{step.Number, step.Number})
		}
	}
	if len(found) == 0 { // an empty list would stand for all
		found = journal.Steps{{math.MaxInt, math.MaxInt}}
	}
	return found, nil
}
