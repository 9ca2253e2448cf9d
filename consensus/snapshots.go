package consensus

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// On startup a node reads its latest snapshot and replays all later entries. A snapshot is taken
// when those entries amount to a quarter of the last snapshot's size, and to at least
// Config.SnapshotBytes. Startup therefore takes little longer than reading the snapshot, and
// neither a large nor a small state is rewritten after every few entries. BenchmarkRestart in node
// measures startup.

// takeSnapshots takes snapshots as needed while the host is running.
func (h *Host) takeSnapshots() {
	ticker := time.NewTicker(h.cfg.SnapshotInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if h.fsm.bytesSinceSnapshot.Load() >= max(h.cfg.SnapshotBytes, h.fsm.snapshotSize.Load()/4) {
				h.snapshot()
			}
		case <-h.ctx.Done():
			return
		}
	}
}

// takeFinalSnapshot takes a final snapshot, so that the next start need not replay the entries
// since the previous one. It is skipped if there are only a few such entries.
func (h *Host) takeFinalSnapshot() {
	if h.fsm.bytesSinceSnapshot.Load() >= h.cfg.SnapshotBytes/16 {
		h.snapshot()
	}
}

func (h *Host) snapshot() {
	err := h.raft.Snapshot().Error()
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
		h.cfg.Logger.Warn("failed to write a state snapshot; retrying", "error", err)
	}
}
