package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/dedupe"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/trace"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// Runner runs executions; pyexec.Pool is one.
type Runner interface {
	Run(job pyexec.Job, host pyexec.Caller) error
	Kill(executionID string)
	KillAll()
	// Lose ends executions whose leases have run out.
	Lose(executionIDs []string)
	// AliveUntil sets when executions are killed unless it is called again. Extend lets one live longer than that.
	AliveUntil(boottimeNanos int64)
	Extend(executionID string, by time.Duration)
	Revive(ctx context.Context) error
}

// sink takes the log entries of executions. It may block while its queue is full.
type sink interface{ Add(journal.Entry) }

// Config has the settings and the parts of an agent.
type Config struct {
	// Open describes the agent, which fills in Session and Targets itself.
	Open   scheduler.OpenSession
	Runner Runner
	Values Values
	// UseHashSeed receives Welcome.HashSeed before any execution is assigned. It may be nil.
	UseHashSeed func(uint32)
	// GPUs are the names of those that Open offers.
	GPUs []string
	// Lines takes lines, Points takes points and definitions.
	Lines, Points sink
	Log           hclog.Logger
	// Clock is CLOCK_BOOTTIME.
	Clock func() time.Duration
	Trace *trace.Tracer
	// Dial opens a connection to the leader.
	Dial func(ctx context.Context) (wire.Conn, error)
	// PauseSchedules makes new schedules of modules begin paused.
	PauseSchedules bool
	// Results stores undelivered results on disk. Before is called before the first session is opened. Both may be nil.
	Results *results
	Before  func(ctx context.Context)
	// Streams is where the agent reads the items of streams; nil = from the node to which this process is attached.
	Streams streamSource
	// Announce gives the supervisor the statements that it sends when this process has died. It is called before a new supervisor takes over. May be
	// nil.
	Announce func()
	// Deserted tells whether no other node is left that could lead. May be nil.
	Deserted func() bool
}

// Agent is the half of a node that runs executions. It has one connection to the leader at a time, and keeps its executions when the leader changes.
type Agent struct {
	Config

	Ctx        context.Context // from Start to Stop
	stop       context.CancelFunc
	wg         sync.WaitGroup
	vault      atomic.Pointer[vault.Vault] // of values that have a secret; set by the first welcome
	watched    watched
	mu         sync.Mutex // guards the rest
	session    string
	fresh      bool // the session was never welcomed
	workspace  string
	targets    []state.DeclaredTarget
	manifests  []scheduler.ModuleManifest // to be registered before the targets are declared; nil = none
	changed    bool                       // targets, since they were last sent
	draining   bool
	drained    time.Duration // when the leader knew that; 0 = it does not
	ending     bool          // the drain has killed what still ran, so nothing starts any more
	stopping   bool          // it never takes work again
	unwanted   string        // why the leader refused the session when it last asked; "" once it was welcomed
	term       uint64        // the highest seen: leaders of lower ones are refused (node/RULES.md 3)
	conn       wire.Conn     // nil while there is none
	asked      uint64
	asks       map[uint64]*ask
	window     askWindow // of asks, on the present connection
	executions map[string]*execution
	runs       map[string]*runCache
	waiting    map[string]map[*execution]bool // by awaited execution
	wants      wire.Wants[*execution]         // of streams
	told       map[string]int64               // the items of Wants that the leader knows, by stream
	attached   *workerStreams                 // nil for the agent of a node
	// known are the executions that ended here lately. An assignment that comes late or twice must not start them again. It may forget the oldest,
	// because an execution is added only once its result is committed. A leader of the same or a later term has applied that and does not assign it
	// again, and leaders of earlier terms are refused.
	known     *dedupe.IDs
	endedAway []string // ended while there was no connection
	idle      chan struct{}
	busy      chan struct{} // capacity 1; something was added to executions or asks
	gone      chan struct{} // closed when a session was lost while draining
	resumed   chan struct{} // closed when it takes work again after that
	offered   chan struct{} // closed when the leader first has the targets and manifests
	offer     sync.Once
	lease     lease
}

// runCache holds the outcomes of a run's executions while anything of the run executes here.
type runCache struct {
	live     int
	outcomes map[string]*wire.Outcome
	warnings []string // that the log of the run has from this node
}

func New(cfg Config) *Agent {
	a := &Agent{Config: cfg, known: dedupe.New(), busy: make(chan struct{}, 1), gone: make(chan struct{}), resumed: make(chan struct{}), offered: make(chan struct{})}
	if cfg.Streams == nil {
		a.attached = &workerStreams{a: a, asked: map[uint64]*streamQuestion{}}
		a.Streams = a.attached
	}
	a.reset()
	return a
}

