package consensus

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/hashicorp/go-hclog"
)

// A cluster that has permanently lost its majority continues as a successor: a new cluster with the
// state of one of its nodes. The new cluster ID keeps the two apart. If the other nodes were merely
// unreachable, they still form the old cluster, and neither cluster accepts the other's messages.

// successorDir is the directory in which a successor's state is built, inside the data directory of
// its first voter.
const successorDir = "successor"

// CreateSuccessor makes the directory's node the only voter of a new cluster with the given state.
// Files outside raft/ are kept. It returns the directory to which the old raft/ was moved.
//
// Writing the new lineage is the point of no return: after a later crash, the node's next start
// completes the remaining steps.
func (o *Offline) CreateSuccessor(state io.WriterTo) (oldDir string, err error) {
	staging := filepath.Join(o.path, successorDir)
	if err := os.RemoveAll(staging); err != nil {
		return "", fmt.Errorf("clear the directory for the successor's state: %w", err)
	}
	if err := Seed(staging, state, o.logger); err != nil {
		return "", err
	}
	var next lineage
	if err := logstore.ReadSealed(filepath.Join(staging, "lineage"), &next); err != nil {
		return "", err
	}
	if oldDir, err = makeReplacedDir(o.path); err != nil {
		return "", err
	}
	next.Path, next.Replaced = o.path, filepath.Base(oldDir)
	next.Former = append(slices.Clone(o.lineage.Former), o.lineage.NodeID)
	next.Replaces = append(slices.Clone(o.lineage.Replaces), o.lineage.ClusterID)
	if err := logstore.WriteSealed(filepath.Join(o.path, "lineage"), next); err != nil {
		return "", err
	}
	return oldDir, installSuccessor(o.path, oldDir)
}

// installSuccessor replaces the old raft/ with the successor's. It is idempotent.
func installSuccessor(path, oldDir string) error {
	staged, target := filepath.Join(path, successorDir, "raft"), filepath.Join(path, "raft")
	if _, err := os.Stat(staged); isNotExist(err) {
		return nil
	}
	err := os.Rename(target, filepath.Join(oldDir, "raft"))
	if err == nil || isNotExist(err) {
		err = os.Rename(staged, target)
	}
	if err == nil {
		err = errors.Join(atomicfile.SyncDir(oldDir), atomicfile.SyncDir(path), os.RemoveAll(filepath.Join(path, successorDir)))
	}
	if err != nil {
		return fmt.Errorf("install the successor's state: %w", err)
	}
	return nil
}

// makeReplacedDir creates the directory to which an old raft/ is moved.
func makeReplacedDir(path string) (string, error) {
	for n := 1; ; n++ {
		dir := filepath.Join(path, fmt.Sprintf("raft.replaced-%d", n))
		if err := os.Mkdir(dir, 0o700); !errors.Is(err, os.ErrExist) {
			return dir, err
		}
	}
}

// DetachNode detaches a stopped node from its cluster, so that it can join that cluster's successor
// as a new replica. The node never creates its own cluster afterwards. Its blobs and logs are kept,
// and its raft/ is moved to the returned directory.
func DetachNode(path string, logger hclog.Logger) (oldDir string, err error) {
	o, err := lockOffline(path, logger)
	if err != nil {
		return "", err
	}
	defer o.Close()
	if oldDir, err = makeReplacedDir(path); err != nil {
		return "", fmt.Errorf("create a directory for the old state: %w", err)
	}
	if err := os.Rename(filepath.Join(path, "raft"), filepath.Join(oldDir, "raft")); err != nil && !isNotExist(err) {
		return "", fmt.Errorf("move the old state aside: %w", err)
	}
	next := lineage{Held: true, Former: append(slices.Clone(o.lineage.Former), o.lineage.NodeID)}
	return oldDir, errors.Join(atomicfile.SyncDir(oldDir), logstore.WriteSealed(filepath.Join(path, "lineage"), next))
}

// checkSuccessor searches the live nodes for a member of a successor of this node's cluster, and
// returns false if this node must not continue alongside it. A node that started after the
// successor was created halts, because its cluster would run everything a second time. A node that
// was already running may belong to a majority that was merely unreachable, so it continues and
// logs an error.
func (h *Host) checkSuccessor() bool {
	localCluster := h.ClusterID()
	for _, m := range h.cfg.Members() {
		if m.ID == h.id || localCluster == "" || m.ClusterID == "" || m.ClusterID == localCluster {
			continue
		}
		if resp, err := h.callOnce(m.ID, rpcRequest{Kind: rpcReplaces, Cluster: localCluster}); err != nil || !resp.OK {
			continue
		}
		if h.cfg.Dir.Identity().Boot > m.ClusterID { // both IDs begin with their creation time
			h.halt(&ReplacedError{Cluster: localCluster, Successor: m.ClusterID, Dir: h.cfg.Dir.Path()})
			return false
		}
		if !h.successorLogged.Swap(true) {
			h.cfg.Logger.Error("a successor of this mesh was created with 'coflux-node recover' while this mesh is still running: stop one of them, or work will run twice", "successor", m.ClusterID, "node", m.ID)
		}
	}
	return true
}
