package pyexec

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// maxForkServers is the maximum number of modules that stay imported. The most recently used ones
// are kept.
const maxForkServers = 8

// hotModules is the number of modules that get Config.Warm warm executors. The others get one.
const hotModules = 2

// Backoff before a fork server is restarted.
const (
	serverBackoff    = time.Second
	serverBackoffMax = time.Minute
)

// forkServerState indicates whether and when executors can be forked.
type forkServerState int

const (
	serverOff      forkServerState = iota // never: the module must not be forked, or forking is disabled
	serverCold                            // not until the module is used
	serverDown                            // not until the timer restarts the process
	serverStarting                        // as soon as the process has imported everything
	serverUp
)

// forkServer is a process that has preloaded code and is forked to create executors, together with
// its warm executors. It is guarded by the pool's mu.
//
// Starting Python and importing modules takes many times longer than a fork, so each served module
// has a fork server that has imported the module as discovered. Each interpreter also has a plain
// fork server, which has imported only the SDK. It serves executions of modules whose fork server
// has failed, or that cannot have one; their executors import the module themselves. While there is no
// plain fork server either, executors are started directly. A fork server therefore affects only
// how fast an execution starts, never which code it runs.
//
// Each module has its own process because two modules may need a shared helper in different states,
// and so that a slow or broken module affects only itself.
type forkServer struct {
	py               *python   // the executors' interpreter
	snapshot         string    // the imported code; "" for a plain server (SDK only)
	env              ImportEnv // empty for a plain server
	name             string    // the configured module
	modules          []string
	state            forkServerState
	closed           bool   // the code was replaced
	deployed         bool   // a plain server for deployed code
	id               uint64 // the supervisor's ID for the process; 0 if there is none
	hung             bool   // it was killed because it took too long to import
	warned           bool   // the failure to fork has been logged
	unforkableReason string // why the module must not be forked
	importError      string // why the last process ended during the import
	backoff          time.Duration
	timer            *time.Timer // restart timer in serverDown, timeout in serverStarting
	idle             []*executor // ready, oldest first
	starting         int         // number of executors starting
	failures         int         // processes that have ended since the last successful fork
	files            importFiles

	packages      *packages              // the interpreter's installed packages; only in a plain server
	targetModules []string               // the subset of modules that have targets
	groupModules  []string               // the subset of those that have targets of a process group
	parts         map[string]*forkServer // by module; they replace a server that cannot be forked
}

// serverKey identifies the fork server of a module. Runs keep their variables, so one snapshot may be
// imported with several environments.
type serverKey struct{ snapshot, env string }

// newPlainServer returns the plain fork server for an interpreter.
func newPlainServer(py *python) *forkServer {
	fs := &forkServer{py: py, packages: newPackages(py)}
	if py.fork {
		fs.state = serverDown
	}
	return fs
}

// moduleServer returns the fork server for an execution's module, in any state, or nil. It adds
// one if the execution is the first with its environment. p.mu must be held.
func (p *Pool) moduleServer(x *execution) *forkServer {
	fs := p.forkServers[serverKey{x.snapshot, x.envKey}]
	if code := &x.codebase.code; fs == nil && x.snapshot != "" && code.serves(x.job.Module, x.snapshot) {
		fs = p.addServer(x.codebase, code.byModule[x.job.Module], x.env)
	}
	if fs != nil && fs.parts != nil {
		return fs.parts[x.job.Module]
	}
	return fs
}

// selectServer selects the fork server that provides an execution's executor. p.mu must be held.
func (p *Pool) selectServer(x *execution) *forkServer {
	if x.job.Sent != nil {
		return p.plainServerOf(x.codebase.py)
	}
	fs := p.moduleServer(x)
	if fs == nil {
		return p.plainServerOf(x.codebase.pythonOf(cmp.Or(x.codebase.code.byModule[x.job.Module], x.job.Module)))
	}
	if len(x.job.Environment) > 0 { // these variables must be set before the import
		return p.plainServerOf(fs.py)
	}
	p.markUsed(fs)
	if fs.state == serverUp || len(fs.idle) > 0 || fs.isComingUp() {
		return fs
	}
	return p.plainServerOf(fs.py)
}

