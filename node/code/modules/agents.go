package modules

import (
	"context"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// Agents controls the agents of all workspaces of a node together. It implements members.Agents.
type Agents struct {
	Primary    *Modules    // serves the node's first workspace
	IsStopping func() bool // reports whether the node is shutting down
}

// Workspaces returns the Modules of the workspaces that have an agent, beginning with the first.
func (a *Agents) Workspaces() []*Modules {
	if a.Primary.Agent == nil {
		return nil
	}
	return append([]*Modules{a.Primary}, a.Primary.Secondaries.Running()...)
}

// Drain drains all agents at the same time, and waits for them.
func (a *Agents) Drain(ctx context.Context, stopping bool) {
	a.Primary.Secondaries.SetDraining(true)
	var wg sync.WaitGroup
	for _, mods := range a.Workspaces() {
		if stopping {
			mods.MarkCleanShutdown()
		}
		wg.Go(func() { mods.Agent.Drain(ctx, stopping) })
	}
	wg.Wait()
}

// Resume ends a drain.
func (a *Agents) Resume() {
	a.Primary.Secondaries.SetDraining(a.IsStopping())
	for _, mods := range a.Workspaces() {
		mods.Agent.Resume()
	}
}

// NumExecutions returns the number of executions of all agents.
func (a *Agents) NumExecutions() (total int) {
	for _, mods := range a.Workspaces() {
		total += mods.Agent.NumExecutions()
	}
	return total
}

// FenceFrom calls FenceFrom on every agent.
func (a *Agents) FenceFrom(at time.Duration) {
	for _, mods := range a.Workspaces() {
		mods.Agent.FenceFrom(at)
	}
}

// HeaviestRun returns the heaviest user of a resource in the first workspace that has one, or "".
func (a *Agents) HeaviestRun(resource confine.Resource) string {
	for _, mods := range a.Workspaces() {
		if run := mods.Pool.Heaviest(resource); run != "" {
			return run
		}
	}
	return ""
}

// PausedTasks returns the number of paused tasks in all workspaces.
func (a *Agents) PausedTasks() (total int) {
	for _, mods := range a.Workspaces() {
		total += len(mods.Pool.Paused())
	}
	return total
}
