package pyexec

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// ErrStopped is returned by Run before Start and after Stop.
var ErrStopped = errors.New("the pool is not running")

// The states of a pool.
const (
	stateNew = iota
	stateRunning
	stateFenced
	stateStopped
)

// spawnBackoff is the delay after a warm process fails to start.
const spawnBackoff = time.Second

// Pool keeps warm executors and runs jobs in them. mu guards the fields below it.
type Pool struct {
	codebase // the pool's own code
	cfg      Config
	log      hclog.Logger
	null     *os.File

	groups       confine.Groups // cgroups of executors; set by Start
	gauges       confine.Gauges
	quickTargets sync.Map      // see isQuick
	aliveUntil   atomic.Int64  // see AliveUntil
	sigtermTimes atomic.Value  // see SIGTERMTimes
	buffering    sync.Map      // its keys are the live executors that have had spans, or belong to a process group
	hashSeed     atomic.Uint32 // see SetHashSeed; written with mu held

	wg    sync.WaitGroup // tracks executors, including those that are starting
	area  workdir.Area
	dirs  workdir.Pool
	temp  *workdir.TempDir // set by Start; temps creates directories in it
	temps workdir.Pool

	writes workdir.WriteWatcher // for the directories of deployed code

	mu                 sync.Mutex
	state              int
	supervisor         *supervisor.Client
	seq                uint64
	starting           int
	plainServers       []*forkServer // one for each interpreter
	forkServers        map[serverKey]*forkServer
	envSource          EnvSource        // immutable after Start; may be nil
	recent             []*forkServer    // forkServers, or their parts, most recently used first
	reusable           []*executor      // idle after a call, most recently used last
	shared             []*sharedProcess // those that have calls
	trimScheduled      bool             // see trimReusable
	warmGroups         map[reuseKey]*warmGroup
	waiting            []*execution          // waiting for an executor, oldest first
	executions         map[string]*execution // by execution ID
	running            map[*execution]*executor
	pausedExecutors    map[*executor]bool   // see pause.go
	deployed           map[string]*codebase // by name
	warned             map[string]bool
	paused             bool // after a failed warm start, until resume fires
	resume             *time.Timer
	startsFailingSince time.Time // see waitsForProcesses
	warmDeferred       bool      // see DeferWarm
	plainDeferred      bool      // see DeferPlainServers
	peers              []supervisor.DeathReport

	refreshPending atomic.Bool        // Refresh is waiting, so serve modules as soon as they are imported
	refreshes      chan chan struct{} // refresh requests for Watch; each is closed when a later discovery has ended

	serverChange *sync.Cond // on mu; a fork server changed state, or the pool stopped

	// Overridden in tests.
	newWatcher        func() (*fsnotify.Watcher, error) // fsnotify.NewWatcher
	scanInterval      time.Duration                     // see scanInterval
	slowImport        time.Duration                     // see slowImportThreshold
	preloadTimeout    time.Duration                     // how long a fork server may take to import a module
	openGroups        func() confine.Groups             // confine.OpenGroups
	idleTimeout       time.Duration                     // see idleTimeout
	excessIdleTimeout time.Duration                     // see excessIdleTimeout
	stuckTimeout      time.Duration                     // see stuckTimeout
	pauseLimit        time.Duration                     // see PauseLimit
	// afterFunc starts the timer of a job's timeout.
	afterFunc func(time.Duration, func()) (stop func() bool)
}