// isComingUp reports whether executions should wait for the fork server, instead of each importing
// the module. They do not wait for one that keeps failing.
func (fs *forkServer) isComingUp() bool {
	return fs.state == serverStarting && fs.failures <= 1 || fs.state == serverDown && fs.failures <= 1 && fs.importError == ""
}

// markUsed marks a module as most recently used, and starts its fork server if it is cold. p.mu
// must be held.
func (p *Pool) markUsed(fs *forkServer) {
	if p.recent[0] != fs {
		p.recent = slices.DeleteFunc(p.recent, func(o *forkServer) bool { return o == fs })
		p.recent = slices.Insert(p.recent, 0, fs)
	}
	if fs.state != serverCold {
		return
	}
	p.startServer(fs)
	live := 0
	for _, o := range p.recent {
		if o.state < serverDown {
			continue
		}
		isAwaited := func(x *execution) bool { return x.server == o }
		if live++; live > maxForkServers && !slices.ContainsFunc(p.waiting, isAwaited) {
			p.stopServer(o, serverCold)
		}
	}
}

// reassign reselects the fork server of every waiting execution after a fork server has changed.
// p.mu must be held.
func (p *Pool) reassign() {
	p.serverChange.Broadcast()
	for _, x := range p.waiting {
		x.server = p.selectServer(x)
	}
	p.match()
	p.trimPlain()
	p.refill()
}

// trimPlain kills the idle executors of plain fork servers that are no longer needed. p.mu must be
// held.
func (p *Pool) trimPlain() {
	for _, fs := range p.plainServers {
		if !p.plainServerNeeded(fs) {
			p.killIdle(fs)
		}
	}
}

// plainServerNeeded reports whether executions may arrive whose module has no fork server. p.mu
// must be held.
func (p *Pool) plainServerNeeded(plain *forkServer) bool {
	hasModuleServer := false
	for _, fs := range p.recent {
		if fs.py != plain.py {
			continue
		}
		hasModuleServer = true
		if fs.state != serverUp && fs.state != serverCold {
			return true
		}
	}
	servesOwnCode := !plain.deployed && (len(p.modules) > 0 || len(p.deployed) == 0)
	return !hasModuleServer && servesOwnCode
}

// warmCount returns the number of executors to keep ready for a fork server. p.mu must be held.
func (p *Pool) warmCount(fs *forkServer) int {
	if p.paused || p.warmDeferred {
		return 0
	}
	if fs.snapshot != "" {
		if fs.state != serverUp {
			return 0
		}
		if slices.Index(p.recent, fs) < hotModules {
			return p.cfg.Warm
		}
		return min(1, p.cfg.Warm)
	}
	if fs.state != serverCold && p.plainServerNeeded(fs) {
		return p.cfg.Warm
	}
	return 0
}

// canStart reports whether executors can be created now. The pool's mu must be held.
func (fs *forkServer) canStart() bool {
	if fs.snapshot == "" {
		return fs.state != serverStarting // wait for a starting fork server, which will soon either be ready or fail
	}
	return fs.state == serverUp
}

// syncServers reconciles the fork servers with the code being served. Running executors of replaced
// code are children of the supervisor and run to completion. p.mu must be held.
func (p *Pool) syncServers() {
	current := map[*forkServer]bool{}
	for _, c := range p.codebases() {
		for _, name := range slices.Sorted(maps.Keys(c.code.good)) {
			if env := c.envs[name]; env.err == "" {
				current[p.addServer(c, name, env.ImportEnv)] = true
			}
		}
	}
	for key, fs := range p.forkServers {
		if !current[fs] { // one with another environment is added again if an execution needs it
			delete(p.forkServers, key)
			p.closeServer(fs)
		}
	}
	p.dropReusable(func(e *executor) bool { return !p.isCurrent(e.history.kind) })
	p.startRecent()
	p.reassign()
}

