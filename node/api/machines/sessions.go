package machines

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/placement"
)

func Sessions(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Session, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	return NewSessionsDoc(snap.View, workspace, aliveNodes(s.Nodes.List(ctx).Nodes)), nil
}

// aliveNodes reports for each node ID whether the node is alive.
func aliveNodes(nodes []apitype.Node) map[string]bool {
	alive := map[string]bool{}
	for _, n := range nodes {
		alive[n.ID] = n.State == "alive"
	}
	return alive
}

// NewSessionsDoc lists the sessions that are not lost. A session is connected if its node is alive.
// A worker's session counts as connected until it has been out of contact for ten seconds.
func NewSessionsDoc(v *state.View, workspace string, alive map[string]bool) map[string]apitype.Session {
	doc := map[string]apitype.Session{}
	allocations := placement.NewAllocations(v)
	for s := range v.SessionsByWorkspace(workspace) {
		if s.State == state.SessionLost {
			continue
		}
		entry := apitype.Session{Connected: s.UnresponsiveSince == 0 && (alive[s.Node] || strings.HasPrefix(s.Node, core.WorkerPrefix)), SilentSince: base.TimeOrNil(s.UnresponsiveSince), Concurrency: s.Slots,
			Node: s.NodeName, Targets: SessionTargets(s), Provides: apitype.NormalizeTags(s.Provides), Accepts: apitype.NormalizeTags(s.Accepts), Resources: SessionResources(s, allocations)}
		if !strings.HasPrefix(s.Node, core.WorkerPrefix) {
			entry.NodeID = s.Node
		}
		if l := v.LaunchByNode(s.Node); l != nil {
			entry.PoolName = &l.Pool
		}
		if entry.Deadline = base.TimeOrNil(s.Deadline); s.Report != nil {
			entry.Python, entry.Platform = s.Report.Python, s.Report.Platform
		}
		for range v.Assigned(s.ID) {
			entry.Executing++
		}
		if tally := v.Tally(s.ID); tally != nil {
			entry.Executions = tally.Executions
		}
		if s.State == state.SessionDraining {
			draining := "draining"
			entry.WorkerState = &draining
		}
		doc[s.ID] = entry
	}
	return doc
}

// SessionTargets returns the names of the targets that a session serves, by module.
func SessionTargets(s *state.Session) map[string][]string {
	targets := map[string][]string{}
	for _, t := range s.Targets {
		if t.Name != "" && t.Name != definition.ExecutorTask { // an offer to run sent code has no name
			targets[t.Module] = append(targets[t.Module], t.Name)
		}
	}
	for module, names := range targets {
		slices.Sort(names)
		targets[module] = slices.Compact(names) // several versions may share a target
	}
	return targets
}

// SessionResources returns the resources of a session by name.
func SessionResources(s *state.Session, allocations placement.Allocations) map[string]apitype.ResourceUse {
	resources := map[string]apitype.ResourceUse{}
	for name, n := range s.Resources {
		if n > 0 {
			resources[name] = apitype.ResourceUse{Has: float64(n) / state.AmountUnit, Used: float64(allocations.Used(s.ID, name)) / state.AmountUnit}
		}
	}
	if memory, ok := resources[state.ResourceMemory]; ok {
		memory.Used += float64(allocations.Expected(s.ID))
		resources[state.ResourceMemory] = memory
	}
	return resources
}
