package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// listMachines returns the nodes, workers and pools that run the deployments of a workspace.
func listMachines(ctx context.Context, c *client.Client, workspaceID, workspace string) ([]resolve.Machine, error) {
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("failed to get the nodes: %w", err)
	}
	machines := servingNodes(nodes.Value.Nodes, workspace)
	if len(machines) == 0 {
		return nil, clierr.WithHint(fmt.Errorf("no node with Python serves workspace %s, so nothing can run the code", workspace),
			query.ServeAdvice(workspace))
	}
	add := func(name, python, platform string) {
		usual := machines[0].Pythons[0] // for a pool that declares neither, and has had no worker
		machines = append(machines, resolve.Machine{Name: name, Pythons: environment.Targets(nil, cmp.Or(python, usual.Python), cmp.Or(platform, usual.Platform))})
	}
	sessions, err := c.Sessions(ctx, workspaceID)
	if err != nil {
		return nil, fmt.Errorf("failed to get the workers: %w", err)
	}
	for _, id := range slices.Sorted(maps.Keys(sessions.Value)) {
		if s := sessions.Value[id]; s.Python != "" && s.Connected {
			add("worker "+s.Node, s.Python, s.Platform)
		}
	}
	pools, err := c.Pools(ctx, workspaceID)
	if err != nil {
		return nil, fmt.Errorf("failed to get the pools: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(pools.Value)) {
		if pool := pools.Value[name]; pool.Status != "disabled" {
			add("pool "+name, pool.Python, pool.Platform)
		}
	}
	return machines, nil
}

// servingNodes returns the nodes that need the packages of a workspace's deployments.
func servingNodes(nodes []client.Node, workspace string) (machines []resolve.Machine) {
	for _, n := range nodes {
		if n.Python != "" && n.State != "gone" && n.Serves(workspace) && !n.IsWorker() {
			machines = append(machines, resolve.Machine{Name: "node " + n.Name, Pythons: environment.Targets(n.Pythons, n.Python, n.Platform), Finds: len(n.Pythons) > 0})
		}
	}
	return machines
}

// findPython finds the project's virtual environment, and returns the interpreter that it asks for.
func (p *Project) findPython(ctx context.Context) resolve.Python {
	if p.singleFile {
		return resolve.ScriptPython(p.packages)
	}
	if p.Edited == nil { // the folder of a repair has none
		p.venv = resolve.FindVenv(ctx, p.Dir, p.packages)
	}
	return resolve.FindPython(p.Dir, p.packages, p.venv)
}

// compareMachines records the warnings about machines that lack the project's Python or commands.
func (p *Project) compareMachines(python resolve.Python, machines []resolve.Machine) {
	cannotSelect := ""
	if p.packages == nil {
		cannotSelect = "A deployment without packages uses the Python that a node or worker has been started with (--python)"
	}
	p.machineWarnings = python.Warnings(machines, cannotSelect)
}
