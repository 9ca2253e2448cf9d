package leader

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/telemetry/trace"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/hashicorp/go-hclog"
)

// RaftHost is the part of consensus.Host that the coordinator uses.
type RaftHost interface {
	// Propose returns nil once the entry is committed and applied here; see consensus.Host.
	Propose(ctx context.Context, entry []byte) error
	Barrier(ctx context.Context) error
	ConfirmTerm(ctx context.Context) (consensus.Confirmation, error)
	VotersTime(ctx context.Context) (consensus.Clocks, error)
	Leader() (id string, term uint64, isSelf bool)
	// LeaderContext returns a context that is cancelled when a node other than id becomes the
	// leader.
	LeaderContext(id string) context.Context
	LeadershipEvents() <-chan bool
	IsSoleVoter() bool
	Servers() []consensus.Server
}

var (
	// ErrNotLeading means that this node is not the leader. The caller should look up the leader
	// again.
	ErrNotLeading = errors.New("this node is not the leader")
	// ErrOverloaded means that too many requests are waiting for a decision.
	ErrOverloaded error = &core.Error{Code: core.CodeOverloaded, Message: "too many requests are waiting to be decided", Hint: "try again in a second"}
)

// Config holds a leader's dependencies, which are the same in every term.
type Config struct {
	Host  RaftHost
	Store *state.Store
	Log   hclog.Logger
	// Clock returns the time since boot, including suspension. Leases are measured on it.
	Clock func() time.Duration
	// Uptime returns the time since boot, excluding suspension. Time during which the machine was
	// suspended does not count as time that the leader has waited.
	Uptime func() time.Duration
	// TestClock replaces log time in a test node, which does not archive runs. It is nil in all
	// other nodes.
	TestClock func() int64
	Trace     *trace.Tracer
	Self      string
	// Fence re-enables lease expiry for this node's own agent, measured from the given time
	// (agent.FenceFrom). It is nil if the node has no agent.
	Fence func(at time.Duration)
	// CheckOlderNodes returns an error while a node that is older than the previous release may be
	// running. It may be nil.
	CheckOlderNodes func(*state.View) error
	// InitialRequests returns the requests that every new leader submits first.
	InitialRequests func() []core.Request
	// Archive stores finished runs. If it is nil, they stay in the tables.
	Archive *archive.Reader
	// OpenFailures is as in archive.Config.
	OpenFailures func(ctx context.Context, v *state.View, workspace string) ([]archive.FinishedRun, []*state.Pack)
	// Disks queries the voters about their disks. If it is nil, disk space is assumed to be
	// available.
	Disks func(ctx context.Context) VoterDisks
	// Notify delivers an alert's notification. It is nil in tests without alerts.
	Notify func(ctx context.Context, n *state.Notification) error
	// AuditUndo writes to the audit log that a task has undone a key. May be nil.
	AuditUndo func(*once.UndoOnceInTask, once.ChangeResponse)
	// UnmarkedHandlers returns alerts.EvaluateAlerts.ToWorkflows. May be nil.
	UnmarkedHandlers func() [][]byte
	// TransferLeadership transfers leadership to another voter.
	TransferLeadership func(ctx context.Context, to string) error
	// Vault decrypts the secrets of executions.
	Vault *vault.Vault
	// ValuesKeys returns the keys that are sent in Welcome.
	ValuesKeys func() []byte
	// HashSeed returns Welcome.HashSeed. It may be nil.
	HashSeed func() uint32
	// Jobs returns the jobs of other packages that run while this node is the leader. Each gets a
	// context that is cancelled when the leadership ends. It may be nil.
	Jobs func() []func(context.Context)
}

// Coordinator is the part of a node that can act as leader: it runs one leader for each term that
// the node wins.
type Coordinator struct {
	Config
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex // guards current
	current *leader
}

func New(cfg Config) *Coordinator { return &Coordinator{Config: cfg} }

// Start starts watching for leadership changes.
func (c *Coordinator) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.stop = cancel
	c.wg.Add(1)
	go c.run(ctx)
}

// Stop ends any current leadership and waits for it to finish.
func (c *Coordinator) Stop() {
	if c.stop != nil {
		c.stop()
		c.wg.Wait()
	}
}

// run restarts the leader on every leadership event, because leadership may have been lost and
// regained between two events, which requires a new leader.
func (c *Coordinator) run(ctx context.Context) {
	defer c.wg.Done()
	stopLeader := func() {}
	defer func() { stopLeader() }()
	for {
		select {
		case isLeader := <-c.Host.LeadershipEvents():
			stopLeader()
			stopLeader = func() {}
			if isLeader {
				stopLeader = c.lead(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// lead starts a leader and returns the function that stops it.
func (c *Coordinator) lead(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l, err := newLeader(ctx, c.Config)
		for err != nil {
			// Either the leadership has ended or the failure is transient. Raft reports which.
			c.Log.Debug("not ready to act as leader yet", "error", err)
			if !clock.Sleep(ctx, retryDelay) {
				return
			}
			l, err = newLeader(ctx, c.Config)
		}
		var jobs sync.WaitGroup
		defer jobs.Wait()
		c.setLeader(l)
		defer c.setLeader(nil)
		if c.Jobs != nil {
			for _, job := range c.Jobs() {
				jobs.Go(func() { job(ctx) })
			}
		}
		c.Log.Info("this node is now the leader", "term", l.term, "index", c.Store.Index())
		l.run()
		c.Log.Info("this node is no longer the leader", "term", l.term)
	}()
	return func() { cancel(); <-done }
}

func (c *Coordinator) setLeader(l *leader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = l
}

// BeforeAddVoter is called while this node is the only voter, before it proposes adding another.
// From then on, other nodes may make decisions without it.
func (c *Coordinator) BeforeAddVoter() {
	if c.Fence == nil {
		return
	}
	at, uptime := c.Clock(), c.Uptime()
	if l := c.Leader(); l != nil {
		l.Agents.recordNodeRenewal(c.Self, uptime)
	}
	c.Fence(at)
}

// Leader returns the leader that runs on this node, or nil if this node is not the leader or is not
// ready yet.
func (c *Coordinator) Leader() *leader {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// Waiting returns the number of requests that are waiting for this node's decision.
func (c *Coordinator) Waiting() int {
	l := c.Leader()
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting)
}

// Decide submits a request to the leader on this node, and waits for the reply.
func (c *Coordinator) Decide(ctx context.Context, r core.Request) (core.Reply, error) {
	l := c.Leader()
	if l == nil {
		return core.Reply{}, ErrNotLeading
	}
	return l.decide(ctx, r)
}

// ReadIndex returns an index such that a read at or after it observes every request that was
// acknowledged before the call.
func (c *Coordinator) ReadIndex(ctx context.Context) (uint64, error) {
	l := c.Leader()
	if l == nil {
		return 0, ErrNotLeading
	}
	index := c.Store.Index()
	conf, err := c.Host.ConfirmTerm(ctx)
	if err != nil {
		return 0, err
	}
	if conf.Term != l.term {
		return 0, ErrNotLeading
	}
	return index, nil
}
