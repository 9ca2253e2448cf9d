package consensus

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
)

// digestCheckInterval is how often a node compares its state with that of the voters.
const digestCheckInterval = 2 * time.Second

// verdict is the result of comparing a node's digest with the voters' digests at one index.
type verdict int

const (
	consistentState verdict = iota // no voter is known to differ, or the majority agrees with this node
	wrongState                     // a majority agrees on another digest
	divergedState                  // some digests differ, and none is known to have a majority
)

// classifyDigest compares a node's digest with the known digests of the voters, which include its
// own if it is a voter.
func classifyDigest(local uint64, voters int, known []uint64) verdict {
	count := map[uint64]int{}
	for _, d := range known {
		count[d]++
	}
	quorum := voters/2 + 1
	differ := false
	for d, n := range count {
		if d != local && n >= quorum {
			return wrongState
		}
		differ = differ || d != local
	}
	if differ && count[local] < quorum {
		return divergedState
	}
	return consistentState
}

// watchDigests compares this replica with the voters' replicas while the host is running. If a
// majority agrees on a different state, this replica is damaged, and the node leaves the cluster as
// it does after any other damage. Without such a majority the correct replica cannot be determined,
// so all nodes keep running and log the divergence.
func (h *Host) watchDigests() {
	ticker := time.NewTicker(h.cfg.scaled(digestCheckInterval))
	defer ticker.Stop()
	var index uint64 // this node's index at the previous check, which the others have reached by now
	for {
		select {
		case <-ticker.C:
		case <-h.ctx.Done():
			return
		}
		if local, ok := h.cfg.Machine.DigestAt(index); ok && index > 0 {
			h.compareDigests(index, local)
		}
		index = h.cfg.Machine.Index()
	}
}

func (h *Host) compareDigests(index, local uint64) {
	voters, others := h.voterIDs(), h.otherVoters()
	var known []uint64
	if len(others) < len(voters) {
		known = append(known, local)
	}
	for _, resp := range h.callAll(others, rpcRequest{Kind: rpcDigest, Index: index}) {
		if resp.OK {
			known = append(known, resp.Digest)
		}
	}
	switch classifyDigest(local, len(voters), known) {
	case wrongState:
		h.halt(&logstore.DamageError{File: filepath.Join(h.cfg.Dir.Path(), "raft"),
			Reason: fmt.Sprintf("the state that this node derived from it differs from the majority of the voters at index %d", index)})
	case divergedState:
		if !h.diverged.Swap(true) {
			h.cfg.Logger.Error("the state replicas have diverged and no majority agrees: take a backup and report this as a bug", "index", index)
		}
	case consistentState:
		if len(known) > len(voters)/2 && h.diverged.Swap(false) {
			h.cfg.Logger.Info("the state replicas are consistent again", "index", index)
		}
	}
}

// Diverged reports whether the replicas have diverged and no majority agrees on one state.
func (h *Host) Diverged() bool { return h.diverged.Load() }