// addServer returns the fork server that imports a configured module with an environment, and adds
// it if necessary. It returns nil if the module needs none. p.mu must be held.
func (p *Pool) addServer(c *codebase, name string, env ImportEnv) *forkServer {
	code, py := c.code.good[name], c.pythonOf(name)
	if !py.fork || len(code.targets) == 0 {
		return nil
	}
	key := serverKey{code.snapshot, env.key()}
	if fs := p.forkServers[key]; fs != nil {
		return fs
	}
	fs := &forkServer{py: py, snapshot: code.snapshot, env: env, name: name, modules: modulesToImport(name, code.targets), state: serverCold}
	fs.targetModules = slices.DeleteFunc(slices.Clone(fs.modules), func(module string) bool {
		return !slices.ContainsFunc(code.targets, func(t protocol.Target) bool { return t.Module == module })
	})
	fs.groupModules = groupModules(code.targets)
	p.forkServers[key] = fs
	p.recent = append(p.recent, fs)
	return fs
}

// startRecent starts the cold fork servers among the most recently used. p.mu must be held.
func (p *Pool) startRecent() {
	for i, fs := range slices.Clone(p.recent) {
		if fs.state == serverCold && i < maxForkServers {
			p.startServer(fs)
		}
	}
}

// closeServer stops a fork server and its parts permanently. p.mu must be held.
func (p *Pool) closeServer(fs *forkServer) {
	fs.closed = true
	p.stopServer(fs, serverOff)
	p.recent = slices.DeleteFunc(p.recent, func(o *forkServer) bool { return o == fs })
	for _, part := range fs.parts {
		p.closeServer(part)
	}
}

// markUnforkable stops a fork server that cannot be forked after its imports. If it imported
// several modules, each gets its own fork server, so that only the offending modules are slow. The
// modules of a process group stay together, because one setup imports all of them. p.mu must be held.
func (p *Pool) markUnforkable(fs *forkServer, reason string) {
	if len(fs.modules) == 1 || len(fs.groupModules) == len(fs.targetModules) {
		p.warnNoServer(fs, reason)
		fs.unforkableReason, fs.importError = reason, ""
		p.stopServer(fs, serverOff)
	} else {
		p.closeServer(fs)
		fs.parts = map[string]*forkServer{}
		group := &forkServer{py: fs.py, snapshot: fs.snapshot, env: fs.env, name: fs.name, state: serverCold,
			modules: fs.groupModules, targetModules: fs.groupModules, groupModules: fs.groupModules}
		if len(group.modules) > 0 {
			p.recent = slices.Insert(p.recent, 0, group)
		}
		for _, name := range fs.targetModules {
			if slices.Contains(group.modules, name) {
				fs.parts[name] = group
				continue
			}
			fs.parts[name] = &forkServer{py: fs.py, snapshot: fs.snapshot, env: fs.env, name: name, modules: []string{name}, state: serverCold}
			p.recent = append(p.recent, fs.parts[name])
		}
		p.startRecent()
	}
	p.reassign()
}

// restartServer replaces the process of a fork server, if it has one, and kills its idle executors.
// p.mu must be held.
func (p *Pool) restartServer(fs *forkServer) {
	if fs.state == serverOff || fs.state == serverCold {
		p.killIdle(fs)
		return
	}
	p.stopServer(fs, serverDown)
	p.startServer(fs)
}

// modulesToImport returns the modules to import for the targets of a configured module. That module
// comes first, as it does during discovery.
func modulesToImport(name string, targets []protocol.Target) []string {
	names := []string{name}
	for _, t := range targets {
		if !slices.Contains(names, t.Module) {
			names = append(names, t.Module)
		}
	}
	return names
}

// startServer starts the process of a fork server. p.mu must be held.
func (p *Pool) startServer(fs *forkServer) {
	fs.stopTimer()
	if p.state != stateRunning {
		return
	}
	fs.state, fs.hung = serverStarting, false
	args := []string{"fork"}
	if fs.snapshot != "" {
		args = append(append(args, fs.snapshot), fs.modules...)
	}
	sup := p.supervisor
	var id uint64
	id, err := sup.StartForkServer(fs.py.command(args...), append(fs.env.list(), p.environment(fs.py)...), fs.py.dir, func(event supervisor.ForkServerEvent, text string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.supervisor == sup && fs.id == id {
			if event != supervisor.ForkServerReady {
				text = p.redact(fs.env, text)
			}
			p.onServerEvent(fs, event, text)
		}
	})
	if err != nil {
		p.serverEnded(fs, err.Error())
		return
	}
	fs.id = id
	timeout := readyTimeout
	if fs.snapshot != "" {
		timeout = p.preloadTimeout
	}
	fs.timer = time.AfterFunc(timeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.supervisor == sup && fs.id == id && fs.state == serverStarting {
			fs.hung = true
			sup.KillForkServer(id)
		}
	})
}

