package consensus

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/hashicorp/raft"
)

// The replay check (DESIGN.md 6): a log may be used only if it holds all progress ever observed for
// its node. When the log is opened, it is compared with the node's own record, which needs no other
// node. The node then remains a passive voter until the other voters have reported the progress
// they observed for it.

// The log stores the ID of its node, and of the last boot that used it to participate in Raft.
var (
	keyNode = []byte("CofluxNode")
	keyBoot = []byte("CofluxBoot")
)

// claimLog binds a new log to this node's ID, and refuses any log other than the one that this ID
// has always had.
func (h *Host) claimLog() error {
	owner, err := h.store.Get(keyNode)
	if err != nil && err.Error() != "not found" {
		return err
	}
	isNew := h.seen.get(h.id) == progress{}
	switch {
	case string(owner) == h.id, isNew && len(owner) == 0:
	case len(owner) == 0:
		return &logstore.DamageError{File: h.store.File(), Reason: "it was recreated and is not this node's original log"}
	default:
		return &logstore.DamageError{File: h.store.File(), Reason: fmt.Sprintf("it is the log of node %s, not %s", owner, h.id)}
	}
	if isNew {
		// Write the owner first: once this boot is recorded outside the log, a log without an owner
		// counts as recreated.
		err := h.store.Set(keyNode, []byte(h.id))
		if err == nil {
			err = h.recordBoot()
		}
		if err != nil {
			return fmt.Errorf("write to %s: %w", h.store.File(), err)
		}
	}
	if h.initialProgress, err = h.storedProgress(); err != nil {
		return err
	}
	return h.checkLog()
}

// storedProgress returns the progress of the on-disk log.
func (h *Host) storedProgress() (p progress, err error) {
	last, err := h.store.LastIndex()
	if err != nil {
		return p, err
	}
	boot, err := h.store.Get(keyBoot)
	if err != nil && err.Error() != "not found" {
		return p, err
	}
	p.Boot = string(boot)
	p.Term, err = h.store.GetUint64([]byte("CurrentTerm"))
	if err != nil && (err.Error() != "not found" || last > 0) {
		return p, &logstore.DamageError{File: h.store.File(), Reason: "it contains entries but no term", Err: err}
	}
	if last > 0 {
		var l raft.Log
		if err := h.store.GetLog(last, &l); err != nil {
			return p, err
		}
		p.logEnd = logEnd{LastIndex: last, LastTerm: l.Term}
	}
	snaps, err := h.snaps.List()
	if err != nil {
		return p, fmt.Errorf("list snapshots: %w", err)
	}
	if len(snaps) > 0 && snaps[0].Index > last {
		p.logEnd = logEnd{LastIndex: snaps[0].Index, LastTerm: snaps[0].Term}
	}
	return p, nil
}

// checkLog compares the log, as it was when opened, with the furthest progress ever observed for
// this node.
func (h *Host) checkLog() error {
	if reason := h.initialProgress.describeLoss(h.seen.get(h.id)); reason != "" {
		return &logstore.DamageError{File: h.store.File(), Reason: "it is missing data that this node once had: " + reason}
	}
	return nil
}

// recordBoot records this boot in the log and then outside it, before any other node can observe
// it. The log therefore always contains every observed boot.
func (h *Host) recordBoot() error {
	boot := h.cfg.Dir.Identity().Boot
	if err := h.store.Set(keyBoot, []byte(boot)); err != nil {
		return err
	}
	return h.seen.record(map[string]progress{h.id: {Boot: boot}}, true)
}

// replayGrace is how long a starting node waits for further voters to respond, once enough have
// responded to form a quorum with it.
const replayGrace = time.Second

// becomeActive lets this node vote. It does so immediately if the node has no log or is the only
// voter. Otherwise it waits until the other voters have reported the progress that they observed
// for this node, and its log is known to contain all of that progress.
func (h *Host) becomeActive() {
	if h.raft.LastIndex() > 0 && len(h.otherVoters()) > 0 && (!h.passReplayCheck() || !h.checkSuccessor()) {
		return
	}
	if err := h.recordBoot(); err != nil {
		h.halt(&logstore.HaltError{Reason: "it cannot record its participation in the cluster", Err: err})
		return
	}
	h.stream.Activate()
}

