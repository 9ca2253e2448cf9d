package api

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// stepSubtree returns the step with a given number and all of its descendants. The form
// NUMBER/MODULE/TARGET selects only that step's calls to one target, and their descendants.
func (s *Server) stepSubtree(ctx context.Context, run, selector string) (journal.Steps, error) {
	number, target, byTarget := strings.Cut(selector, "/")
	root, err := strconv.Atoi(number)
	if err != nil || root < 1 || byTarget && !strings.Contains(target, "/") {
		return nil, invalid("steps", "invalid", "parameter steps takes a step number, or NUMBER/MODULE/TARGET for that step's calls to one target")
	}
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return nil, err
	}
	v, err := s.Archive.WithRun(ctx, snap.View, run)
	if err != nil {
		return nil, err
	}
	matches := func(step *state.Step, parent int) bool {
		if byTarget {
			return parent == root && step.Module+"/"+step.Target == target
		}
		return step.Number == root
	}
	selected := map[int]bool{}
	ranges := journal.Steps{}
	for step := range v.Steps(run) { // a step always follows its caller
		parent, _ := state.ParseExecutionID(step.Parent)
		if !matches(step, parent.Step) && !selected[parent.Step] {
			continue
		}
		selected[step.Number] = true
		if n := len(ranges); n > 0 && ranges[n-1][1] == step.Number-1 {
			ranges[n-1][1]++
		} else {
			ranges = append(ranges, [2]int{step.Number, step.Number})
		}
	}
	if len(ranges) == 0 { // an empty list would select all steps
		ranges = journal.Steps{{math.MaxInt, math.MaxInt}}
	}
	return ranges, nil
}
