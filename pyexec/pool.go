package pyexec

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// ErrStopped is returned by Run before Start and after Stop.
var ErrStopped = errors.New("the pool is not running")

// Pool keeps warm executors and runs jobs in them. Its own methods start, fence and stop it, and
// accept and end executions. The rest is done by its parts: see "Parts of a pool" in DESIGN.md.
type Pool struct {
	common

	// The parts. Each uses only those above it, and calls dispatcher through an interface.
	table       executionTable
	supervision supervision
	dirs        directories
	cgroups     cgroups
	codebases   codebases
	shared      sharedProcesses
	reuse       reusePool
	warm        warmGroups
	servers     forkServers
	renewal     serverRenewal
	services    services
	starter     starter
	dispatcher  dispatcher
	importer    importer
	Catalog     Catalog
	Watcher     Watcher

	gauges       confine.Gauges
	sigtermTimes atomic.Value // see SIGTERMTimes

	// Overridden in tests.
	openGroups func() confine.Groups // confine.OpenGroups
	pauseLimit time.Duration         // see PauseLimit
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
	own := &codebase{
		modules:      cfg.Modules,
		py:           pythons[0],
		environments: environments,
		code:         newCodeStore(filepath.Join(scratchArea.Dir, "code")),
		moduleStates: map[string]protocol.Module{},
	}
	p := newPool(cfg, scratchArea, own)
	for _, py := range pythons {
		p.servers.plainServers = append(p.servers.plainServers, newPlainServer(py))
	}
	return p, nil
}

// Start starts the supervisor and the warm executors. It does not wait for the executors.
func (p *Pool) Start(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervision.state != stateNew {
		return errors.New("the pool has already been started; create a new one")
	}
	if err := p.dirs.clean(); err != nil {
		return err
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		return fmt.Errorf("cannot open %s: %w", os.DevNull, err)
	}
	temp, err := workdir.NewTempDir("run")
	if err == nil {
		err = p.dirs.area.AllowCreate(temp.Path)
	}
	if err != nil {
		null.Close()
		return err
	}
	p.cgroups.groups = p.openGroups().WithReserves(p.cfg.Reserves)
	sup, err := p.startSupervisor()
	if err != nil {
		null.Close()
		temp.Remove()
		return err
	}
	if err := supervisor.CheckMarkSupport(); err != nil {
		p.log.Warn("subprocesses that leave their execution's process group may outlive it: cannot set the file lock limit that identifies them", "reason", err)
	}
	p.supervision.null, p.dirs.temp, p.dirs.temps.Root = null, temp, temp.Path
	if until := p.supervision.aliveUntil.Load(); until != 0 { // after Suspend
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
	p.starter.warmDeferred = true
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.starter.warmDeferred = false; p.supervision.state == stateRunning {
			p.starter.refill()
		}
	}
}

func (p *Pool) startSupervisor() (*supervisor.Client, error) {
	return supervisor.Start(supervisor.Settings{Boot: p.cfg.BootID, Scratch: p.cfg.Scratch, Limits: p.cfg.Limits, User: p.cfg.User, Groups: p.cgroups.groups, Grace: p.cfg.KillGrace, Reserves: p.cfg.Reserves,
		PauseLimit: p.pauseLimit, OnSIGTERM: p.noteSIGTERM, Secondary: p.cfg.Secondary})
}

// useSupervisor makes sup the pool's supervisor. p.mu must be held.
func (p *Pool) useSupervisor(sup *supervisor.Client) {
	p.supervision.supervisor = sup
	p.supervision.state = stateRunning
	if p.supervision.peers != nil {
		sup.SetPeers(p.supervision.peers)
	}
	p.servers.startServers()
	p.wg.Add(1)
	go func() {
		defer p.wg.Done()
		<-sup.Down()
		p.mu.Lock()
		lost := p.supervision.fenceLocked(sup)
		p.mu.Unlock()
		endLost(lost)
		<-sup.Exited()
	}()
	p.starter.refill()
}

// Stop kills all processes and waits for them. If ctx is done first, it kills the supervisor, and
// everything with it. The supervisor sends no death report, because the node is alive and can
// report its own state.
func (p *Pool) Stop(ctx context.Context) error {
	defer p.dirs.writes.Close()
	return p.stop(ctx)
}

// Suspend is like Stop, but Start can be called again. It must not run concurrently with either.
func (p *Pool) Suspend(ctx context.Context) error {
	err := p.stop(ctx)
	p.dirs.temps.Drop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.supervision.state = stateNew
	p.starter.paused = false
	return err
}

func (p *Pool) stop(ctx context.Context) error {
	p.mu.Lock()
	prevState, sup := p.supervision.state, p.supervision.supervisor
	p.supervision.state = stateStopped
	if p.starter.resume != nil {
		p.starter.resume.Stop()
	}
	p.servers.stopServers()
	p.mu.Unlock()
	if prevState == stateStopped || prevState == stateNew {
		return nil
	}
	p.table.markAllLost()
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
	p.supervision.null.Close()
	p.dirs.work.Drop()
	p.dirs.temp.Remove()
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
	p.supervision.peers = slices.Clone(peers)
	p.mu.Unlock()
	if s := p.supervision.activeSupervisor(); s != nil {
		s.SetPeers(peers)
	}
}

// User returns the user that runs the pool's processes, or nil for the user of this program.
func (p *Pool) User() *confine.User { return p.cfg.User }

// Interpreter returns the interpreter of modules without their own environment. It is empty for an
// adapter.
func (p *Pool) Interpreter() interpreter.Probe { return p.codebases.own.py.probe }

// Processes counts the pool's Python processes: busy executors, idle executors and fork servers.
func (p *Pool) Processes() (busy, idle, forkServers int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, fs := range slices.Concat(p.servers.plainServers, p.servers.recent) {
		idle += len(fs.idle)
		if fs.state >= serverStarting {
			forkServers++
		}
	}
	busy = len(p.table.running)
	for _, s := range p.shared.processes {
		busy -= len(s.calls) - 1
	}
	return busy, idle + len(p.reuse.reusable), forkServers
}
