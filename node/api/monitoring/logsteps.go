package monitoring

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// stepPattern is one level of a selector of steps. A step must meet all conditions that are set.
type stepPattern struct {
	numbers [][2]int // inclusive ranges
	parent  int
	target  string // MODULE/TARGET, or MODULE/*
}

func (p stepPattern) hasTarget(step *state.Step) bool {
	return p.target == step.Module+"/"+step.Target || p.target == step.Module+"/*"
}

func (p stepPattern) matches(step *state.Step, parent int) bool {
	inRange := func(r [2]int) bool { return r[0] <= step.Number && step.Number <= r[1] }
	return (p.numbers == nil || slices.ContainsFunc(p.numbers, inRange)) &&
		(p.parent == 0 || p.parent == parent) &&
		(p.target == "" || p.hasTarget(step))
}

// parseStepPattern parses NUMBER, NUMBER/MODULE/TARGET or RANGES/MODULE/TARGET.
func parseStepPattern(text string) (p stepPattern, ok bool) {
	numbers, target, byTarget := strings.Cut(text, "/")
	if n, err := strconv.Atoi(numbers); err == nil && !byTarget {
		return stepPattern{numbers: [][2]int{{n, n}}}, n > 0
	} else if err == nil {
		return stepPattern{parent: n, target: target}, n > 0 && strings.Contains(target, "/")
	}
	for bounds := range strings.SplitSeq(numbers, ",") {
		from, to, isRange := strings.Cut(bounds, "-")
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(cmp.Or(to, strconv.Itoa(math.MaxInt)))
		if !isRange || firstErr != nil || lastErr != nil || first < 1 || last < first {
			return p, false
		}
		p.numbers = append(p.numbers, [2]int{first, last})
	}
	p.target = target
	return p, strings.Contains(target, "/")
}

// stepSelector is a path of calls. Each pattern applies to the direct calls of the steps that the
// previous one has matched, and of their recursive calls.
type stepSelector []stepPattern

// ParseStepSelector parses patterns that are separated by " > ". It returns nil if one is invalid.
func ParseStepSelector(text string) (selector stepSelector) {
	for part := range strings.SplitSeq(text, " > ") {
		pattern, ok := parseStepPattern(part)
		if !ok {
			return nil
		}
		selector = append(selector, pattern)
	}
	return selector
}

// SelectSteps returns the steps at the end of the path, and their descendants. steps must be in
// the order of their numbers, so that each follows its caller.
func (selector stepSelector) SelectSteps(steps iter.Seq[*state.Step]) (ranges journal.Steps) {
	type progress struct {
		depth  int  // the number of patterns that the step and its ancestors have matched
		onPath bool // whether the step itself matches the last of them
	}
	reached := map[int]progress{}
	for step := range steps {
		parent, _ := state.ParseExecutionID(step.Parent)
		p := reached[parent.Step]
		if p.depth < len(selector) && (p.depth == 0 || p.onPath) && selector[p.depth].matches(step, parent.Step) {
			p = progress{p.depth + 1, true}
		} else if p.depth > 0 {
			p.onPath = selector[p.depth-1].hasTarget(step)
		} else {
			continue
		}
		reached[step.Number] = p
		if p.depth < len(selector) {
			continue
		}
		if n := len(ranges); n > 0 && ranges[n-1][1] == step.Number-1 {
			ranges[n-1][1]++
		} else {
			ranges = append(ranges, [2]int{step.Number, step.Number})
		}
	}
	return ranges
}

// StepSubtree returns the steps that a selector names, and all of their descendants.
func StepSubtree(ctx context.Context, s *base.Service, run, text string) (journal.Steps, error) {
	selector := ParseStepSelector(text)
	if selector == nil {
		return nil, base.Invalid("steps", "invalid", "parameter steps takes a step number, NUMBER/MODULE/TARGET for that step's calls to one target, or FIRST-LAST/MODULE/TARGET for a target's steps in that range; join them with ' > ' to follow a path of calls")
	}
	v, err := runs.LocalRun(ctx, s, run)
	if err != nil {
		return nil, err
	}
	ranges := selector.SelectSteps(v.Steps(run))
	if len(ranges) == 0 { // an empty list would select all steps
		ranges = journal.Steps{{math.MaxInt, math.MaxInt}}
	}
	return ranges, nil
}