// onServerEvent handles a fork server event from the supervisor. p.mu must be held.
func (p *Pool) onServerEvent(fs *forkServer, event supervisor.ForkServerEvent, text string) {
	switch event {
	case supervisor.ForkServerReady:
		fs.stopTimer()
		fs.state, fs.backoff, fs.warned, fs.importError = serverUp, 0, false, ""
		fs.files.reset(text)
		p.reassign()
	case supervisor.ForkServerRefused:
		if fs.snapshot != "" {
			p.markUnforkable(fs, text)
			return
		}
		p.supervisor.DropForkServer(fs.id)
		p.serverEnded(fs, text)
	case supervisor.ForkServerEnded:
		p.serverEnded(fs, text)
	}
}

// serverEnded restarts a fork server after a backoff. p.mu must be held.
func (p *Pool) serverEnded(fs *forkServer, reason string) {
	fs.stopTimer()
	fs.id = 0
	fs.failures++
	if p.state != stateRunning {
		return
	}
	if fs.hung && fs.snapshot != "" {
		p.markUnforkable(fs, "it was not imported within "+p.preloadTimeout.String())
		return
	}
	if fs.state == serverStarting && fs.snapshot != "" {
		fs.importError = reason
	}
	if fs.failures > 1 || !reportsSIGTERM(reason) {
		p.warnNoServer(fs, reason)
	}
	fs.state = serverDown
	fs.backoff = min(max(serverBackoff, 2*fs.backoff), serverBackoffMax)
	fs.timer = time.AfterFunc(fs.backoff, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if fs.state == serverDown && p.state == stateRunning {
			p.startServer(fs)
		}
	})
	p.reassign()
}

// warnNoServer logs why executors are not forked. It logs only once per outage of the fork server.
func (p *Pool) warnNoServer(fs *forkServer, reason string) {
	if fs.warned {
		return
	}
	fs.warned = true
	if fs.snapshot == "" {
		p.log.Warn("no fork server is available, so executors are spawned individually; will retry", "reason", reason)
		return
	}
	p.log.Warn("cannot fork executions from a process that has imported this module, so each execution imports it again, which is slower", "module", fs.name, "reason", reason)
}

// stopServer stops a fork server and its idle executors. p.mu must be held.
func (p *Pool) stopServer(fs *forkServer, state forkServerState) {
	fs.stopTimer()
	fs.state = state
	p.serverChange.Broadcast()
	if fs.id != 0 {
		p.supervisor.DropForkServer(fs.id)
		fs.id = 0
	}
	p.killIdle(fs)
}

// killIdle kills the idle executors of a fork server. p.mu must be held.
func (p *Pool) killIdle(fs *forkServer) {
	idle := fs.idle
	fs.idle = nil
	for _, e := range idle {
		e.kill()
	}
}

func (fs *forkServer) stopTimer() {
	if fs.timer != nil {
		fs.timer.Stop()
		fs.timer = nil
	}
}

// startServers restarts the fork servers under a new supervisor. p.mu must be held.
func (p *Pool) startServers() {
	p.reusable, p.shared = nil, nil
	for _, fs := range append(slices.Clone(p.plainServers), p.recent...) {
		fs.idle = nil // they ended with the previous supervisor, even if not yet reported
		fs.id, fs.warned = 0, false
		if fs.state != serverOff && fs.state != serverCold {
			p.startServer(fs)
		}
	}
}

// stopServers stops all timers and wakes awaitServers. p.mu must be held.
func (p *Pool) stopServers() {
	p.serverChange.Broadcast()
	for _, fs := range append(slices.Clone(p.plainServers), p.recent...) {
		fs.stopTimer()
	}
}

// plainServerOf returns the plain fork server of an interpreter.
func (p *Pool) plainServerOf(py *python) *forkServer {
	for _, fs := range p.plainServers {
		if fs.py == py {
			return fs
		}
	}
	return p.plainServers[0]
}