// New finds the interpreter and unpacks the SDK. Nothing runs until Start is called.
func New(cfg Config) (*Pool, error) {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	if cfg.Scratch == "" {
		return nil, errors.New("pyexec needs a scratch directory; set Config.Scratch")
	}
	scratch, err := filepath.Abs(cfg.Scratch)
	if err != nil {
		return nil, fmt.Errorf("cannot use scratch directory %s: %w", cfg.Scratch, err)
	}
	cfg.Scratch = scratch
	if cfg.DiscoverTimeout == 0 {
		cfg.DiscoverTimeout = 10 * time.Minute
	}
	if enforced := cfg.Limits.Enforced(); enforced != cfg.Limits {
		cfg.Logger.Warn("--limit memory does not apply: only a node on Linux limits memory")
		cfg.Limits = enforced
	}
	scratchArea, err := workdir.OpenArea(cfg.User, scratch)
	if err != nil {
		return nil, err
	}
	pythons, environments, err := findPythons(cfg, scratchArea)
	if err != nil {
		return nil, err
	}
	p := &Pool{
		codebase: codebase{
			modules:      cfg.Modules,
			py:           pythons[0],
			environments: environments,
			code:         newCodeStore(filepath.Join(scratchArea.Dir, "code")),
			moduleStates: map[string]protocol.Module{},
		},
		cfg:               cfg,
		log:               cfg.Logger,
		area:              scratchArea,
		dirs:              workdir.Pool{Root: scratchArea.Dir, Area: scratchArea},
		temps:             workdir.Pool{Area: scratchArea},
		forkServers:       map[serverKey]*forkServer{},
		warmGroups:        map[reuseKey]*warmGroup{},
		executions:        map[string]*execution{},
		running:           map[*execution]*executor{},
		pausedExecutors:   map[*executor]bool{},
		pauseLimit:        PauseLimit,
		deployed:          map[string]*codebase{},
		warned:            map[string]bool{},
		refreshes:         make(chan chan struct{}),
		newWatcher:        fsnotify.NewWatcher,
		scanInterval:      scanInterval,
		slowImport:        slowImportThreshold,
		preloadTimeout:    cfg.DiscoverTimeout,
		openGroups:        confine.OpenGroups,
		idleTimeout:       idleTimeout,
		excessIdleTimeout: excessIdleTimeout,
		stuckTimeout:      stuckTimeout,
		afterFunc:         func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
	}
	for _, py := range pythons {
		p.plainServers = append(p.plainServers, newPlainServer(py))
	}
	p.serverChange = sync.NewCond(&p.mu)
	return p, nil
}

// Start starts the supervisor and the warm executors. It does not wait for the executors.
func (p *Pool) Start(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != stateNew {
		return errors.New("the pool has already been started; create a new one")
	}
	if err := p.clean(); err != nil {
		return err
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		return fmt.Errorf("cannot open %s: %w", os.DevNull, err)
	}
	temp, err := workdir.NewTempDir("run")
	if err == nil {
		err = p.area.AllowCreate(temp.Path)
	}
	if err != nil {
		null.Close()
		return err
	}
	p.groups = p.openGroups().WithReserves(p.cfg.Reserves)
	sup, err := p.startSupervisor()
	if err != nil {
		null.Close()
		temp.Remove()
		return err
	}
	if err := supervisor.CheckMarkSupport(); err != nil {
		p.log.Warn("subprocesses that leave their execution's process group may outlive it: cannot set the file lock limit that identifies them", "reason", err)
	}
	p.null, p.temp, p.temps.Root = null, temp, temp.Path
	if until := p.aliveUntil.Load(); until != 0 { // after Suspend
		sup.AliveUntil(until)
	}
	p.useSupervisor(sup)
	return nil
}

// DeferWarm keeps the pool from starting executors ahead of demand until release is called. It must
// be called before Start.
func (p *Pool) DeferWarm() (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.warmDeferred = true
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.warmDeferred = false; p.state == stateRunning {
			p.refill()
		}
	}
}

func (p *Pool) startSupervisor() (*supervisor.Client, error) {
	return supervisor.Start(supervisor.Settings{Boot: p.cfg.BootID, Scratch: p.cfg.Scratch, Limits: p.cfg.Limits, User: p.cfg.User, Groups: p.groups, Grace: p.cfg.KillGrace, Reserves: p.cfg.Reserves,
		PauseLimit: p.pauseLimit, OnSIGTERM: p.noteSIGTERM, Secondary: p.cfg.Secondary})
}

// clean removes the files that executors from an earlier boot left in the scratch directory.
func (p *Pool) clean() error {
	var stale []string
	for _, pattern := range []string{"x[0-9]*", "code", workdir.AreaName + "/*"} {
		found, _ := filepath.Glob(filepath.Join(p.cfg.Scratch, pattern)) // the patterns are valid
		stale = append(stale, found...)
	}
	for _, dir := range stale {
		if err := confine.RemoveTree(dir); err != nil {
			return fmt.Errorf("cannot clean the scratch directory: %w", err)
		}
	}
	return nil
}

