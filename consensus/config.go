package consensus

import (
	"errors"
	"math"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// MemberInfo is what gossip reports about a live node.
type MemberInfo struct {
	ID              string
	ClusterID       string // empty until the node belongs to a cluster
	HasState        bool   // the node has, or may have, held cluster state
	BootstrapExpect int
}

// Config configures a Host. Fields without a default are required.
type Config struct {
	Dir     *Dir
	Machine Machine
	Mux     *transport.Mux
	Network transport.Network
	Logger  hclog.Logger

	// Lookup returns the current address of a node's peer port. It is called on each dial and must
	// not block.
	Lookup func(id string) (addr string, ok bool)
	// Members returns the nodes that gossip reports as alive, including this one. It must not
	// block.
	Members func() []MemberInfo
	// Removed reports whether the cluster has permanently removed the ID. It reads this node's
	// replicated state.
	Removed func(id string) bool
	// Leaving reports whether an operator has requested the removal of the ID, in which case its
	// server is replaced immediately, healthy or not. It reads this node's replicated state.
	Leaving func(id string) bool
	// SameNode reports whether two IDs belong to nodes with the same name, so that one may replace
	// the other. It reads the replicated state.
	SameNode func(oldID, newID string) bool
	// ReplaceID is called on the leader after a damaged node has rejoined with a new ID, to request
	// the removal of its old ID. The call is repeated until Removed reports the removal. It must
	// not block.
	ReplaceID func(oldID, newID string)
	// Voters returns the desired number of voters. An even number is rounded down to an odd one.
	Voters func() int
	// BeforeSecondVoter is called before the only voter proposes a second one; see
	// Host.IsSoleVoter. May be nil.
	BeforeSecondVoter func()
	// Fatal is called once, on its own goroutine, when this node must not continue: with a
	// HaltError, a DamageError, or an error about membership. The process should Stop the host and
	// exit or, after a DamageError, try Quarantine.
	Fatal func(error)

	BootstrapExpect  int           // number of nodes without state that bootstrap a cluster together; disabled if less than 2
	Multiplier       float64       // scales all Raft timing, for slow disks and machines; default 1
	SnapshotBytes    int64         // minimum size of the entries between snapshots; default 2 MiB
	SnapshotInterval time.Duration // how often SnapshotBytes is checked; default 1 s
	TrailingLogs     uint64        // entries kept after taking a snapshot; default 10240
	StableFor        time.Duration // how long a replica must be healthy before it may vote; default 10 s
	ReplaceAfter     time.Duration // how long a voter may be unresponsive before it is replaced; default 60 s

	// VolatileLog keeps the log in memory, for a temporary node that is never restarted.
	VolatileLog bool

	Clock     func() time.Time   // the wall clock of this node; default time.Now
	Store     logstore.Backend   // overrides the on-disk log in Dir
	Snapshots raft.SnapshotStore // overrides the on-disk snapshots in Dir
}

// tick is the base unit of Raft's timing. The heartbeat, election and lease timeouts are all the
// same multiple of it, because a lease shorter than the heartbeat timeout flaps under pauses.
const tick = 300 * time.Millisecond

// leaderTick is Raft's heartbeat timeout on the leader. The leader sends a heartbeat after a tenth
// to a fifth of this timeout, that is after 45 to 90 ms, while followers still wait for one tick.
// The leader can therefore pause for 200 ms without losing leadership.
const leaderTick = tick * 3 / 2

func (c *Config) validateAndSetDefaults() error {
	switch {
	case c.Dir == nil, c.Machine == nil, c.Mux == nil, c.Network == nil, c.Logger == nil:
		return errors.New("the consensus host requires a directory, a machine, a mux, a network and a logger")
	case c.Lookup == nil, c.Members == nil, c.Removed == nil, c.Voters == nil, c.Fatal == nil, c.SameNode == nil, c.ReplaceID == nil, c.Leaving == nil:
		return errors.New("the consensus host requires Lookup, Members, Removed, Leaving, Voters, Fatal, SameNode and ReplaceID")
	}
	if c.Multiplier <= 0 {
		c.Multiplier = 1
	}
	if c.Clock == nil {
		c.Clock = time.Now
	}
	setDefault(&c.SnapshotBytes, 2<<20)
	setDefault(&c.SnapshotInterval, time.Second)
	setDefault(&c.TrailingLogs, 10240)
	setDefault(&c.StableFor, 10*time.Second)
	setDefault(&c.ReplaceAfter, time.Minute)
	return nil
}

func setDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

// heartbeatSlack is the amount by which the heartbeat timeout can be shortened while Raft is
// running: see Host.leadIfSoleVoter.
const heartbeatSlack = time.Millisecond

// scaled returns d multiplied by c.Multiplier.
func (c *Config) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * c.Multiplier)
}

func (c *Config) raft(notify chan<- bool) *raft.Config {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.Dir.Identity().NodeID)
	rc.HeartbeatTimeout = c.scaled(tick) + heartbeatSlack
	rc.ElectionTimeout = c.scaled(tick) + heartbeatSlack
	rc.LeaderLeaseTimeout = c.scaled(tick)
	rc.CommitTimeout = 250 * time.Millisecond // see commitNotifier
	rc.MaxAppendEntries = 512
	rc.BatchApplyCh = true
	rc.SnapshotThreshold = math.MaxUint64 // see snapshots.go
	rc.TrailingLogs = c.TrailingLogs
	rc.NotifyCh = notify // LeaderCh can drop rapid leadership changes
	rc.Logger = newRaftLogger(c.Logger.Named("raft"))
	return rc
}
