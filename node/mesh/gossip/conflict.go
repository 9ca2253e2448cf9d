package gossip

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"
)

// A node that restarts on another port conflicts with its previous incarnation until that is
// declared dead, so only a persistent conflict indicates two live nodes.
const (
	conflictThreshold = 6 * time.Second
	conflictTTL       = 30 * time.Second
	reclaimAfter      = 100 * time.Millisecond // with 0, memberlist would never let another address reclaim a dead node's ID
	reassertInterval  = 250 * time.Millisecond
	reassertDuration  = 4 * time.Second
	pruneInterval     = time.Second // the run loop's interval when it has nothing to reassert
)

// ConflictError reports that two live nodes use the same ID.
type ConflictError struct {
	ID              string
	Addr, OtherAddr string // gossip addresses: the one in the member list, and the refused one
	Boot, OtherBoot string
	Self            bool // this node is one of the two
}

// Error describes the conflict and how to resolve it.
func (e *ConflictError) Error() string {
	return fmt.Sprintf("two live nodes use the ID %s, one at %s and one at %s: stop one of them, and start a copied node with an empty data directory", e.ID, e.Addr, e.OtherAddr)
}

// IsNewerSelf reports whether this node is the newer of the two processes.
func (e *ConflictError) IsNewerSelf() bool {
	return e.Self && e.OtherBoot != "" && e.Boot > e.OtherBoot
}

func newConflictError(existing, other *memberlist.Node, self string) *ConflictError {
	e := &ConflictError{
		ID:   existing.Name,
		Addr: nodeAddr(existing), OtherAddr: nodeAddr(other),
		Self: existing.Name == self,
	}
	if m, err := decodeMeta(existing.Meta); err == nil {
		e.Boot = m.Boot
	}
	if m, err := decodeMeta(other.Meta); err == nil {
		e.OtherBoot = m.Boot
	}
	return e
}

func nodeAddr(n *memberlist.Node) string {
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// conflicts tracks node ID conflicts, and is owned by the run loop. Other nodes refuse a node at a
// new address until they have declared its previous incarnation dead, and do not query it again. A
// node therefore reasserts that it is alive for a while after it starts and after each refusal.
type conflicts struct {
	seen          map[string]*observation // by ID and both addresses
	reassertUntil time.Time               // reassert until this time
}

func (c *conflicts) due(now time.Time) bool { return now.Before(c.reassertUntil) }

type observation struct {
	first, last time.Time
	reported    bool
}

// record records a conflict, and returns it once it has lasted long enough to be reported.
func (c *conflicts) record(e *ConflictError, now time.Time) error {
	for k, s := range c.seen {
		if now.Sub(s.last) > conflictTTL {
			delete(c.seen, k)
		}
	}
	key := e.ID + " " + e.Addr + " " + e.OtherAddr
	s := c.seen[key]
	if s == nil {
		s = &observation{first: now}
		c.seen[key] = s
	}
	s.last = now
	if e.Self && !s.reported {
		c.reassertUntil = now.Add(reassertDuration)
	}
	if s.reported || now.Sub(s.first) < conflictThreshold {
		return nil
	}
	s.reported = true
	return e
}
