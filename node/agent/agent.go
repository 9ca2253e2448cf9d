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
	"github.com/coflux-mesh/coflux/node/agent/polls"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/dedupe"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/trace"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/hashicorp/go-hclog"
)

// Runner runs executions. pyexec.Pool implements it.
type Runner interface {
	Run(job protocol.Job, host protocol.Caller) error
	Kill(executionID string)
	// Interrupt is like Kill, but lets the function clean up.
	Interrupt(executionID string)
	KillAll()
	// KillExpired kills executions whose leases have expired, and reports them as lost.
	KillExpired(executionIDs []string)
	// Expire is like KillExpired, but pauses the executions that it can. Paused lists those, and Resume
	// lets them continue, unless it is too late for that.
	Expire(executionIDs []string)
	Paused() []string
	Resume(executionIDs []string, untilBoottimeNanos int64)
	// AliveUntil sets the time at which leases expire unless it is called again. Extend
	// lets one execution outlive that deadline.
	AliveUntil(boottimeNanos int64)
	Extend(executionID string, extension time.Duration)
	// MayHoldLocks reports whether an execution has been seen with a lock that another attempt could meet.
	MayHoldLocks(executionID string) bool
	Revive(ctx context.Context) error
	// Memory returns an execution's memory usage in bytes, if known. refresh requests a new sample.
	Memory(executionID string, refresh bool) (int64, bool)
}

// sink receives the log entries of executions. It may block while its queue is full.
type sink interface{ Add(journal.Entry) }

// Timer has the methods of time.Timer.
type Timer interface {
	Stop() bool
	Reset(time.Duration) bool
}

// Config holds the settings and dependencies of an agent.
type Config struct {
	// Open describes the agent. The agent fills in Session and Targets itself.
	Open   sessions.OpenSession
	Runner Runner
	Values values.Store
	// UseHashSeed receives Welcome.HashSeed before any execution is assigned. It may be nil.
	UseHashSeed func(uint32)
	// OnDrained is called after a drain's last execution, before idle processes are killed. It may be nil.
	OnDrained func()
	// GPUs lists the names of the GPUs that Open offers.
	GPUs []string
	// Lines receives log lines. Points receives metric points and definitions.
	Lines, Points sink
	// AwaitLines waits until the lines added so far can be read. It is nil on a node, where they can at once.
	AwaitLines func(context.Context) bool
	Log        hclog.Logger
	// Clock is CLOCK_BOOTTIME.
	Clock func() time.Duration
	// AfterFunc starts the timers whose durations the user's code sets. Nil means time.AfterFunc.
	AfterFunc func(time.Duration, func()) Timer
	// Getenv looks up the secrets that the mesh does not have. Nil means os.Getenv.
	Getenv func(name string) string
	Trace  *trace.Tracer
	// Dial opens a connection to the leader.
	Dial func(ctx context.Context) (wire.Conn, error)
	// PauseSchedules makes new schedules of modules start paused.
	PauseSchedules bool
	// Results stores undelivered results on disk. BeforeFirstSession is called before the first
	// session is opened. Both may be nil.
	Results            *results
	BeforeFirstSession func(ctx context.Context)
	// ReceivedPath is the file in which the agent lists the executions that it has received, or "". It
	// must be in memory (tmpfs), because a disk can lose the latest writes and keep the earlier ones.
	ReceivedPath string
	// Streams is the source of stream items. If nil, they are read from the node to which this
	// process is attached.
	Streams streamSource
	// Announce passes the supervisor the notifications to send if this process dies. It is called
	// before a new supervisor takes over. May be nil.
	Announce func()
	// NoLeaderPossible reports whether no other node is left that could become the leader. May be
	// nil.
	NoLeaderPossible func() bool
	// RunURL returns the URL of a run in the web UI, given its workspace's name. May be nil.
	RunURL func(run, workspace string) string
	// OutdatedWarning returns a warning if the files of one of the agent's own modules are newer than
	// the code that it serves, or "". May be nil.
	OutdatedWarning func(module string) string
	// LoadCode imports deployed code that has been unloaded, and keeps it until release is called. May
	// be nil.
	LoadCode func(ctx context.Context, code string) (release func(), err error)
	// Saturated reports whether the machine has no CPU time to spare. May be nil.
	Saturated func() bool
	// LowMemory reports whether the machine is short of memory. May be nil.
	LowMemory func() bool
	// Pressure returns the resource of which the machine is short, or "". May be nil.
	Pressure func() confine.Resource
	// OnShortage is called when an execution has exhausted a resource. IsDiskFull reports whether the
	// node's disk is within its reserve. Both may be nil together.
	OnShortage func(resource confine.Resource, run string)
	IsDiskFull func() bool
	// RecentStall describes a stall of this machine that has ended within maxAge, or returns "". May be nil.
	RecentStall func(maxAge time.Duration) string
	// WorkerReport returns the report for the next lease renewal. It must not block. May be nil.
	WorkerReport func() *wire.WorkerReport
	// CheckDisk is called before a failure is reported, so that SetFullDisk precedes the retry. May
	// be nil.
	CheckDisk func()
	// Deadline is when a worker with a time limit interrupts its executions, by Clock, or 0.
	Deadline time.Duration
	// SignalsTasks reports whether it is time for a stopping agent to send its tasks SIGTERM. May be nil.
	SignalsTasks func() bool
	// MinLease is the lease that it requests for steps that have none of their own, or 0.
	MinLease time.Duration
	// OnRefused is called whenever the leader refuses the session. May be nil.
	OnRefused func(reason string)
	// OnCodeRefused is called when the result of RefusedCode has changed. May be nil.
	OnCodeRefused func()
}

