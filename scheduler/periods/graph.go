package periods

import (
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Graph has the dependencies between the workflows of a workspace, which are named module/target.
type Graph struct {
	// inputs has the workflows whose results a workflow uses, because it calls or follows them.
	inputs map[string][]string
	// followed has the inputs that a workflow follows with a trigger.
	followed map[string][]string
	// uncached has the targets that a new run of a workflow calls again.
	uncached map[string][]string
}

// Graph returns the dependencies that the triggers, the records and the added runs show.
func (b *Board) Graph() *Graph {
	g := &Graph{inputs: maps.Clone(b.calls), followed: map[string][]string{}, uncached: maps.Clone(b.uncached)}
	for s := range b.view.AllSeries(b.workspace) {
		name := s.Module + "/" + s.Target
		g.inputs[name] = slices.Concat(g.inputs[name], s.Calls)
		if len(s.Uncached) > 0 {
			g.uncached[name] = s.Uncached
		}
	}
	for t := range b.view.Triggers(b.workspace) {
		if t.Source.Kind == state.SourceFinished && !t.Source.Failed && !t.Removed {
			g.inputs[t.Name()] = slices.Concat(g.inputs[t.Name()], t.Source.What)
			g.followed[t.Name()] = t.Source.What
		}
	}
	return g
}

// Workflows returns the workflows that call or follow others, sorted.
func (g *Graph) Workflows() []string { return slices.Sorted(maps.Keys(g.inputs)) }

// Inputs returns the workflows that a workflow calls or follows.
func (g *Graph) Inputs(workflow string) []string { return g.inputs[workflow] }

// Followed returns the workflows after whose successes a trigger starts a workflow.
func (g *Graph) Followed(workflow string) []string { return g.followed[workflow] }

// Uncached returns the tasks and workflows without a cache that a workflow calls.
func (g *Graph) Uncached(workflow string) []string { return g.uncached[workflow] }

// Upstream returns the workflows whose results a workflow uses, directly or not, each after its own inputs.
func (g *Graph) Upstream(workflow string) []string {
	sorted := sortAfter([]string{workflow}, g.inputs)
	return sorted[:len(sorted)-1]
}

// Downstream returns the workflows that use the results of a workflow, directly or not, each after its inputs.
func (g *Graph) Downstream(workflow string) []string {
	users := map[string][]string{}
	for user, inputs := range g.inputs {
		for _, input := range inputs {
			users[input] = append(users[input], user)
		}
	}
	sorted := sortAfter([]string{workflow}, users)
	slices.Reverse(sorted)
	return sorted[1:]
}

// sortAfter returns the names and all that they lead to, each after those that it leads to. In a cycle,
// the name that is reached first comes last.
func sortAfter(names []string, edges map[string][]string) (sorted []string) {
	seen := map[string]bool{}
	var visit func(names []string)
	visit = func(names []string) {
		for _, name := range slices.Sorted(slices.Values(names)) {
			if !seen[name] {
				seen[name] = true
				visit(edges[name])
				sorted = append(sorted, name)
			}
		}
	}
	visit(names)
	return sorted
}

// SplitName returns the module and the target of a workflow in a Graph.
func SplitName(workflow string) (module, target string) {
	module, target, _ = strings.Cut(workflow, "/")
	return module, target
}
