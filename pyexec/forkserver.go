package pyexec

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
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

// forkServers starts and stops the fork servers, and selects one for each execution.
type forkServers struct {
	*common
	table       *executionTable
	supervision *supervision
	codebases   *codebases
	shared      *sharedProcesses
	reuse       *reusePool
	dispatcher  interface{ reassign() }

	// mu guards these fields.
	plainServers  []*forkServer             // one for each interpreter
	byKey         map[serverKey]*forkServer // those of modules
	recent        []*forkServer             // byKey, or their parts, most recently used first
	plainDeferred bool                      // see Pool.DeferPlainServers
	serverChange  *sync.Cond                // a fork server changed state, or the pool stopped

	// preloadTimeout is how long a fork server may take to import a module. Tests override it.
	preloadTimeout time.Duration
}

// moduleServer returns the fork server for an execution's module, in any state, or nil. It adds
// one if the execution is the first with its environment. mu must be held.
func (ss *forkServers) moduleServer(x *execution) *forkServer {
	fs := ss.byKey[serverKey{x.snapshot, x.envKey}]
	if code := &x.codebase.code; fs == nil && x.snapshot != "" && code.serves(x.job.Module, x.snapshot) {
		fs = ss.addServer(x.codebase, code.byModule[x.job.Module], x.env)
	}
	if fs != nil && fs.parts != nil {
		return fs.parts[x.job.Module]
	}
	return fs
}

// selectServer selects the fork server that provides an execution's executor. mu must be held.
func (ss *forkServers) selectServer(x *execution) *forkServer {
	if x.job.Sent != nil {
		return ss.plainServerOf(x.codebase.py)
	}
	fs := ss.moduleServer(x)
	if fs == nil {
		return ss.plainServerOf(x.codebase.pythonOf(cmp.Or(x.codebase.code.byModule[x.job.Module], x.job.Module)))
	}
	if len(x.job.Environment) > 0 { // these variables must be set before the import
		return ss.plainServerOf(fs.py)
	}
	ss.markUsed(fs)
	if fs.state == serverUp || len(fs.idle) > 0 || fs.isComingUp() {
		return fs
	}
	return ss.plainServerOf(fs.py)
}

// isComingUp reports whether executions should wait for the fork server, instead of each importing
// the module. They do not wait for one that keeps failing.
func (fs *forkServer) isComingUp() bool {
	return fs.state == serverStarting && fs.failures <= 1 || fs.state == serverDown && fs.failures <= 1 && fs.importError == ""
}

// markUsed marks a module as most recently used, and starts its fork server if it is cold. mu
// must be held.
func (ss *forkServers) markUsed(fs *forkServer) {
	if ss.recent[0] != fs {
		ss.recent = slices.DeleteFunc(ss.recent, func(o *forkServer) bool { return o == fs })
		ss.recent = slices.Insert(ss.recent, 0, fs)
	}
	if fs.state != serverCold {
		return
	}
	ss.startServer(fs)
	live := 0
	for _, o := range ss.recent {
		if o.state < serverDown {
			continue
		}
		isAwaited := func(x *execution) bool { return x.server == o }
		if live++; live > maxForkServers && !slices.ContainsFunc(ss.table.waiting, isAwaited) {
			ss.stopServer(o, serverCold)
		}
	}
}

// trimPlain kills the idle executors of plain fork servers that are no longer needed. mu must be
// held.
func (ss *forkServers) trimPlain() {
	for _, fs := range ss.plainServers {
		if !ss.plainServerNeeded(fs) {
			ss.killIdle(fs)
		}
	}
}

// plainServerNeeded reports whether executions may arrive whose module has no fork server. mu
// must be held.
func (ss *forkServers) plainServerNeeded(plain *forkServer) bool {
	hasModuleServer := false
	for _, fs := range ss.recent {
		if fs.py != plain.py {
			continue
		}
		hasModuleServer = true
		if fs.state != serverUp && fs.state != serverCold {
			return true
		}
	}
	servesOwnCode := !plain.deployed && (len(ss.codebases.own.modules) > 0 || len(ss.codebases.deployed) == 0)
	return !hasModuleServer && servesOwnCode
}

