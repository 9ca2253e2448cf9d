package node

import (
	"cmp"
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/stalls"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// This file connects what a node knows about its own overload (RULES.md 18).

func (n *Node) newStallMonitor() *stalls.Monitor {
	return stalls.New(stalls.Config{
		Node:       n.cfg.Name,
		WritingFor: n.host.WritingFor,
		Heaviest:   n.agents.HeaviestRun,
		OnStall:    n.reportStall,
	})
}

func (n *Node) reportStall(s apitype.Stall) {
	n.log.Warn("this node has stalled", "for", time.Duration(s.DurationMs)*time.Millisecond, "cause", s.Cause, "run", s.RunID)
	if s.RunID != "" && n.lifetimeCtx.Err() == nil {
		for _, mods := range n.agents.Workspaces() {
			mods.Agent.WarnRun(s.RunID, s.DescribeUTC(n.cfg.Name))
		}
	}
}

// pressure returns the resource of which this node is short, or "".
func (n *Node) pressure() confine.Resource {
	switch {
	case n.cfg.NoTaskReserves || n.pool == nil:
		return ""
	case n.disk.CheckSpace(false) != nil:
		return confine.ResourceDisk
	}
	return cmp.Or(n.stalls.Shortage(), n.pool.Shortage())
}

// isDiskFull measures anew, because a fast writer crosses the reserve between two checks.
func (n *Node) isDiskFull() bool {
	free, err := n.disk.Free()
	return !n.cfg.NoTaskReserves && err == nil && free < n.disk.Reserve
}

// preallocateLog keeps space allocated for the Raft log until ctx is done.
func (n *Node) preallocateLog(ctx context.Context) {
	if !n.cfg.NoTaskReserves {
		n.disk.Preallocate(ctx, n.host.LogFile())
	}
}