// reset begins a new session: nothing of an earlier one is left.
func (a *Agent) reset() {
	a.session, a.fresh = "S"+rand.Text(), true
	a.asks, a.executions, a.runs = map[uint64]*ask{}, map[string]*execution{}, map[string]*runCache{}
	a.waiting = map[string]map[*execution]bool{}
	a.wants, a.told = wire.Wants[*execution]{}, map[string]int64{}
	a.endedAway, a.lease = nil, lease{}
}

// Session is the id of the present session.
func (a *Agent) Session() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.session
}

// Workspace is the id of the workspace that the agent serves, "" before the first Welcome.
func (a *Agent) Workspace() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.workspace
}

// Start connects and takes work until Stop.
func (a *Agent) Start() {
	a.Ctx, a.stop = context.WithCancel(context.Background())
	a.wg.Go(func() { a.run(a.Ctx) })
	a.wg.Go(func() { a.watchLeases(a.Ctx) })
}

// Stop ends the agent and waits. It does not drain.
func (a *Agent) Stop() {
	if a.stop != nil {
		a.stop()
		a.wg.Wait()
	}
}

// Declare sets the targets that the agent offers from now on. Their manifests, if there are any, are registered first, so that what is served can be
// submitted. The channel is closed when the leader knows them.
func (a *Agent) Declare(targets []state.DeclaredTarget, manifests []scheduler.ModuleManifest) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.manifests
	a.targets, a.manifests, a.changed = targets, manifests, true
	if a.fresh {
		return a.offered
	}
	known := make(chan struct{})
	// A workflow that was archived meanwhile comes back only if its code has changed.
	a.registerLocked(slices.DeleteFunc(slices.Clone(manifests), func(m scheduler.ModuleManifest) bool {
		return slices.ContainsFunc(before, func(old scheduler.ModuleManifest) bool { return reflect.DeepEqual(m, old) })
	}))
	a.askLocked(&scheduler.UpdateSession{Session: a.session, Targets: targets, Draining: a.draining}, func(scheduler.Reply) { close(known) })
	return known
}

// registerLocked registers manifests. Each module has its own request, so that a refused one does not hold up the others. mu is held.
func (a *Agent) registerLocked(manifests []scheduler.ModuleManifest) {
	for _, m := range manifests {
		a.askLocked(&scheduler.RegisterManifests{Session: a.session, Modules: []scheduler.ModuleManifest{m}, PauseSchedules: a.PauseSchedules}, func(r scheduler.Reply) {
			if r.Err != nil && r.Err.Code != scheduler.CodeFenced {
				a.Log.Error("the workflows of a module are not registered", "module", m.Module, "reason", r.Err.Message)
			}
		})
	}
}

// Used gives the number of executions that the agent holds and the slots it has.
func (a *Agent) Used() (used, slots int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range a.executions {
		if !e.ended && !e.blockedLocked() {
			used++
		}
	}
	return used, a.Open.Slots
}

// sendLocked sends a frame if there is a connection. welcome repeats what must not get lost. mu is held.
func (a *Agent) sendLocked(f *wire.Frame) {
	if a.conn != nil {
		a.conn.Send(f)
	}
}

func (a *Agent) send(f *wire.Frame) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sendLocked(f)
}

// run keeps a connection to the leader.
func (a *Agent) run(ctx context.Context) {
	if a.Before != nil {
		a.Before(ctx)
	}
	backoff := 10 * time.Millisecond
	for ctx.Err() == nil {
		began := a.Clock()
		err := a.converse(ctx)
		if err != nil && ctx.Err() == nil {
			a.Log.Debug("no stream to a leader", "error", err)
		}
		if a.Clock()-began > time.Second {
			backoff = 10 * time.Millisecond
		}
		if errors.Is(err, errSessionRefused) {
			backoff = refusedPause
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
		}
		backoff = min(2*backoff, 300*time.Millisecond)
	}
}

// converse opens one connection and handles its frames until it ends.
func (a *Agent) converse(ctx context.Context) error {
	s, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer s.Cut()
	sent := a.Clock()
	s.Send(&wire.Frame{Hello: a.hello()})
	short, cancel := context.WithTimeout(ctx, wire.Stalled)
	frames, err := s.Recv(short)
	cancel()
	if err != nil {
		return fmt.Errorf("wait for the leader's welcome: %w", err)
	}
	if f := frames[0].Fenced; f != nil {
		return a.fenced(ctx, f.Reason)
	}
	if f := frames[0].Refused; f != nil {
		a.refusedSession(f.Reason)
		return errSessionRefused
	}
	if frames[0].Welcome == nil {
		return fmt.Errorf("the leader did not answer hello")
	}
	if err := a.welcome(s, frames[0].Welcome, sent); err != nil {
		return err
	}
	defer a.parted(s)
	if a.UseHashSeed != nil {
		a.UseHashSeed(frames[0].Welcome.HashSeed)
	}
	renewing, stop := context.WithCancel(ctx)
	defer stop()
	go a.renew(renewing, s)
	for rest := frames[1:]; ; {
		for _, f := range rest {
			if f.Fenced != nil {
				a.parted(s)
				return a.fenced(ctx, f.Fenced.Reason)
			}
			if err := panics.Call(a.Log, "a frame of the leader", func() { a.frame(f) }); err != nil {
				return err // the next connection begins with what both sides hold
			}
		}
		if rest, err = s.Recv(ctx); err != nil {
			return err
		}
	}
}

