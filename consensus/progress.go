package consensus

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// progress records how far a server has advanced. Each field only ever increases. If a log is
// behind any progress ever observed for its node, by the node itself or by a peer, then the log has
// lost data, whatever happened to the file.
type progress struct {
	Boot string `json:"boot"`           // ID of the latest boot that participated in Raft
	Term uint64 `json:"term,omitempty"` // its current term
	logEnd
}

// merge returns the field-wise maximum of p and o.
func (p progress) merge(o progress) progress {
	p.Boot = max(p.Boot, o.Boot)
	p.Term = max(p.Term, o.Term)
	if o.after(p.logEnd) {
		p.logEnd = o.logEnd
	}
	return p
}

// describeLoss describes the part of seen that p is missing, or returns "" if there is none. A log
// can also lack entries because a newer leader truncated them and the process exited before storing
// that leader's entries. Retiring the ID is safe in that case too.
func (p progress) describeLoss(seen progress) string {
	switch {
	case seen.Boot > p.Boot:
		return "the node has been restarted since, and this log has no record of it"
	case seen.Term > p.Term:
		return fmt.Sprintf("the node was in term %d, but this log is at term %d", seen.Term, p.Term)
	case seen.after(p.logEnd):
		return fmt.Sprintf("the log had reached entry %d of term %d, but it now ends at entry %d of term %d", seen.LastIndex, seen.LastTerm, p.LastIndex, p.LastTerm)
	}
	return ""
}

// progressTable holds the furthest progress that this node has observed for each server, including
// itself. It is persisted in the lineage, outside raft/: immediately after a new boot or term, and
// every ten seconds if only the log has grown.
type progressTable struct {
	dir *Dir

	mu      sync.Mutex // guards the fields below
	known   map[string]progress
	savedAt time.Time // when it was last persisted
}

// progressSaveInterval is how often progress is persisted if only the log has grown.
const progressSaveInterval = 10 * time.Second

func newProgressTable(d *Dir) *progressTable {
	t := &progressTable{dir: d, known: map[string]progress{}}
	maps.Copy(t.known, d.current().Seen)
	return t
}

func (t *progressTable) get(id string) progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.known[id]
}

// record merges seen into the table. If force is set, everything is on disk when it returns.
func (t *progressTable) record(seen map[string]progress, force bool) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, p := range seen {
		t.known[id] = t.known[id].merge(p)
	}
	return t.persist(force)
}

// retain drops all servers except the given ones.
func (t *progressTable) retain(keep []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.known, func(id string, _ progress) bool { return !slices.Contains(keep, id) })
}

func (t *progressTable) persist(force bool) error {
	saved := t.dir.current().Seen
	if maps.Equal(t.known, saved) {
		return nil
	}
	urgent := force || len(t.known) != len(saved)
	for id, current := range t.known {
		previous := saved[id]
		urgent = urgent || current.Boot != previous.Boot || current.Term != previous.Term
	}
	if !urgent && time.Since(t.savedAt) < progressSaveInterval {
		return nil
	}
	known := maps.Clone(t.known)
	if err := t.dir.update(func(l *lineage) { l.Seen = known }); err != nil {
		return err
	}
	t.savedAt = time.Now()
	return nil
}

// watchProgress keeps the progress table up to date while the host is running.
func (h *Host) watchProgress() {
	ticker := time.NewTicker(h.cfg.scaled(time.Second))
	defer ticker.Stop()
	warned := false
	for {
		seen := map[string]progress{}
		for id, resp := range h.callAll(h.otherVoters(), rpcRequest{Kind: rpcStatus}) {
			if resp.Status != nil && !resp.Status.Passive { // a passive voter makes no progress that it could lose
				seen[id] = progress{Boot: resp.Status.Boot, Term: resp.Term, logEnd: resp.Status.logEnd}
			}
		}
		if !h.stream.Passive() {
			seen[h.id] = h.progress()
		}
		servers := []string{h.id}
		for _, s := range h.Servers() {
			servers = append(servers, s.ID)
		}
		h.seen.retain(servers)
		h.checkSuccessor()
		err := errors.Join(h.seen.record(seen, false), h.savePeers())
		if err != nil && !warned {
			h.cfg.Logger.Warn("failed to persist node progress and addresses; retrying", "error", err)
		}
		warned = err != nil
		select {
		case <-ticker.C:
		case <-h.ctx.Done():
			return
		}
	}
}

// savePeers persists the addresses of the other servers, for use if startup finds the log
// damaged. A server that gossip does not report keeps its previous address.
func (h *Host) savePeers() error {
	previous, current := h.cfg.Dir.current().Peers, map[string]string{}
	for _, s := range h.Servers() {
		addr, ok := h.cfg.Lookup(s.ID)
		if !ok || addr == "" {
			addr = previous[s.ID]
		}
		if s.ID != h.id && addr != "" {
			current[s.ID] = addr
		}
	}
	if maps.Equal(previous, current) {
		return nil
	}
	return h.cfg.Dir.update(func(l *lineage) { l.Peers = current })
}

// progress returns this node's progress while it participates in Raft.
func (h *Host) progress() progress {
	return progress{Boot: h.cfg.Dir.Identity().Boot, Term: h.raft.CurrentTerm(), logEnd: lastEntry(h.raft)}
}