// passReplayCheck queries the peers until this node's log is known to be complete. It returns false
// if the host stops first, or halts because the log is missing data. Responses from a majority of
// the other voters are enough. After replayGrace, it is enough that the responding voters form a
// quorum together with this node. With fewer, this node's vote decides nothing, so waiting costs no
// availability, and two of three nodes can start without the third.
func (h *Host) passReplayCheck() bool {
	replies := replyCount{self: h.id, voters: h.voterIDs(), end: h.initialProgress.logEnd, responded: map[string]bool{}}
	var quorumSince time.Time // when enough voters for a quorum had responded
	ticker := time.NewTicker(h.cfg.scaled(tick) / 10)
	defer ticker.Stop()
	for {
		for id, resp := range h.callAll(h.replayPeers(), rpcRequest{Kind: rpcSeen}) {
			if h.initialProgress.describeLoss(resp.Seen) != "" {
				h.rejectLog(id, resp.Seen)
				return false
			}
			replies.add(id, resp)
		}
		responded, others := replies.count()
		if responded > others/2 {
			return true
		}
		if quorum := (others+1)/2 + 1; responded >= max(1, quorum-1) {
			if quorumSince.IsZero() {
				quorumSince = time.Now()
			}
			if time.Since(quorumSince) >= h.cfg.scaled(replayGrace) {
				h.cfg.Logger.Warn("participating although not all voters have reported the progress they observed for this node", "responded", responded, "other-voters", others)
				return true
			}
		}
		select {
		case <-ticker.C:
		case <-h.ctx.Done():
			return false
		}
	}
}

// rejectLog halts a node whose log is behind the progress that a peer observed for it. It first
// saves that progress as the node's own record, so the next start does not depend on which peers
// respond.
func (h *Host) rejectLog(peer string, seen progress) {
	h.cfg.Logger.Error("another node observed more progress than this node's log contains: the log was restored from a copy, or the disk lost data", "node", peer)
	if err := h.seen.record(map[string]progress{h.id: seen}, true); err != nil {
		h.cfg.Logger.Warn("failed to record that the log is out of date", "error", err)
	}
	h.halt(h.checkLog())
}

// replayPeers returns the other voters in this node's configuration and all other live nodes of its
// cluster, because all of those voters may have been replaced while it was down.
func (h *Host) replayPeers() []string {
	ids := h.otherVoters()
	for _, m := range h.cfg.Members() {
		if m.ID != h.id && m.ClusterID == h.ClusterID() && !slices.Contains(ids, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// replyCount counts the voters that have responded. The most up-to-date log among the responses
// determines which servers are voters.
type replyCount struct {
	self      string
	voters    []string
	end       logEnd // end of the log from which voters was taken
	responded map[string]bool
}

func (c *replyCount) add(id string, resp rpcResponse) {
	c.responded[id] = true
	if resp.Status != nil && len(resp.Voters) > 0 && resp.Status.after(c.end) {
		c.voters, c.end = resp.Voters, resp.Status.logEnd
	}
}

// count returns how many of the other voters have responded, and how many there are.
func (c *replyCount) count() (responded, others int) {
	for _, id := range c.voters {
		if id == c.self {
			continue
		}
		others++
		if c.responded[id] {
			responded++
		}
	}
	return responded, others
}

func (h *Host) otherVoters() []string {
	return slices.DeleteFunc(h.voterIDs(), func(id string) bool { return id == h.id })
}

// callAll queries servers concurrently for one tick and returns the responses of those that belong
// to the cluster. An older server that does not support the request counts as having responded.
func (h *Host) callAll(ids []string, req rpcRequest) map[string]rpcResponse {
	req.Cluster = h.ClusterID()
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.scaled(tick))
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	out := map[string]rpcResponse{}
	for _, id := range ids {
		wg.Go(func() {
			resp, err := h.call(ctx, id, req)
			if unsupported := strings.HasPrefix(resp.Err, unknownKindPrefix); (err != nil && !unsupported) || resp.Cluster != req.Cluster {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[id] = resp
		})
	}
	wg.Wait()
	return out
}