// useKeys takes keys of values into use, if there are any.
func (a *Agent) useKeys(keys []byte) error {
	if len(keys) == 0 {
		return nil
	}
	v, err := vault.New(slices.Collect(slices.Chunk(keys, 32))...)
	if err == nil {
		a.vault.Store(v)
	}
	return err
}

// hello lists what the agent holds. There is no connection while it is composed.
func (a *Agent) hello() *wire.Hello {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := &wire.Hello{Open: a.Open, Fresh: a.fresh}
	h.Open.Session, h.Open.Targets, h.Open.WorkspaceID = a.session, a.targets, a.workspace
	if a.fresh && a.manifests != nil {
		h.Open.Targets = nil // declared once the manifests are registered
	}
	a.changed = false
	for _, id := range slices.Sorted(maps.Keys(a.executions)) {
		h.Held = append(h.Held, id)
		if a.executions[id].ended {
			h.Ended = append(h.Ended, id)
		}
	}
	a.endedAway = nil
	a.told, h.Wants = a.wants.All(), a.wants.All()
	return h
}

// welcome takes the connection into use, and sends again all requests and waits without an answer.
func (a *Agent) welcome(s wire.Conn, w *wire.Welcome, sent time.Duration) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w.Term < a.term {
		return fmt.Errorf("leader of term %d refused: term %d was seen", w.Term, a.term)
	}
	wasFresh := a.fresh
	a.term, a.workspace, a.fresh, a.conn, a.unwanted = w.Term, w.Workspace, false, s, ""
	a.lease.short = wire.Millis(w.LeaseMS)
	if err := a.useKeys(w.ValuesKeys); err != nil {
		return err
	}
	a.confirmLocked(sent)
	if len(a.endedAway) > 0 {
		s.Send(&wire.Frame{Terminated: &wire.Terminated{Executions: a.endedAway}})
		a.endedAway = nil
	}
	a.askAgainLocked()
	if wasFresh {
		a.registerLocked(a.manifests)
	}
	if !wasFresh || a.changed || a.manifests != nil {
		// The targets may have changed since hello, or while there was no connection. Declaring them again does no harm.
		a.askLocked(&scheduler.UpdateSession{Session: a.session, Targets: a.targets, Draining: a.draining}, func(scheduler.Reply) { a.hasOffered() })
	} else {
		a.hasOffered()
	}
	for _, e := range a.executions {
		e.selectAgainLocked()
	}
	a.wantAgainLocked()
	if a.attached != nil {
		a.attached.askAgainLocked()
	}
	a.Log.Debug("connected to the leader", "term", w.Term, "session", a.session)
	return nil
}

// Offered is closed when people can submit what the agent has declared, and see it run here.
func (a *Agent) Offered() <-chan struct{} { return a.offered }

func (a *Agent) hasOffered() { a.offer.Do(func() { close(a.offered) }) }

func (a *Agent) parted(s wire.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conn == s {
		a.conn = nil
	}
}

// frame handles one frame of the leader.
func (a *Agent) frame(f *wire.Frame) {
	switch {
	case f.Assign != nil:
		a.assigned(f.Assign)
	case f.Abort != nil:
		a.abort(f.Abort.Execution)
	case f.Look != nil:
		a.look(f.Look)
	case f.Probe != nil:
		a.probe(f.Probe)
	case f.Answer != nil:
		a.answered(f.Answer)
	case f.Outcome != nil:
		a.outcome(f.Outcome)
	case f.Wanted != nil:
		a.wanted(f.Wanted)
	case f.StreamPart != nil && a.attached != nil:
		a.attached.answered(f.StreamPart)
	case f.Nothing != nil:
		a.nothing(f.Nothing)
	case f.Renewed != nil:
		a.renewed(f.Renewed.Seq, f.Renewed.Free)
	case f.ValuesKeys != nil:
		if err := a.useKeys(f.ValuesKeys); err != nil {
			a.Log.Error("new keys of the mesh cannot be used", "error", err)
		}
	default:
		a.Log.Debug("frame of a newer version ignored")
	}
}