// Agent is the part of a node that runs executions. It has one connection to the leader at a time,
// and keeps its executions across leader changes.
type Agent struct {
	Config

	Ctx            context.Context // from Start to Stop
	stop           context.CancelFunc
	wg             sync.WaitGroup
	vault          atomic.Pointer[vault.Vault] // encrypts values that contain a secret; set by the first welcome
	underPressure  atomic.Bool                 // see watchPressure
	poller         *polls.Poller
	mu             sync.Mutex // guards the fields below
	session        string
	fresh          bool // no Welcome has been received for the session yet
	workspace      string
	targets        []state.DeclaredTarget
	manifests      []core.ModuleManifest // to register before the targets are declared; may be nil
	report         *state.CodeReport     // nil except on a worker that runs deployed code
	declarations   int                   // counts the changes of targets
	acceptedCode   map[string]int        // the number of targets that the leader has, by code
	withdrawn      map[string]string     // why code was removed from targets
	refusedCode    map[string]string     // withdrawn, as of the last accepted declaration
	lastContact    time.Duration         // like lease.lastContact, but across sessions
	idleSince      time.Duration         // when the last execution was removed
	stopCause      string                // ends a sentence about the agent, such as "was stopped"
	stopped        chan struct{}         // closed when stopping is set
	targetsChanged bool                  // targets changed since they were last sent
	draining       bool
	drainAckedAt   time.Duration   // when the leader acknowledged the drain; 0 = not yet
	fullDisk       *state.FullDisk // see SetFullDisk
	drainKilled    bool            // the drain has killed the remaining executions; start no more
	stopping       bool            // the agent will never take work again
	refusalReason  string          // why the leader last refused the session; "" once welcomed
	term           uint64          // highest term seen; older leaders are refused (node/RULES.md 3)
	conn           wire.Conn       // nil while disconnected
	lastRequestID  uint64
	answered       uint64       // no request up to this ID is pending
	endedClaims    []endedClaim // in the order of their last requests
	requests       map[uint64]*pendingRequest
	window         requestWindow // requests sent on the current connection
	executions     map[string]*execution
	checks         map[string]*check
	runs           map[string]*runCache
	waiting        map[string]map[*waits]bool  // by awaited execution
	demand         wire.Demand[*streamReaders] // stream items that executions are waiting for
	sentDemand     map[string]int64            // the demand last sent to the leader, by stream
	attached       *workerStreams              // nil for the agent of a node
	// releaseCandidates is the number of live executions with releaser.mayRelease.
	releaseCandidates int
	// recentlyEnded holds the executions that ended here recently, so that a late or duplicate
	// assignment does not start them again. It may evict the oldest, because an execution is added
	// only once its result is committed: a leader of the same or a later term has applied that
	// result and does not assign the execution again, and leaders of earlier terms are refused.
	recentlyEnded *dedupe.IDs
	endedOffline  []string // executions that ended while disconnected
	idle          chan struct{}
	busy          chan struct{} // capacity 1; signals an addition to executions or requests
	sessionLost   chan struct{} // closed when a session was lost while draining
	resumed       chan struct{} // closed when the agent accepts work again after a drain
	offered       chan struct{} // closed when the leader first acknowledges the targets and manifests
	offerOnce     sync.Once
	lease         lease
	received      receivedFile
	previous      *sessions.PreviousSession // from before the restart, until a session is open
}

