package backfills

import (
	"slices"

	"github.com/coflux-mesh/coflux/scheduler/periods"
)

// stages orders workflows: the periods of one start when those of all earlier stages have finished.
// Inputs come first, except for a workflow that is called without a cache. Its callers run it anyway, so
// they go first, and it then has only the periods left that they have not called.
type stages struct {
	after  map[string][]string
	depths map[string]int
}

func stagesOf(g *periods.Graph) *stages {
	s := &stages{after: map[string][]string{}, depths: map[string]int{}}
	for _, workflow := range g.Workflows() {
		uncached := g.Uncached(workflow)
		for _, input := range g.Inputs(workflow) {
			if !slices.Contains(uncached, input) {
				s.after[workflow] = append(s.after[workflow], input)
			}
		}
		s.after[workflow] = append(s.after[workflow], callersOfFollowed(g, workflow)...)
		for _, child := range uncached {
			s.after[child] = append(s.after[child], workflow)
			for _, input := range g.Inputs(child) {
				if !slices.Contains(uncached, input) {
					s.after[workflow] = append(s.after[workflow], input)
				}
			}
		}
	}
	return s
}

// callersOfFollowed returns the workflows that may start the trigger of a workflow by a call, even a
// cached one, and that do not need its results.
func callersOfFollowed(g *periods.Graph, workflow string) (callers []string) {
	if len(g.Followed(workflow)) == 0 {
		return nil
	}
	downstream := g.Downstream(workflow)
	for _, other := range g.Workflows() {
		isCalled := func(input string) bool {
			return slices.Contains(g.Followed(workflow), input) && !slices.Contains(g.Followed(other), input)
		}
		if other != workflow && !slices.Contains(downstream, other) && slices.ContainsFunc(g.Inputs(other), isCalled) {
			callers = append(callers, other)
		}
	}
	return callers
}

// of returns the stage of a workflow. In a cycle, the workflow that is reached first comes last.
func (s *stages) of(workflow string) int {
	if depth, isKnown := s.depths[workflow]; isKnown {
		return depth
	}
	s.depths[workflow] = -1
	depth := 0
	for _, earlier := range s.after[workflow] {
		depth = max(depth, s.of(earlier)+1)
	}
	s.depths[workflow] = depth
	return depth
}
