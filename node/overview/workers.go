package overview

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// listWorkers describes the workers of all workspaces like nodes.
func (n *Nodes) listWorkers(ctx context.Context, v *state.View) (workers []apitype.Node) {
	reports := sync.OnceValue(func() map[string]*wire.WorkerReport { return n.queryWorkerReports(ctx) })
	allocations, blocking := placement.NewAllocations(v), why.NewExplainer(v).BlockingWorkflows()
	for s := range v.Sessions() {
		if !strings.HasPrefix(s.Node, state.WorkerPrefix) || s.State == state.SessionLost || v.Workspace(s.Workspace) == nil {
			continue
		}
		w := describeWorker(v, s)
		w.Resources, w.BlockingWorkflows = machines.SessionResources(s, allocations), blocking[s.ID]
		if r := reports()[s.ID]; r != nil {
			w.Version, w.Used, w.Machine, w.Pressure = r.Version, &r.Used, r.Machine, r.Pressure
		}
		workers = append(workers, w)
	}
	slices.SortFunc(workers, func(a, b apitype.Node) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return workers
}

func describeWorker(v *state.View, s *state.Session) apitype.Node {
	workspace := v.Workspace(s.Workspace)
	w := apitype.Node{ID: s.Node, Name: s.NodeName, Role: "worker", State: "alive", Session: s.ID, Since: s.OpenedAt, Slots: &s.Slots,
		Project: workspace.Project, Workspace: workspace.Name, Provides: s.Provides, Modules: []apitype.NodeModule{},
		DiskFull: s.WaitsForDisk(), Draining: s.State == state.SessionDraining && !s.Drained}
	if s.UnresponsiveSince != 0 {
		w.State, w.SilentSince = "gone", &s.UnresponsiveSince
	}
	if s.Report != nil {
		w.Python, w.Platform = s.Report.Python, s.Report.Platform
	}
	if l := v.LaunchByNode(s.Node); l != nil {
		w.Pool = l.Pool
	}
	targets := machines.SessionTargets(s)
	for _, module := range slices.Sorted(maps.Keys(targets)) {
		w.Modules = append(w.Modules, apitype.NodeModule{Name: module, Targets: len(targets[module]), Serving: true})
	}
	return w
}

// queryWorkerReports collects the reports of workers, by session, from the nodes that respond
// promptly.
func (n *Nodes) queryWorkerReports(ctx context.Context) map[string]*wire.WorkerReport {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	all := n.WorkerReports.BySession()
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, m := range n.Gossip.Members() {
		if m.Self || m.State == gossip.Gone {
			continue
		}
		wg.Go(func() {
			var reports map[string]*wire.WorkerReport
			if n.Peers.GetJSON(ctx, m.ID, pathWorkers, &reports) == nil {
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(all, reports)
			}
		})
	}
	wg.Wait()
	return all
}
