package gossip

import (
	"net"
	"sort"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"
)

// goneMemberTTL is how long a member that died or left stays in the list.
const goneMemberTTL = 24 * time.Hour

// suspicionTTL is how long a suspicion lasts without new evidence. The failure detector declares a
// dead node gone much sooner, so a remaining suspicion is due to a lost ack.
const suspicionTTL = 5 * time.Second

// missedProbeTTL is how long a missed probe counts. maxMissedProbes limits the memory that reports
// from other nodes can use on this node.
const (
	missedProbeTTL  = 2 * time.Second
	maxMissedProbes = 8
)

// State is a member's status according to gossip. It is only a hint, not a guarantee.
type State int

// A member that does not respond is Suspect until it responds or is Gone.
const (
	Alive State = iota
	Suspect
	Gone
)

// String returns the state's display name.
func (s State) String() string {
	switch s {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Gone:
		return "gone"
	}
	return "state " + strconv.Itoa(int(s))
}

// Member is this node's view of a node.
type Member struct {
	ID, Name, Boot, Version        string
	Addr                           string // advertised host, name or address, without a port
	GossipAddr, PeerAddr, HTTPAddr string // host:port; names must be resolved at each dial
	ClusterID                      string
	HasState                       bool
	BootstrapExpect                int
	ManifestHash                   string
	Schema                         int   // the highest schema number that its program supports
	MemoryLimit                    int64 // as in Config
	State                          State
	Since                          time.Time // when this node observed the change to State
	Self                           bool
	// IsRefused reports that it is running, but counts as Gone because it is below Config.MinSchema.
	IsRefused bool
}

// row is a member and the latest manifest that has been received from it.
type row struct {
	Member
	missedProbes map[string]time.Time // by probing node, since this node last received an ack from the member
	suspectedAt  time.Time
	contentHash  string
	content      []byte
}

func newMember(n *memberlist.Node, self string) (Member, error) {
	m, err := decodeMeta(n.Meta)
	ip := n.Addr.String()
	host := m.Host
	if host == "" {
		host = ip
	}
	member := Member{
		ID: n.Name, Name: m.Name, Boot: m.Boot, Version: m.Version,
		Addr:       host,
		GossipAddr: net.JoinHostPort(ip, strconv.Itoa(int(n.Port))),
		PeerAddr:   hostPort(host, m.PeerPort),
		HTTPAddr:   hostPort(host, m.HTTPPort),
		ClusterID:  m.ClusterID, HasState: m.HasState, BootstrapExpect: int(m.Expect),
		ManifestHash: m.Manifest, Schema: int(m.Schema), MemoryLimit: int64(m.MemoryMiB) << 20, Self: n.Name == self,
	}
	return member, err
}

func hostPort(host string, port uint16) string {
	if port == 0 {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// upsert records a live member with its latest metadata.
func (g *Gossip) upsert(n *memberlist.Node) {
	m, err := newMember(n, g.cfg.NodeID)
	if err != nil {
		g.log.Warn("cannot read a member's metadata; listing it by address only", "node", n.Name, "error", err)
	}
	if err == nil && m.Schema < g.cfg.MinSchema {
		m.State = Gone
		m.IsRefused = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	m.Since = time.Now()
	old := g.rows[m.ID]
	r := &row{Member: m}
	if old != nil {
		isSameProcess := old.Boot == m.Boot
		if m.ManifestHash != "" && (isSameProcess || old.contentHash == m.ManifestHash) {
			r.content, r.contentHash = old.content, old.contentHash
		}
		if old.State == Alive && isSameProcess {
			r.Since = old.Since
		}
	}
	g.rows[m.ID] = r
	for id, other := range g.rows { // a node that lost its identity comes back at the same address with a new ID
		if other.State == Gone && id != m.ID && other.GossipAddr == m.GossipAddr {
			delete(g.rows, id)
		}
	}
	g.notifyLocked()
	kick(g.fetchC)
}

func (g *Gossip) markGone(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if r := g.rows[id]; r != nil && !r.Self && (r.State != Gone || r.IsRefused) {
		r.IsRefused = false
		g.setStateLocked(r, Gone)
	}
}

// recordMissedProbe records that a node got no response from a member. A single lost packet does
// not make the member suspect: that takes reports from two nodes, or two reports from one node,
// within a short time.
func (g *Gossip) recordMissedProbe(id, reporter string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.rows[id]
	if r == nil || r.Self || r.State == Gone {
		return
	}
	now := time.Now()
	for node, at := range r.missedProbes {
		if now.Sub(at) > missedProbeTTL {
			delete(r.missedProbes, node)
		}
	}
	confirmed := len(r.missedProbes) > 0
	if r.missedProbes == nil {
		r.missedProbes = map[string]time.Time{}
	}
	if len(r.missedProbes) < maxMissedProbes {
		r.missedProbes[reporter] = now
	}
	if !confirmed {
		return
	}
	r.suspectedAt = now
	if r.State != Suspect {
		g.setStateLocked(r, Suspect)
	}
}

func (g *Gossip) onProbeAck(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := g.rows[id]
	if r == nil {
		return
	}
	clear(r.missedProbes)
	if r.State == Suspect {
		g.setStateLocked(r, Alive)
	}
}

// prune drops members that have been gone for a long time, and suspicions that were not renewed.
func (g *Gossip) prune() {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	for id, r := range g.rows {
		switch {
		case r.State == Gone && !r.IsRefused && now.Sub(r.Since) > goneMemberTTL:
			delete(g.rows, id)
			g.notifyLocked()
		case r.State == Suspect && now.Sub(r.suspectedAt) > suspicionTTL:
			g.setStateLocked(r, Alive)
		}
	}
}

func (g *Gossip) setStateLocked(r *row, s State) {
	r.State, r.Since = s, time.Now()
	g.notifyLocked()
}

func (g *Gossip) notifyLocked() {
	for _, c := range g.subs {
		kick(c)
	}
}

// kick sends a signal without blocking. Pending signals are coalesced.
func kick(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Members lists all known members, including this node, sorted by ID. Members that are gone stay
// for a day, or until another node takes their address.
func (g *Gossip) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := make([]Member, 0, len(g.rows))
	for _, r := range g.rows {
		out = append(out, r.Member)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].ID < out[j].ID })
	return out
}

// Lookup finds a member by its node ID.
func (g *Gossip) Lookup(id string) (Member, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r, ok := g.rows[id]
	if !ok {
		return Member{}, false
	}
	return r.Member, true
}

// Alive returns the sorted IDs of the members that are not gone, including this node. Suspects are
// included, because suspicion is only a hint, which a response may refute.
func (g *Gossip) Alive() []string {
	var out []string
	for _, m := range g.Members() {
		if m.State != Gone {
			out = append(out, m.ID)
		}
	}
	return out
}

// Subscribe returns a channel that signals when members or manifests have changed since the last
// receive, and a function that cancels the subscription.
func (g *Gossip) Subscribe() (<-chan struct{}, func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	id, c := g.nextSub, make(chan struct{}, 1)
	g.nextSub++
	g.subs[id] = c
	return c, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.subs, id)
	}
}
