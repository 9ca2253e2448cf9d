package consensus

import (
	"context"
	"slices"
	"strings"
	"time"
)

// This file lets several nodes without state bootstrap one cluster (DESIGN.md 7). Each is started
// with the same BootstrapExpect, N. The node with the lowest ID, the owner, asks the others to
// promise to help create its cluster. Each node promises once, and persists the promise before it
// answers. With all N-1 promises, the owner creates the cluster alone and adds the others in the
// usual way. Two owners would need two disjoint sets of N promises.
//
// Nodes that discover each other late may have made promises to different owners. An owner that has
// not begun to create its cluster then abandons it permanently when a lower ID asks, and persists
// that. The nodes that made promises to it query it directly, and are released.

// giveUp permanently abandons this node's intent to create its own cluster.
func (l *lineage) giveUp(self string) {
	if l.Promise.Owner == self {
		l.GivenUp = append(l.GivenUp, l.Promise.ClusterID)
		l.Promise = promise{}
	}
}

// promise answers whether this node will help q.From create q.Cluster.
func (h *Host) promise(q question, a *answer) {
	h.creating.Lock()
	defer h.creating.Unlock()
	l := h.cfg.Dir.current()
	wanted := promise{ClusterID: q.Cluster, Owner: q.From}
	switch {
	case h.HasState() || h.SeesState():
		a.Status = &status{HasState: true, Boot: h.cfg.Dir.Identity().Boot}
	case q.Expect != h.cfg.BootstrapExpect || q.Expect < 2:
		a.Err = "it was started with a different --bootstrap-expect"
	case l.Promise == wanted:
		a.Yes = true
	case l.Promise == promise{}, l.Promise.Owner == h.id && !l.Creating && q.From < h.id:
		err := h.cfg.Dir.update(func(l *lineage) {
			l.giveUp(h.id)
			l.Promise = wanted
		})
		if err != nil {
			a.Err = err.Error()
			return
		}
		a.Yes = true
	default:
		a.Promise = l.Promise
	}
}

// runBootstrap runs the bootstrap protocol until a cluster exists.
func (h *Host) runBootstrap() {
	ticker := time.NewTicker(h.cfg.scaled(tick))
	defer ticker.Stop()
	var previous []string
	for {
		select {
		case <-ticker.C:
		case <-h.ctx.Done():
			return
		}
		if h.HasState() {
			return
		}
		if p := h.cfg.Dir.current().Promise; p.Owner != "" && p.Owner != h.id {
			h.releasePromise(p)
			continue
		}
		if h.SeesState() {
			return
		}
		current := h.waiting()
		if len(current) >= h.cfg.BootstrapExpect && current[0] == h.id && slices.Equal(current, previous) {
			h.tryCreate(current[1:])
		}
		previous = current
	}
}

// waiting returns the sorted IDs of the live nodes that have the same BootstrapExpect as this one.
func (h *Host) waiting() []string {
	var ids []string
	for _, m := range h.cfg.Members() {
		if m.BootstrapExpect == h.cfg.BootstrapExpect {
			ids = append(ids, m.ID)
		}
	}
	slices.SortFunc(ids, strings.Compare)
	return ids
}

func (h *Host) askOnce(id string, q question) (answer, error) {
	ctx, cancel := context.WithTimeout(h.ctx, h.cfg.scaled(time.Second))
	defer cancel()
	return h.ask(ctx, id, q)
}

// releasePromise withdraws the promise p if its owner has abandoned the cluster.
func (h *Host) releasePromise(p promise) {
	a, err := h.askOnce(p.Owner, question{Kind: askGivenUp, Cluster: p.ClusterID})
	if err != nil || !a.Yes {
		return
	}
	h.creating.Lock()
	defer h.creating.Unlock()
	if h.cfg.Dir.current().Promise != p {
		return
	}
	if err := h.cfg.Dir.update(func(l *lineage) { l.Promise = promise{} }); err != nil {
		h.cfg.Logger.Warn("failed to withdraw a bootstrap promise", "error", err)
	}
}

// tryCreate collects promises and creates the cluster if it gets enough of them.
func (h *Host) tryCreate(others []string) {
	h.creating.Lock()
	cluster, err := h.recordIntent()
	h.creating.Unlock()
	if err != nil {
		h.cfg.Logger.Warn("cannot create a cluster", "error", err)
		return
	}
	promised := 1
	for _, id := range others {
		a, err := h.askOnce(id, question{Kind: askPromise, Cluster: cluster, Expect: h.cfg.BootstrapExpect})
		switch {
		case err != nil:
			h.cfg.Logger.Info("node did not promise to help create the cluster", "node", id, "reason", err)
		case a.Status != nil && a.Status.HasState:
			return
		case a.Yes:
			promised++
		case a.Promise.Owner != "":
			h.cfg.Logger.Info("node did not promise to help create the cluster", "node", id, "promised_to", a.Promise.Owner)
		}
	}
	if promised < h.cfg.BootstrapExpect {
		return
	}
	h.creating.Lock()
	defer h.creating.Unlock()
	if l := h.cfg.Dir.current(); l.Promise != (promise{ClusterID: cluster, Owner: h.id}) || l.Held {
		return // abandoned in the meantime
	}
	if err := h.create(cluster); err != nil {
		h.cfg.Logger.Error("failed to create the cluster", "error", err)
	}
}