// canStart reports whether executors can be created now. The pool's mu must be held.
func (fs *forkServer) canStart() bool {
	if fs.snapshot == "" {
		return fs.state != serverStarting // wait for a starting fork server, which will soon either be ready or fail
	}
	return fs.state == serverUp
}

// syncServers reconciles the fork servers with the code being served. Running executors of replaced
// code are children of the supervisor and run to completion. mu must be held.
func (ss *forkServers) syncServers() {
	current := map[*forkServer]bool{}
	for _, c := range ss.codebases.all() {
		for _, name := range slices.Sorted(maps.Keys(c.code.good)) {
			if env := c.envs[name]; env.err == "" {
				current[ss.addServer(c, name, env.ImportEnv)] = true
			}
		}
	}
	for key, fs := range ss.byKey {
		if !current[fs] { // one with another environment is added again if an execution needs it
			delete(ss.byKey, key)
			ss.closeServer(fs)
		}
	}
	ss.reuse.dropReusable(func(e *executor) bool { return !ss.codebases.isCurrent(e.history.kind) })
	ss.startRecent()
	ss.dispatcher.reassign()
}

// addServer returns the fork server that imports a configured module with an environment, and adds
// it if necessary. It returns nil if the module needs none. mu must be held.
func (ss *forkServers) addServer(c *codebase, name string, env ImportEnv) *forkServer {
	code, py := c.code.good[name], c.pythonOf(name)
	if !py.fork || len(code.targets) == 0 {
		return nil
	}
	key := serverKey{code.snapshot, env.key()}
	if fs := ss.byKey[key]; fs != nil {
		return fs
	}
	fs := &forkServer{py: py, snapshot: code.snapshot, env: env, name: name, modules: modulesToImport(name, code.targets), state: serverCold}
	fs.targetModules = slices.DeleteFunc(slices.Clone(fs.modules), func(module string) bool {
		return !slices.ContainsFunc(code.targets, func(t protocol.Target) bool { return t.Module == module })
	})
	fs.groupModules = groupModules(code.targets)
	ss.byKey[key] = fs
	ss.recent = append(ss.recent, fs)
	return fs
}

// startRecent starts the cold fork servers among the most recently used. mu must be held.
func (ss *forkServers) startRecent() {
	for i, fs := range slices.Clone(ss.recent) {
		if fs.state == serverCold && i < maxForkServers {
			ss.startServer(fs)
		}
	}
}

// closeServer stops a fork server and its parts permanently. mu must be held.
func (ss *forkServers) closeServer(fs *forkServer) {
	fs.closed = true
	ss.stopServer(fs, serverOff)
	ss.recent = slices.DeleteFunc(ss.recent, func(o *forkServer) bool { return o == fs })
	for _, part := range fs.parts {
		ss.closeServer(part)
	}
}

// markUnforkable stops a fork server that cannot be forked after its imports. If it imported
// several modules, each gets its own fork server, so that only the offending modules are slow. The
// modules of a process group stay together, because one setup imports all of them. mu must be held.
func (ss *forkServers) markUnforkable(fs *forkServer, reason string) {
	if len(fs.modules) == 1 || len(fs.groupModules) == len(fs.targetModules) {
		ss.warnNoServer(fs, reason)
		fs.unforkableReason, fs.importError = reason, ""
		ss.stopServer(fs, serverOff)
	} else {
		ss.closeServer(fs)
		fs.parts = map[string]*forkServer{}
		group := &forkServer{py: fs.py, snapshot: fs.snapshot, env: fs.env, name: fs.name, state: serverCold,
			modules: fs.groupModules, targetModules: fs.groupModules, groupModules: fs.groupModules}
		if len(group.modules) > 0 {
			ss.recent = slices.Insert(ss.recent, 0, group)
		}
		for _, name := range fs.targetModules {
			if slices.Contains(group.modules, name) {
				fs.parts[name] = group
				continue
			}
			fs.parts[name] = &forkServer{py: fs.py, snapshot: fs.snapshot, env: fs.env, name: name, modules: []string{name}, state: serverCold}
			ss.recent = append(ss.recent, fs.parts[name])
		}
		ss.startRecent()
	}
	ss.dispatcher.reassign()
}