// runCache holds the outcomes of a run's executions while any execution of the run is on this
// agent.
type runCache struct {
	live     int
	outcomes map[string]*wire.Outcome
	warnings []string // already logged to the run by this node
}

func New(cfg Config) *Agent {
	a := &Agent{Config: cfg, checks: map[string]*check{}, recentlyEnded: dedupe.New(), busy: make(chan struct{}, 1), sessionLost: make(chan struct{}), resumed: make(chan struct{}), offered: make(chan struct{}),
		stopCause: "was stopped", stopped: make(chan struct{})}
	if cfg.AfterFunc == nil {
		a.AfterFunc = func(d time.Duration, f func()) Timer { return time.AfterFunc(d, f) }
	}
	if cfg.Streams == nil {
		a.attached = &workerStreams{a: a, pending: map[uint64]*pendingRead{}}
		a.Streams = a.attached
	}
	a.workspace = cfg.Open.WorkspaceID
	a.requests = map[uint64]*pendingRequest{}
	a.runs = map[string]*runCache{}
	a.waiting = map[string]map[*waits]bool{}
	a.poller = a.newPoller()
	a.reset()
	return a
}

// reset starts a new session and discards the state of the previous one.
func (a *Agent) reset() {
	a.session, a.fresh = "S"+rand.Text(), true
	a.dropRequestsLocked()
	a.adoptRequestsLocked()
	a.executions = map[string]*execution{}
	clear(a.runs) // the parts of executions hold these two maps
	clear(a.waiting)
	a.demand = wire.Demand[*streamReaders]{}
	a.sentDemand = map[string]int64{}
	a.endedOffline, a.lease = nil, lease{}
}

// Session returns the ID of the current session.
func (a *Agent) Session() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.session
}

// sessionLocked is Session for a caller that holds mu.
func (a *Agent) sessionLocked() string { return a.session }

// Workspace returns the ID of the workspace that the agent serves, or "" before the first Welcome.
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
	a.wg.Go(func() { a.watchPressure(a.Ctx) })
}

// Stop stops the agent and waits for it to exit. It does not drain.
func (a *Agent) Stop() {
	if a.stop != nil {
		a.stop()
		a.wg.Wait()
	}
}

// Declare sets the targets that the agent offers. Their manifests, if any, are registered first, so
// that every served target can be submitted. The returned channel is closed when the leader has
// acknowledged the targets.
func (a *Agent) Declare(targets []state.DeclaredTarget, manifests []core.ModuleManifest) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	previous := a.manifests
	a.targets, a.manifests, a.targetsChanged = targets, manifests, true
	a.declarations, a.withdrawn = a.declarations+1, map[string]string{}
	if a.fresh {
		return a.offered
	}
	acked := make(chan struct{})
	// A workflow that has since been archived is restored only if its code has changed.
	a.registerLocked(slices.DeleteFunc(slices.Clone(manifests), func(m core.ModuleManifest) bool {
		return containsManifest(previous, m)
	}))
	a.declareLocked(func(core.Reply) { close(acked) })
	return acked
}

// SetCodeReport sets the report that accompanies the next declaration.
func (a *Agent) SetCodeReport(r *state.CodeReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.report = r
}

// updateLocked returns the request that describes the session. The caller must hold mu.
func (a *Agent) updateLocked() *sessions.UpdateSession {
	r := &sessions.UpdateSession{Session: a.session, Targets: a.targets, Draining: a.draining, FullDisk: a.fullDisk, Report: a.reportLocked()}
	if a.Deadline != 0 {
		r.TimeLeft = max((a.Deadline - a.Clock()).Milliseconds(), 1)
	}
	return r
}

// SetFullDisk stops the assignment of work because the disk is full, or resumes it if disk is nil.
func (a *Agent) SetFullDisk(disk *state.FullDisk) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if reflect.DeepEqual(disk, a.fullDisk) {
		return
	}
	if a.fullDisk, a.targetsChanged = disk, true; !a.fresh {
		a.declareLocked(func(core.Reply) {})
	}
}

// LastContact returns when a leader last responded, by Clock, or 0 if none has.
func (a *Agent) LastContact() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lastContact
}

// IdleSince returns when the agent last held an execution, by Clock, or 0 if it never has. If
// ignoreMovable is set, those that are only waiting and can continue elsewhere do not count.
func (a *Agent) IdleSince(ignoreMovable bool) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range a.executions {
		if !ignoreMovable || !e.movableLocked() {
			a.idleSince = a.Clock()
			break
		}
	}
	return a.idleSince
}

