package node

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/blob/maintenance"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/node/storage/joined"
	"github.com/coflux-mesh/coflux/node/storage/retention"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/logs"
	"github.com/coflux-mesh/coflux/node/telemetry/machine"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// files holds what a node stores outside Raft, and the clients for the same data on other nodes.
type files struct {
	disk          *disk.Disk
	machine       *machine.Machine
	logJournal    *journal.Journal // log lines
	metricJournal *journal.Journal // metric points
	audit         *audit.Log
	logs, metrics *logs.Journals
	logUsage      *peers.LogUsage
	local         *blob.Local
	blobs         meshBlobs
	pickles       *joined.Store        // blobs, as clients see them
	buckets       *maintenance.Buckets // nil if no buckets are configured
	blobJobs      *maintenance.Jobs
	archive       *archive.Reader
	runIndex      *runindex.Index
	retention     atomic.Pointer[retention.Manager] // nil unless this node is the leader
}

// killLeftoverProcesses kills the processes left by earlier starts.
func (n *Node) killLeftoverProcesses() error {
	id := n.dir.Identity()
	for _, nodeID := range append(n.dir.FormerIDs(), id.NodeID) {
		killed, err := supervisor.Sweep(filepath.Join(n.dir.Path(), "scratch"), nodeID+"/", n.bootTag())
		if err != nil {
			return err
		}
		if killed > 0 {
			n.log.Warn("killed leftover processes from an earlier start", "count", killed)
		}
	}
	return nil
}

// openFiles opens everything that is stored outside Raft.
func (n *Node) openFiles() error {
	reserve, err := bytesize.ParseBinary(n.cfg.DiskReserve)
	if err != nil {
		return err
	}
	n.machine = machine.New(n.dir.Path())
	n.disk = disk.New(n.cfg.Name, n.dir.Path(), reserve)
	if warning := disk.UnsafeReason(n.dir.Path(), pyexec.NetworkFSType(n.dir.Path())); warning != "" {
		n.log.Warn(warning)
	}
	if err := n.openJournals(); err != nil {
		return err
	}
	if n.local, err = blob.Open(n.dir.Path(), n.disk.CheckSpace); err != nil {
		return err
	}
	n.local.RecordUploads()
	cfg := blob.Config{
		Self:  n.members.Self,
		Local: n.local,
		Peers: peers.Blobs{
			Client:    n.peers,
			Self:      n.members.Self,
			LivePeers: n.members.LivePeers,
			Voters:    n.members.NumVoters,
		},
		Log:     n.log,
		Leaving: n.members.Leaving,
	}
	if n.buckets = maintenance.NewBuckets(n.cfg.BlobStores, n.cfg.BlobArchive, n.host.ClusterID); n.buckets != nil {
		cfg.External = n.buckets
	}
	n.blobs.Mesh = blob.NewMesh(cfg)
	n.archive = archive.NewReader(n.blobs.Mesh, filepath.Join(n.dir.Path(), "index"))
	n.runIndex = runindex.New(n.archive)
	n.archive.Unseal = n.keys.UnsealValue
	return nil
}

// maxMetricsBytes is the maximum disk space that a node uses for metrics.
const maxMetricsBytes = 256 << 20

// openJournals opens the journals of log lines and of metrics, and the audit log.
func (n *Node) openJournals() (err error) {
	if n.logJournal, err = journal.Open(filepath.Join(n.dir.Path(), "journal"), n.log, journal.Options{}); err != nil {
		return err
	}
	if n.metricJournal, err = journal.Open(filepath.Join(n.dir.Path(), "metrics"), n.log, journal.Options{MaxBytes: maxMetricsBytes}); err != nil {
		return err
	}
	if n.audit, err = audit.Open(filepath.Join(n.dir.Path(), "audit")); err != nil {
		return err
	}
	cfg := logs.Config{
		Node:       n.dir.Identity().NodeID,
		Journal:    n.logJournal,
		QueryPath:  peers.PathLogs,
		StorePath:  peers.PathStoreLogs,
		BatchDelay: logs.LineBatchDelay,
		Post:       n.peers.Post,
		Peers:      n.members.LivePeers,
		CheckSpace: n.disk.CheckSpace,
		Logger:     n.log,
	}
	n.logs = logs.New(cfg)
	cfg.Journal, cfg.QueryPath, cfg.StorePath, cfg.BatchDelay = n.metricJournal, peers.PathMetrics, peers.PathStoreMetrics, logs.MetricBatchDelay
	n.metrics = logs.New(cfg)
	n.logUsage = &peers.LogUsage{
		Client:    n.peers,
		LivePeers: n.members.LivePeers,
		Journals:  []*journal.Journal{n.logJournal, n.metricJournal},
		Log:       n.log,
	}
	return nil
}

// meshBlobs is this node's view of the mesh's blobs.
type meshBlobs struct {
	*blob.Mesh
	findMissing blob.MissingFunc
}

// Hold implements values.BlobStore.
func (b meshBlobs) Hold(ctx context.Context, keys []string) error {
	return b.Mesh.Hold(ctx, b.findMissing, keys)
}

// openBlobJobs creates the blob maintenance jobs.
func (n *Node) openBlobJobs() {
	n.blobJobs = maintenance.New(maintenance.Config{
		Node:            n.members.Self,
		Local:           n.local,
		Mesh:            n.blobs.Mesh,
		State:           n.store,
		Buckets:         n.buckets,
		Logger:          n.log,
		Call:            n.peers.Call,
		Get:             n.peers.Get,
		Read:            n.router.LinearizableView,
		LiveNodes:       n.members.LiveNodes,
		Holders:         n.members.Holders,
		LeavingNodes:    func() map[string]int64 { return members.LeavingNodes(n.store.View()) },
		Changed:         n.gossip.Subscribe,
		ArchiveRefs:     n.archive.References,
		RebuildRefs:     n.archive.RebuildReferences,
		LogRefs:         n.logs.References,
		DeleteAssets:    n.coord.DeleteAssets,
		LogTime:         n.coord.LogTime,
		FlushReferences: n.flushBlobReferences,
		ReaderGrace:     n.cfg.ReaderGrace,
		RepairGrace:     n.cfg.RepairGrace,
		SyncInterval:    n.cfg.SyncInterval,
	})
	n.blobs.findMissing, n.archive.IsLost = n.blobJobs.Hold, n.blobJobs.IsLost
	shareAlias := func(ctx context.Context, a joined.Alias) { n.peers.ShareAlias(ctx, n.members.LivePeers(), a) }
	n.pickles = joined.New(n.blobs, filepath.Join(n.dir.Path(), "joined"), shareAlias)
}

// flushBlobReferences implements maintenance.Config.FlushReferences.
func (n *Node) flushBlobReferences(ctx context.Context) error {
	if n.agent != nil && n.agent.Results.Pending() || !n.logs.Drain(ctx) {
		return fmt.Errorf("node %s has undelivered results or log lines", n.cfg.Name)
	}
	return nil
}
