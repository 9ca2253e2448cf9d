package placement

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// filterByVisibility returns the candidates that may run an execution. If a trigger has passed a
// file to its run, these are the nodes that see the trigger's directory
// (node/DESIGN.md, "Triggers").
func (p *placer) filterByVisibility(candidates []*candidate, e *state.Execution) []*candidate {
	if p.soft.Visibility == nil {
		return candidates
	}
	run := p.view.Run(e.Run)
	if run == nil || run.Labels["trigger"] != state.SourceFiles {
		return candidates
	}
	t := p.view.Trigger(e.Workspace, run.Module+"/"+run.Target)
	if t == nil || t.Removed || !t.Source.OnAllNodes() || t.Source.Bare {
		return candidates
	}
	visibility := func(c *candidate) query.Visibility { return p.soft.Visibility(t, c.session.ID) }
	// A workflow that is passed a path waits for a node that sees the directory. A later step may
	// need tags that only the other nodes have.
	class := e.Class()
	required := state.ParseRequires(class.Requires)
	if first := e.Step == 1 && e.Attempt == 1 && !t.Source.Copy; !first && !slices.ContainsFunc(p.candidates[e.Workspace], func(c *candidate) bool {
		return c.soft.Serves[class.Untagged()] && query.Fits(c.session, required) && len(query.MissingResources(c.session, class)) == 0 && visibility(c) != query.DirectoryMissing
	}) {
		return candidates
	}
	return slices.DeleteFunc(slices.Clone(candidates), func(c *candidate) bool { return visibility(c) != query.DirectoryVisible })
}
