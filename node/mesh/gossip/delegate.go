package gossip

import (
	"bytes"
	"encoding/json"
	"runtime/debug"
	"time"

	"github.com/hashicorp/memberlist"
)

// delegate receives memberlist's callbacks. Membership events and conflicts arrive under
// memberlist's node lock, so nothing here may call back into memberlist or block.
type delegate struct{ g *Gossip }

var (
	_ memberlist.Delegate         = delegate{}
	_ memberlist.EventDelegate    = delegate{}
	_ memberlist.ConflictDelegate = delegate{}
	_ memberlist.PingDelegate     = delegate{}
)

// NodeMeta must not exceed the limit, or memberlist panics. New and SetMeta have validated every
// field, so in practice it never returns nil.
func (d delegate) NodeMeta(limit int) []byte {
	b, err := d.g.currentMeta().encode()
	if err != nil || len(b) > limit {
		return nil
	}
	return b
}

// NotifyMsg runs in the packet loop, so it drops messages when the queue is full.
func (d delegate) NotifyMsg(b []byte) {
	if len(b) > maxHint {
		return
	}
	select {
	case d.g.hintC <- bytes.Clone(b):
	default:
	}
}

func (d delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.g.queue.GetBroadcasts(overhead, limit)
}

func (d delegate) LocalState(bool) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	own := d.g.own
	if own.Hash == "" || (len(own.Gzip) > maxInlineManifest && d.g.cfg.Fetch != nil) {
		return nil
	}
	return encodeState(own)
}

func (d delegate) MergeRemoteState(b []byte, _ bool) {
	d.g.recoverCall("a member's state", func() { d.merge(b) })
}

func (d delegate) merge(b []byte) {
	m, err := decodeState(b)
	if err != nil || !d.g.needsContent(m.ID, m.Hash) {
		return
	}
	if content, err := uncompress(m.Gzip, m.Hash); err == nil {
		d.g.store(m.ID, m.Hash, content)
	}
}

func (d delegate) NotifyJoin(n *memberlist.Node) { d.NotifyUpdate(n) }
func (d delegate) NotifyUpdate(n *memberlist.Node) {
	d.g.recoverCall("a member update", func() { d.g.upsert(n) })
}
func (d delegate) NotifyLeave(n *memberlist.Node) { d.g.markGone(n.Name) }

func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	d.g.recoverCall("a member conflict", func() {
		select {
		case d.g.conflictC <- newConflictError(existing, other, d.g.cfg.NodeID):
		default:
		}
	})
}

func (d delegate) AckPayload() []byte { return nil }

func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.g.onProbeAck(n.Name)
}

// recoverCall calls f, which handles a message from another node. If f panics, the stack is logged
// and the node keeps running.
func (g *Gossip) recoverCall(subject string, f func()) {
	defer func() {
		if p := recover(); p != nil {
			g.log.Error("recovered from a panic (this is a bug); the node keeps running", "while_handling", subject, "panic", p, "stack", string(debug.Stack()))
		}
	}()
	f()
}

// maxHint is the maximum size of a user message. Hints are the only user messages.
const maxHint = 512

// hint notifies other nodes that a member did not respond to this node's probe.
type hint struct {
	Suspect string `json:"suspect"`
	Boot    string `json:"boot"`
	By      string `json:"by"`
	Seq     uint64 `json:"seq"` // sequence number of By's hints, increasing even across restarts, to detect duplicates
}

func decodeHint(b []byte) (hint, bool) {
	var h hint
	if err := json.Unmarshal(b, &h); err != nil || h.Suspect == "" || h.By == "" {
		return hint{}, false
	}
	return h, true
}

// onProbeTimeout is called by memberlist each time a direct probe of a member times out, before it
// probes through other nodes. memberlist does not expose its suspect state, so this callback is
// where suspicion can be observed.
func (g *Gossip) onProbeTimeout(id string) bool {
	m, _ := g.Lookup(id)
	h := hint{Suspect: id, Boot: m.Boot, By: g.cfg.NodeID, Seq: g.hintSeq.Add(1)}
	if b, err := json.Marshal(h); err == nil && len(b) <= maxHint {
		g.queue.QueueBroadcast(&broadcast{key: id, msg: b})
	}
	g.recordMissedProbe(id, g.cfg.NodeID)
	return false // do not disable the fallback ping over TCP
}

// handleHint counts each hint from another member once. It is called only from the run loop.
func (g *Gossip) handleHint(b []byte, seen map[string]uint64) {
	h, ok := decodeHint(b)
	if !ok || h.By == g.cfg.NodeID {
		return
	}
	if _, known := g.Lookup(h.By); !known || h.Seq <= seen[h.By] {
		return
	}
	seen[h.By] = h.Seq
	if m, known := g.Lookup(h.Suspect); known && m.Boot == h.Boot {
		g.recordMissedProbe(h.Suspect, h.By)
	}
}

// broadcast is a message that replaces an older one about the same member.
type broadcast struct {
	key string
	msg []byte
}

var _ memberlist.NamedBroadcast = (*broadcast)(nil)

func (b *broadcast) Name() string { return b.key }
func (b *broadcast) Invalidates(o memberlist.Broadcast) bool {
	other, ok := o.(*broadcast)
	return ok && other.key == b.key
}
func (b *broadcast) Message() []byte { return b.msg }
func (b *broadcast) Finished()       {}