// registerLocked registers manifests. Each module gets its own request, so that a refused one does
// not block the others. The caller must hold mu.
func (a *Agent) registerLocked(manifests []core.ModuleManifest) {
	for _, m := range manifests {
		a.registerModuleLocked(m, false)
	}
}

// registerRetryInterval is how often a module is registered again while it needs newer nodes.
const registerRetryInterval = 10 * time.Second

func (a *Agent) registerModuleLocked(m core.ModuleManifest, isRetry bool) {
	a.sendRequestLocked(&deployments.RegisterManifests{Session: a.session, Modules: []core.ModuleManifest{m}, PauseSchedules: a.PauseSchedules}, func(r core.Reply) {
		if r.Err == nil || r.Err.Code == core.CodeFenced {
			return
		}
		needsUpgrade := r.Err.Code == core.CodeUpgradeNeeded
		if !isRetry || !needsUpgrade {
			a.Log.Error("failed to register a module's workflows", "module", m.Module, "reason", r.Err.Message)
		}
		if needsUpgrade {
			a.AfterFunc(registerRetryInterval, func() {
				a.mu.Lock()
				defer a.mu.Unlock()
				if containsManifest(a.manifests, m) {
					a.registerModuleLocked(m, true)
				}
			})
		}
	})
}

func containsManifest(list []core.ModuleManifest, m core.ModuleManifest) bool {
	return slices.ContainsFunc(list, func(other core.ModuleManifest) bool { return reflect.DeepEqual(m, other) })
}

// SlotUsage returns the number of slots in use and the total number of slots.
func (a *Agent) SlotUsage() (used, slots int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var load query.SoftSession
	for _, e := range a.executions {
		if w := e.assign; !e.status.ended && !e.waits.blockedLocked() {
			load.Count(query.Sharing{Class: state.Class{Module: w.Module, Target: w.Target, Code: w.Code}, Calls: w.SharedCalls}, 1, 0)
		}
	}
	return load.Running, a.Open.Slots
}

// sendLocked sends a frame if there is a connection. handleWelcome resends anything that must not
// be lost. The caller must hold mu.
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

// run maintains a connection to the leader.
func (a *Agent) run(ctx context.Context) {
	if a.ReceivedPath != "" {
		a.openReceived()
		defer a.closeReceived()
	}
	if a.BeforeFirstSession != nil {
		a.BeforeFirstSession(ctx)
	}
	backoff := 10 * time.Millisecond
	for ctx.Err() == nil {
		start := a.Clock()
		err := a.serveConn(ctx)
		if err != nil && ctx.Err() == nil {
			a.Log.Debug("no connection to a leader", "error", err)
		}
		if a.Clock()-start > time.Second {
			backoff = 10 * time.Millisecond
		}
		if errors.Is(err, errSessionRefused) {
			backoff = refusedRetryDelay
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
		}
		backoff = min(2*backoff, 300*time.Millisecond)
	}
}

// serveConn opens one connection and handles its frames until it closes.
func (a *Agent) serveConn(ctx context.Context) error {
	conn, err := a.Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	sentAt := a.Clock()
	conn.Send(&wire.Frame{Hello: a.hello()})
	welcomeCtx, cancel := context.WithTimeout(ctx, wire.StallTimeout)
	frames, err := conn.Recv(welcomeCtx)
	cancel()
	if err != nil {
		return fmt.Errorf("wait for the leader's welcome: %w", err)
	}
	if f := frames[0].Fenced; f != nil {
		return a.handleFenced(ctx, f.Reason)
	}
	if f := frames[0].Refused; f != nil {
		if a.logRefusal(f.Reason); a.OnRefused != nil {
			a.OnRefused(f.Reason)
		}
		return errSessionRefused
	}
	if frames[0].Welcome == nil {
		return fmt.Errorf("the leader did not respond to hello")
	}
	if err := a.handleWelcome(conn, frames[0].Welcome, sentAt); err != nil {
		return err
	}
	defer a.markDisconnected(conn)
	if a.UseHashSeed != nil {
		a.UseHashSeed(frames[0].Welcome.HashSeed)
	}
	renewCtx, stop := context.WithCancel(ctx)
	defer stop()
	go a.renew(renewCtx, conn)
	for rest := frames[1:]; ; {
		for _, f := range rest {
			if f.Fenced != nil {
				a.markDisconnected(conn)
				return a.handleFenced(ctx, f.Fenced.Reason)
			}
			if err := panics.Call(a.Log, "a frame from the leader", func() { a.handleFrame(f) }); err != nil {
				return err // the next connection resynchronizes both sides
			}
		}
		if rest, err = conn.Recv(ctx); err != nil {
			return err
		}
	}
}

