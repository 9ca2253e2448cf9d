package node

import (
	"context"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/storage/retention"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// runRetention applies the limits on disk space while this node is the leader.
func (n *Node) runRetention(ctx context.Context) {
	l := n.coord.Leader()
	if l == nil || l.Archiver == nil {
		return
	}
	m := retention.New(retention.Config{Archiver: l.Archiver, Index: n.runIndex, LogUsage: n.logUsage.Total,
		ClaimedBytes: n.blobJobs.ClaimedBytes, Collect: n.blobJobs.CollectSoon, CollectionDelay: n.blobJobs.CollectionDelay})
	n.retention.Store(m)
	defer n.retention.CompareAndSwap(m, nil)
	m.Run(ctx)
}

// leaderRetention implements base.Config.Retention.
func (n *Node) leaderRetention() (base.Retention, error) {
	if m := n.retention.Load(); m != nil {
		return m, nil
	}
	if n.cfg.TestClock != nil {
		return nil, &core.Error{Code: core.CodeBadRequest, Message: "a test node keeps all its runs, and does not measure them"}
	}
	return nil, n.lagError()
}
