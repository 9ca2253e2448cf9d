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
	"github.com/coflux-mesh/coflux/scheduler"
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
	// LedBy gives a context that ends when another node than id leads.
	LedBy(id string) context.Context
	LeadershipEvents() <-chan bool
	Alone() bool
}

var (
	// ErrNotLeading means that this node does not lead. The caller looks for the leader again.
	ErrNotLeading = errors.New("this node does not lead")
	// ErrOverloaded means that too many requests wait for a decision.
	ErrOverloaded error = &scheduler.Error{Code: scheduler.CodeOverloaded, Message: "too many requests wait to be decided", Hint: "try again in a second"}
)

// Config is what a leader works with, in every term.
type Config struct {
	Host  RaftHost
	Store *state.Store
	Log   hclog.Logger
	// Clock is time since boot, suspended time included, on which leases are counted.
	Clock func() time.Duration
	// Awake is the time for which the machine was awake. A leader that wakes up has not waited for anything while the machine slept.
	Awake func() time.Duration
	Trace *trace.Tracer
	Self  string
	// Fence makes the leases of this node's own agent end again, counted from the given time (agent.FenceFrom). nil = the node has no agent.
	Fence func(at time.Duration)
	// Settle are the requests that every new leader makes first.
	Settle func() []scheduler.Request
	// Archive is where finished runs go. If it is nil, they stay in the tables.
	Archive *archive.Reader
	// Disks asks the voters about their disks. nil means that there is always room.
	Disks func(ctx context.Context) VoterDisks
	// Tell delivers a notice of an alert; nil in tests that have none.
	Tell func(ctx context.Context, n *state.Notice) error
	// HandOver gives the lead to one other voter.
	HandOver func(ctx context.Context, to string) error
	// Vault opens the secrets of executions.
	Vault *vault.Vault
	// ValuesKeys gives the keys that Welcome has.
	ValuesKeys func() []byte
	// HashSeed returns Welcome.HashSeed. It may be nil.
	HashSeed func() uint32
	// Jobs are the jobs of other packages that this node has while it leads. Each one gets a context that ends with the lead. It may be nil.
	Jobs func() []func(context.Context)
}

// Coordinator is the half of a node that may lead: it runs one leader per term won.
type Coordinator struct {
	Config
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex // guards current
	current *leader
}

func New(cfg Config) *Coordinator { return &Coordinator{Config: cfg} }

// Start begins to follow the leadership.
func (c *Coordinator) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	c.stop = cancel
	c.wg.Add(1)
	go c.run(ctx)
}

// Stop ends a leadership and waits.
func (c *Coordinator) Stop() {
	if c.stop != nil {
		c.stop()
		c.wg.Wait()
	}
}

// run restarts the leader at every message: a leadership that was lost and regained in between is another one.
func (c *Coordinator) run(ctx context.Context) {
	defer c.wg.Done()
	end := func() {}
	defer func() { end() }()
	for {
		select {
		case leads := <-c.Host.LeadershipEvents():
			end()
			end = func() {}
			if leads {
				end = c.lead(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// lead starts a leader and gives the function that ends it.
func (c *Coordinator) lead(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		l, err := newLeader(ctx, c.Config)
		for err != nil {
			// The leadership is over, or there is a passing failure. Raft says which.
			c.Log.Debug("cannot lead yet", "error", err)
			if !clock.Pause(ctx, againAfter) {
				return
			}
			l, err = newLeader(ctx, c.Config)
		}
		var jobs sync.WaitGroup
		defer jobs.Wait()
		c.set(l)
		defer c.set(nil)
		if c.Jobs != nil {
			for _, job := range c.Jobs() {
				jobs.Go(func() { job(ctx) })
			}
		}
		c.Log.Info("this node leads", "term", l.term, "index", c.Store.Index())
		l.run()
		c.Log.Info("this node no longer leads", "term", l.term)
	}()
	return func() { cancel(); <-done }
}

func (c *Coordinator) set(l *leader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = l
}

// Joined is called while this node is the only voter, before it proposes another one. From then on, others may decide without it.
func (c *Coordinator) Joined() {
	if c.Fence == nil {
		return
	}
	at, awake := c.Clock(), c.Awake()
	if l := c.Leader(); l != nil {
		l.Agents.renewedNode(c.Self, awake)
	}
	c.Fence(at)
}

// Leader gives the leader that runs here, nil if this node does not lead or is not ready to.
func (c *Coordinator) Leader() *leader {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// Waiting is the number of requests that wait for a decision of this node.
func (c *Coordinator) Waiting() int {
	l := c.Leader()
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting)
}

// Decide submits a request to the leader on this node, and waits for the answer.
func (c *Coordinator) Decide(ctx context.Context, r scheduler.Request) (scheduler.Reply, error) {
	l := c.Leader()
	if l == nil {
		return scheduler.Reply{}, ErrNotLeading
	}
	return l.decide(ctx, r)
}

// ReadIndex gives an index. A read at that index or later sees everything that was answered before the call.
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
