package node

import (
	"context"
	"encoding/gob"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/storage/retention"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// runRetention applies the limits on disk space while this node is the leader.
func (n *Node) runRetention(ctx context.Context) {
	l := n.coord.Leader()
	if l == nil || l.Archiver == nil {
		return
	}
	m := retention.New(retention.Config{Archiver: l.Archiver, Index: n.runIndex, LogUsage: n.logUsage,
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
	if n.cfg.testClock != nil {
		return nil, &core.Error{Code: core.CodeBadRequest, Message: "a test node keeps all its runs, and does not measure them"}
	}
	return nil, n.lagError()
}

// minDefaultDiskLimit applies if a mesh is created on a nearly full disk.
const minDefaultDiskLimit = 1 << 30

// defaultDiskLimit returns the request that limits a new mesh to half of this node's free space.
// Existing meshes get no limit, because an upgrade must delete nothing, nor do those that use S3.
func (n *Node) defaultDiskLimit() []core.Request {
	v := n.store.View()
	free, err := n.disk.Free()
	if err != nil || v.Setting(state.SettingVoters, 0) != 0 || v.HasRuns() {
		return nil
	}
	limit := max(free/2/minDefaultDiskLimit, 1) * minDefaultDiskLimit
	if len(n.cfg.BlobStores) > 0 {
		limit = 0
	}
	return []core.Request{&settings.PutSetting{Name: state.SettingKeepDisk, Value: limit, Seed: true}}
}

// logUsageTimeout limits the wait for one node's log usage.
const logUsageTimeout = 10 * time.Second

// logUsage returns the size of the largest copy of each run's logs and metrics.
func (n *Node) logUsage(ctx context.Context) journal.Usage {
	usage := n.localLogUsage()
	for _, node := range n.members.LivePeers() {
		ctx, cancel := context.WithTimeout(ctx, logUsageTimeout)
		if body, err := n.peers.Get(ctx, node, pathLogUsage, nil); err == nil {
			var other journal.Usage
			if gob.NewDecoder(body).Decode(&other) == nil {
				usage.AddCopy(other)
			}
			body.Close()
		}
		cancel()
	}
	return usage
}

func (n *Node) localLogUsage() journal.Usage {
	usage := journal.NewUsage()
	for _, j := range []*journal.Journal{n.logJournal, n.metricJournal} {
		if err := j.AddUsage(usage); err != nil {
			n.log.Warn("cannot measure the size of all logs", "error", err)
		}
	}
	return usage
}

func (n *Node) serveLogUsage(w http.ResponseWriter, _ *http.Request) {
	_ = gob.NewEncoder(w).Encode(n.localLogUsage()) // the caller detects a truncated body
}