// restartServer replaces the process of a fork server, if it has one, and kills its idle executors.
// mu must be held.
func (ss *forkServers) restartServer(fs *forkServer) {
	if fs.state == serverOff || fs.state == serverCold {
		ss.killIdle(fs)
		return
	}
	ss.stopServer(fs, serverDown)
	ss.startServer(fs)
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

// startServer starts the process of a fork server. mu must be held.
func (ss *forkServers) startServer(fs *forkServer) {
	fs.stopTimer()
	if ss.supervision.state != stateRunning {
		return
	}
	fs.state, fs.hung = serverStarting, false
	args := []string{"fork"}
	if fs.snapshot != "" {
		args = append(append(args, fs.snapshot), fs.modules...)
	}
	sup := ss.supervision.supervisor
	var id uint64
	id, err := sup.StartForkServer(fs.py.command(args...), append(fs.env.list(), ss.supervision.environment(fs.py)...), fs.py.dir, func(event supervisor.ForkServerEvent, text string) {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		if ss.supervision.supervisor == sup && fs.id == id {
			if event != supervisor.ForkServerReady {
				text = ss.redact(fs.env, text)
			}
			ss.onServerEvent(fs, event, text)
		}
	})
	if err != nil {
		ss.serverEnded(fs, err.Error())
		return
	}
	fs.id = id
	timeout := readyTimeout
	if fs.snapshot != "" {
		timeout = ss.preloadTimeout
	}
	fs.timer = time.AfterFunc(timeout, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		if ss.supervision.supervisor == sup && fs.id == id && fs.state == serverStarting {
			fs.hung = true
			sup.KillForkServer(id)
		}
	})
}

// onServerEvent handles a fork server event from the supervisor. mu must be held.
func (ss *forkServers) onServerEvent(fs *forkServer, event supervisor.ForkServerEvent, text string) {
	switch event {
	case supervisor.ForkServerReady:
		fs.stopTimer()
		fs.state, fs.backoff, fs.warned, fs.importError = serverUp, 0, false, ""
		fs.files.reset(text)
		ss.dispatcher.reassign()
	case supervisor.ForkServerRefused:
		if fs.snapshot != "" {
			ss.markUnforkable(fs, text)
			return
		}
		ss.supervision.supervisor.DropForkServer(fs.id)
		ss.serverEnded(fs, text)
	case supervisor.ForkServerEnded:
		ss.serverEnded(fs, text)
	}
}

// serverEnded restarts a fork server after a backoff. mu must be held.
func (ss *forkServers) serverEnded(fs *forkServer, reason string) {
	fs.stopTimer()
	fs.id = 0
	fs.failures++
	if ss.supervision.state != stateRunning {
		return
	}
	if fs.hung && fs.snapshot != "" {
		ss.markUnforkable(fs, "it was not imported within "+ss.preloadTimeout.String())
		return
	}
	if fs.state == serverStarting && fs.snapshot != "" {
		fs.importError = reason
	}
	if fs.failures > 1 || !reportsSIGTERM(reason) {
		ss.warnNoServer(fs, reason)
	}
	fs.state = serverDown
	fs.backoff = min(max(serverBackoff, 2*fs.backoff), serverBackoffMax)
	fs.timer = time.AfterFunc(fs.backoff, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		if fs.state == serverDown && ss.supervision.state == stateRunning {
			ss.startServer(fs)
		}
	})
	ss.dispatcher.reassign()
}

// warnNoServer logs why executors are not forked. It logs only once per outage of the fork server.
func (ss *forkServers) warnNoServer(fs *forkServer, reason string) {
	if fs.warned {
		return
	}
	fs.warned = true
	if fs.snapshot == "" {
		ss.log.Warn("no fork server is available, so executors are spawned individually; will retry", "reason", reason)
		return
	}
	ss.log.Warn("cannot fork executions from a process that has imported this module, so each execution imports it again, which is slower", "module", fs.name, "reason", reason)
}

// stopServer stops a fork server and its idle executors. mu must be held.
func (ss *forkServers) stopServer(fs *forkServer, state forkServerState) {
	fs.stopTimer()
	fs.state = state
	ss.serverChange.Broadcast()
	if fs.id != 0 {
		ss.supervision.supervisor.DropForkServer(fs.id)
		fs.id = 0
	}
	ss.killIdle(fs)
}