// useKeys installs the keys that encrypt values, if there are any.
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

// hello builds the Hello frame, which lists the agent's executions. The agent has no active
// connection while the frame is built.
func (a *Agent) hello() *wire.Hello {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := &wire.Hello{Open: a.Open, Fresh: a.fresh, UnderPressure: a.underPressure.Load(), AnswersPings: true}
	h.Open.Session, h.Open.Targets, h.Open.WorkspaceID = a.session, a.targets, a.workspace
	h.Open.Previous = a.previous
	if a.fresh && (a.manifests != nil || a.Deadline != 0 || a.fullDisk != nil) {
		h.Open.Targets = nil // declared once the manifests are registered, and together with the deadline
	}
	if a.targetsChanged = state.DeclaredBytes(h.Open.Targets) > state.MaxEntry/2; a.targetsChanged {
		h.Open.Targets = nil // if they are too many, the session must still open
	}
	for _, id := range slices.Sorted(maps.Keys(a.executions)) {
		h.Held = append(h.Held, id)
		if a.executions[id].status.ended {
			h.Ended = append(h.Ended, id)
		}
	}
	a.endedOffline = nil
	a.sentDemand, h.Demand = a.demand.All(), a.demand.All()
	return h
}

// handleWelcome adopts the connection and resends all pending requests and waits.
func (a *Agent) handleWelcome(conn wire.Conn, w *wire.Welcome, sentAt time.Duration) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w.Term < a.term {
		return fmt.Errorf("refused the leader of term %d: term %d has already been seen", w.Term, a.term)
	}
	wasFresh := a.fresh
	if wasFresh {
		a.previous = nil
		a.received.begin(a.session)
	}
	a.term, a.workspace, a.fresh, a.conn, a.refusalReason = w.Term, w.Workspace, false, conn, ""
	a.lease.short = wire.Millis(w.LeaseMS)
	if err := a.useKeys(w.ValuesKeys); err != nil {
		return err
	}
	a.confirmLocked(sentAt)
	if len(a.endedOffline) > 0 {
		conn.Send(&wire.Frame{Terminated: &wire.Terminated{Executions: a.endedOffline}})
		a.endedOffline = nil
	}
	a.resendRequestsLocked()
	if wasFresh {
		a.registerLocked(a.manifests)
	}
	if !wasFresh || a.targetsChanged || a.manifests != nil || a.Deadline != 0 || a.report != nil || a.fullDisk != nil {
		// The targets may have changed since hello or while disconnected. Declaring them again is
		// harmless.
		a.declareLocked(func(core.Reply) { a.markOffered() })
	} else {
		a.markOffered()
	}
	for _, e := range a.executions {
		e.waits.resendSelectsLocked()
	}
	a.resendDemandLocked()
	if a.attached != nil {
		a.attached.resendLocked()
	}
	a.Log.Debug("connected to the leader", "term", w.Term, "session", a.session)
	return nil
}

func (a *Agent) markOffered() { a.offerOnce.Do(func() { close(a.offered) }) }

func (a *Agent) markDisconnected(conn wire.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conn == conn {
		a.conn = nil
	}
}

// handleFrame handles one frame from the leader.
func (a *Agent) handleFrame(f *wire.Frame) {
	switch {
	case f.Assign != nil:
		a.handleAssign(f.Assign)
	case f.Ping:
		a.send(&wire.Frame{Pong: true})
	case f.Abort != nil:
		a.handleAbort(f.Abort.Execution, f.Abort.Unwind)
	case f.Interrupt != nil:
		a.handleInterrupt(f.Interrupt)
	case f.Check != nil:
		a.handleCheck(f)
	case f.Poll != nil:
		a.poll(f.Poll)
	case f.Probe != nil:
		a.probe(f.Probe)
	case f.Response != nil:
		a.handleResponse(f.Response)
	case f.Outcome != nil:
		a.handleOutcome(f.Outcome)
	case f.StreamDemand != nil:
		a.handleStreamDemand(f.StreamDemand)
	case f.StreamPart != nil && a.attached != nil:
		a.attached.handlePart(f.StreamPart)
	case f.SelectDone != nil:
		a.handleSelectDone(f.SelectDone)
	case f.Renewed != nil:
		a.handleRenewed(f.Renewed.Seq, f.Renewed.SoleVoter)
	case f.ValuesKeys != nil:
		if err := a.useKeys(f.ValuesKeys); err != nil {
			a.Log.Error("cannot use the mesh's new keys", "error", err)
		}
	default:
		a.Log.Debug("ignoring a frame from a newer version")
	}
}