// useSupervisor makes sup the pool's supervisor. p.mu must be held.
func (p *Pool) useSupervisor(sup *supervisor.Client) {
	p.supervisor = sup
	p.state = stateRunning
	if p.peers != nil {
		sup.SetPeers(p.peers)
	}
	p.startServers()
	p.wg.Add(1)
	go func() {
		defer p.wg.Done()
		<-sup.Down()
		p.mu.Lock()
		lost := p.fenceLocked(sup)
		p.mu.Unlock()
		endLost(lost)
		<-sup.Exited()
	}()
	p.refill()
}

// Stop kills all processes and waits for them. If ctx is done first, it kills the supervisor, and
// everything with it. The supervisor sends no death report, because the node is alive and can
// report its own state.
func (p *Pool) Stop(ctx context.Context) error {
	defer p.writes.Close()
	return p.stop(ctx)
}

// Suspend is like Stop, but Start can be called again. It must not run concurrently with either.
func (p *Pool) Suspend(ctx context.Context) error {
	err := p.stop(ctx)
	p.temps.Drop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state = stateNew
	p.paused = false
	return err
}

func (p *Pool) stop(ctx context.Context) error {
	p.mu.Lock()
	prevState, sup := p.state, p.supervisor
	p.state = stateStopped
	if p.resume != nil {
		p.resume.Stop()
	}
	p.stopServers()
	p.mu.Unlock()
	if prevState == stateStopped || prevState == stateNew {
		return nil
	}
	p.markAllLost()
	sup.Quit()
	p.killSupervisorWhenDown(sup)
	done := make(chan struct{})
	go func() { p.wg.Wait(); close(done) }()
	var err error
	select {
	case <-done:
	case <-ctx.Done():
		sup.Kill()
		<-done
		err = fmt.Errorf("the executors did not exit in time and were killed along with their supervisor: %w", ctx.Err())
	}
	p.null.Close()
	p.dirs.Drop()
	p.temp.Remove()
	return err
}

// killSupervisorWhenDown kills a supervisor that may still try to send its death report, once none
// of its processes is alive. The node can report its own state.
func (p *Pool) killSupervisorWhenDown(sup *supervisor.Client) {
	p.wg.Go(func() {
		<-sup.Down()
		sup.Kill()
	})
}

// SetPeers replaces the ordered list of peers to which the supervisor may report that a dead node's
// executions have ended.
func (p *Pool) SetPeers(peers []supervisor.DeathReport) {
	p.mu.Lock()
	p.peers = slices.Clone(peers)
	p.mu.Unlock()
	if s := p.activeSupervisor(); s != nil {
		s.SetPeers(peers)
	}
}

// activeSupervisor returns the supervisor, or nil if the pool is not running.
func (p *Pool) activeSupervisor() *supervisor.Client {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != stateRunning {
		return nil
	}
	return p.supervisor
}

// User returns the user that runs the pool's processes, or nil for the user of this program.
func (p *Pool) User() *confine.User { return p.cfg.User }

// Interpreter returns the interpreter of modules without their own environment. It is empty for an
// adapter.
func (p *Pool) Interpreter() interpreter.Probe { return p.py.probe }

func (p *Pool) warnOnce(method string, err error) {
	if p.firstTime(method) {
		p.log.Warn("ignored a message from an executor", "method", method, "error", err)
	}
}

// firstTime reports whether this is the first call with name.
func (p *Pool) firstTime(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	seen := p.warned[name]
	p.warned[name] = true
	return !seen
}

func (p *Pool) generation() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.code.generation
}

// Processes counts the pool's Python processes: busy executors, idle executors and fork servers.
func (p *Pool) Processes() (busy, idle, forkServers int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, fs := range slices.Concat(p.plainServers, p.recent) {
		idle += len(fs.idle)
		if fs.state >= serverStarting {
			forkServers++
		}
	}
	busy = len(p.running)
	for _, s := range p.shared {
		busy -= len(s.calls) - 1
	}
	return busy, idle + len(p.reusable), forkServers
}