// killIdle kills the idle executors of a fork server. mu must be held.
func (ss *forkServers) killIdle(fs *forkServer) {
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

// startServers restarts the fork servers under a new supervisor. mu must be held.
func (ss *forkServers) startServers() {
	ss.reuse.reusable = nil
	ss.shared.processes = nil
	for _, fs := range append(slices.Clone(ss.plainServers), ss.recent...) {
		fs.idle = nil // they ended with the previous supervisor, even if not yet reported
		fs.id, fs.warned = 0, false
		if fs.state != serverOff && fs.state != serverCold {
			ss.startServer(fs)
		}
	}
}

// stopServers stops all timers and wakes awaitServers. mu must be held.
func (ss *forkServers) stopServers() {
	ss.serverChange.Broadcast()
	for _, fs := range append(slices.Clone(ss.plainServers), ss.recent...) {
		fs.stopTimer()
	}
}

// plainServerOf returns the plain fork server of an interpreter.
func (ss *forkServers) plainServerOf(py *python) *forkServer {
	for _, fs := range ss.plainServers {
		if fs.py == py {
			return fs
		}
	}
	return ss.plainServers[0]
}

// awaitServers starts the fork servers of a codebase, as if it had just been used, and waits until
// they are up or have failed.
func (ss *forkServers) awaitServers(ctx context.Context, c *codebase) {
	defer context.AfterFunc(ctx, func() {
		ss.mu.Lock()
		defer ss.mu.Unlock()
		ss.serverChange.Broadcast()
	})()
	ss.mu.Lock()
	defer ss.mu.Unlock()
	var servers []*forkServer
	for _, fs := range ss.recent {
		if fs.py == c.py && len(servers) < maxForkServers {
			servers = append(servers, fs)
		}
	}
	for _, fs := range slices.Backward(servers) {
		ss.markUsed(fs)
	}
	isStarting := func(fs *forkServer) bool { return fs.groupPart().state == serverStarting }
	for ctx.Err() == nil && ss.supervision.state != stateStopped && slices.ContainsFunc(servers, isStarting) {
		ss.serverChange.Wait()
	}
}

// packagesOf returns the packages of an interpreter. mu must be held.
func (ss *forkServers) packagesOf(py *python) *packages { return ss.plainServerOf(py).packages }

// groupWarnings explains why the processes of a codebase's groups cannot be forked.
func (ss *forkServers) groupWarnings(c *codebase) (warnings []string) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, fs := range ss.recent {
		if fs.py == c.py && len(fs.groupModules) > 0 && fs.unforkableReason != "" && !slices.Contains(warnings, fs.groupWarning()) {
			warnings = append(warnings, fs.groupWarning())
		}
	}
	return warnings
}

// warnIfUnforkable adds a warning to an execution whose module cannot be forked, which may not have
// been known when it arrived. mu must be held.
func (ss *forkServers) warnIfUnforkable(x *execution) {
	if x.server.snapshot != "" || x.inGroup {
		return
	}
	if fs := ss.moduleServer(x); fs != nil && fs.unforkableReason != "" {
		if text := fmt.Sprintf("each step imports module %s separately, because %s", fs.name, fs.unforkableReason); !slices.Contains(x.warnings, text) {
			x.warnings = slices.Insert(x.warnings, 0, text)
		}
	}
}

// generationOf returns a number that grows whenever the existing executors of a fork server become
// out of date. mu must be held.
func (ss *forkServers) generationOf(fs *forkServer) int {
	return ss.packagesOf(fs.py).generation + fs.files.restarts
}

// handleForkFailure kills a fork server that fails to fork. It is restarted when the supervisor
// reports its exit. mu must be held.
func (ss *forkServers) handleForkFailure(sup *supervisor.Client, fs *forkServer, serverID uint64) {
	if ss.supervision.supervisor == sup && fs.id == serverID && fs.state == serverUp {
		fs.state = serverDown
		sup.KillForkServer(serverID)
	}
	ss.dispatcher.reassign()
}
