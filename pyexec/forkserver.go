package pyexec

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// maxForkServers bounds how many modules are kept imported: those that were used last.
const maxForkServers = 8

// hotModules is how many modules get Config.Warm executors ahead; the others get one.
const hotModules = 2

// The pauses before a fork server is started again.
const (
	serverBackoff    = time.Second
	serverBackoffMax = time.Minute
)

// forkServerState says whether executors can be forked.
type forkServerState int

const (
	serverOff      forkServerState = iota // never: the module must not be forked, or nothing is forked here
	serverCold                            // not before the module is used
	serverDown                            // not before the timer rings, which starts the process again
	serverStarting                        // as soon as the process has imported everything
	serverUp
)

// forkServer is a process that has imported something and is forked to make executors, with the executors that were made ahead. The pool's mu
// guards it.
//
// Starting Python and importing modules takes many times as long as a fork. So there is a fork server for each module that serves. It has imported
// the module as discovered. For each interpreter there is also a plain one, which has imported the SDK only. It serves executions of modules that
// have no fork server yet, or cannot have one: their executors import the module themselves. While there is no plain one either, executors are
// started directly. So a fork server decides only how fast an execution begins, and never which code it runs.
//
// Each module has a process of its own because two modules may need a common helper in different states, and because one that is slow or breaks then
// costs only itself.
type forkServer struct {
	py       *python // what the executors run with
	snapshot string  // the code that is imported; "" = that of the SDK only, this is a plain one
	name     string  // the configured module
	modules  []string
	state    forkServerState
	closed   bool   // the code was replaced
	deployed bool   // a plain one of deployed code
	id       uint64 // of the process, 0 = there is none
	hung     bool   // it was killed because it took too long to import
	warned   bool   // the log says that nothing can be forked
	unfit    string // why the module must not be forked
	pause    time.Duration
	timer    *time.Timer // in serverDown the next start, in serverStarting the limit
	idle     []*executor // ready, oldest first
	starting int         // executors
}

// newPlainServer makes the plain fork server of an interpreter.
func newPlainServer(py *python) *forkServer {
	fs := &forkServer{py: py}
	if py.fork {
		fs.state = serverDown
	}
	return fs
}

// serverOf decides where an execution gets its executor; called with mu held.
func (p *Pool) serverOf(x *execution) *forkServer {
	fs := p.forkServers[x.snapshot]
	if fs == nil {
		return p.plainServerOf(x.codebase.pythonOf(cmp.Or(x.codebase.code.byModule[x.job.Module], x.job.Module)))
	}
	if len(x.job.Environment) > 0 { // these variables have to be set before the import
		return p.plainServerOf(fs.py)
	}
	p.use(fs)
	if fs.state == serverUp || len(fs.idle) > 0 {
		return fs
	}
	return p.plainServerOf(fs.py)
}

// use notes that a module is used, and begins to import it if it was not among the last used; called with mu held.
func (p *Pool) use(fs *forkServer) {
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
		if live++; live > maxForkServers {
			p.stopServer(o, serverCold)
		}
	}
}

// reassign decides anew for all waiting executions where they get an executor; called with mu held after a fork server has changed.
func (p *Pool) reassign() {
	p.serverChange.Broadcast()
	for _, x := range p.waiting {
		x.server = p.serverOf(x)
	}
	p.match()
	p.trimPlain()
	p.refill()
}

// trimPlain ends the idle executors of plain fork servers that are not needed any more; called with mu held.
func (p *Pool) trimPlain() {
	for _, fs := range p.plain {
		if !p.plainIsUsed(fs) {
			p.killIdle(fs)
		}
	}
}

// plainIsUsed says whether executions may come whose module has no fork server; called with mu held.
func (p *Pool) plainIsUsed(plain *forkServer) bool {
	some := false
	for _, fs := range p.recent {
		if fs.py != plain.py {
			continue
		}
		some = true
		if fs.state != serverUp && fs.state != serverCold {
			return true
		}
	}
	own := !plain.deployed && (len(p.modules) > 0 || len(p.deployed) == 0)
	return !some && own
}

// warmIn gives how many executors of a fork server are kept ready; called with mu held.
func (p *Pool) warmIn(fs *forkServer) int {
	if p.paused {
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
	if p.plainIsUsed(fs) {
		return p.cfg.Warm
	}
	return 0
}

// canStart says whether executors can be made now; called with mu held.
func (fs *forkServer) canStart() bool {
	if fs.snapshot == "" {
		return fs.state != serverStarting // it will be ready soon, or not at all
	}
	return fs.state == serverUp
}

// syncServers makes the fork servers fit the code that serves; called with mu held. Running executors of replaced code are children of the supervisor
// and finish.
func (p *Pool) syncServers() {
	current := map[string]bool{}
	for _, c := range p.codebases() {
		for _, name := range slices.Sorted(maps.Keys(c.code.good)) {
			code, py := c.code.good[name], c.pythonOf(name)
			if !py.fork {
				continue
			}
			current[code.snapshot] = true
			if p.forkServers[code.snapshot] == nil && len(code.targets) > 0 {
				fs := &forkServer{py: py, snapshot: code.snapshot, name: name, modules: modulesOf(name, code.targets), state: serverCold}
				p.forkServers[code.snapshot] = fs
				p.recent = append(p.recent, fs)
			}
		}
	}
	for snapshot, fs := range p.forkServers {
		if !current[snapshot] {
			fs.closed = true
			p.stopServer(fs, serverOff)
			delete(p.forkServers, snapshot)
			p.recent = slices.DeleteFunc(p.recent, func(o *forkServer) bool { return o == fs })
		}
	}
	p.dropReusable(func(e *executor) bool { return !p.isCurrent(e.used.kind) })
	for i, fs := range slices.Clone(p.recent) {
		if fs.state == serverCold && i < maxForkServers {
			p.startServer(fs)
		}
	}
	p.reassign()
}

// modulesOf gives the modules to import for the targets of a configured module, which comes first as in its discovery.
func modulesOf(name string, targets []Target) []string {
	names := []string{name}
	for _, t := range targets {
		if !slices.Contains(names, t.Module) {
			names = append(names, t.Module)
		}
	}
	return names
}

// startServer starts the process of a fork server; called with mu held.
func (p *Pool) startServer(fs *forkServer) {
	fs.stopTimer()
	if p.state != stateRunning {
		return
	}
	fs.state, fs.hung = serverStarting, false
	words := []string{"fork"}
	if fs.snapshot != "" {
		words = append(append(words, fs.snapshot), fs.modules...)
	}
	sup := p.supervisor
	var id uint64
	id, err := sup.StartForkServer(fs.py.command(words...), p.environment(fs.py), fs.py.dir, func(event supervisor.ForkServerEvent, text string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.supervisor == sup && fs.id == id {
			p.onServerEvent(fs, event, text)
		}
	})
	if err != nil {
		p.serverEnded(fs, err.Error())
		return
	}
	fs.id = id
	limit := readyLimit
	if fs.snapshot != "" {
		limit = p.aheadLimit
	}
	fs.timer = time.AfterFunc(limit, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.supervisor == sup && fs.id == id && fs.state == serverStarting {
			fs.hung = true
			sup.KillForkServer(id)
		}
	})
}

// onServerEvent handles what the supervisor tells of a fork server; called with mu held.
func (p *Pool) onServerEvent(fs *forkServer, event supervisor.ForkServerEvent, text string) {
	switch event {
	case supervisor.ForkServerReady:
		fs.stopTimer()
		fs.state, fs.pause, fs.warned = serverUp, 0, false
		p.reassign()
	case supervisor.ForkServerRefused:
		if fs.snapshot != "" {
			p.warnNoServer(fs, text)
			fs.unfit = text
			p.stopServer(fs, serverOff)
			p.reassign()
			return
		}
		p.supervisor.DropForkServer(fs.id)
		p.serverEnded(fs, text)
	case supervisor.ForkServerEnded:
		p.serverEnded(fs, text)
	}
}

// serverEnded starts a fork server again after a pause; called with mu held.
func (p *Pool) serverEnded(fs *forkServer, why string) {
	fs.stopTimer()
	fs.id = 0
	if p.state != stateRunning {
		return
	}
	if fs.hung && fs.snapshot != "" {
		fs.unfit = "it is not imported within " + p.aheadLimit.String()
		p.warnNoServer(fs, fs.unfit)
		fs.state = serverOff
		p.reassign()
		return
	}
	p.warnNoServer(fs, why)
	fs.state = serverDown
	fs.pause = min(max(serverBackoff, 2*fs.pause), serverBackoffMax)
	fs.timer = time.AfterFunc(fs.pause, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if fs.state == serverDown && p.state == stateRunning {
			p.startServer(fs)
		}
	})
	p.reassign()
}

// warnNoServer says why executors are not forked. It says so once until the fork server was up again.
func (p *Pool) warnNoServer(fs *forkServer, why string) {
	if fs.warned {
		return
	}
	fs.warned = true
	if fs.snapshot == "" {
		p.log.Warn("executors are started one by one: there is no fork server; it is tried again", "reason", why)
		return
	}
	p.log.Warn("every execution imports this module itself, which costs it time: it cannot be forked from a process that has imported it", "module", fs.name, "reason", why)
}

// stopServer ends a fork server and its idle executors; called with mu held.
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

// killIdle ends the idle executors of a fork server; called with mu held.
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

// startServers starts the fork servers anew, for a new supervisor; called with mu held.
func (p *Pool) startServers() {
	p.reusable = nil
	for _, fs := range append(slices.Clone(p.plain), p.recent...) {
		fs.idle = nil // those of the last supervisor have ended with it, even if that is not reported yet
		fs.id, fs.warned = 0, false
		if fs.state != serverOff && fs.state != serverCold {
			p.startServer(fs)
		}
	}
}

// stopServers stops all timers and wakes awaitServers; called with mu held.
func (p *Pool) stopServers() {
	p.serverChange.Broadcast()
	for _, fs := range append(slices.Clone(p.plain), p.recent...) {
		fs.stopTimer()
	}
}

// plainServerOf gives the plain fork server of an interpreter.
func (p *Pool) plainServerOf(py *python) *forkServer {
	for _, fs := range p.plain {
		if fs.py == py {
			return fs
		}
	}
	return p.plain[0]
}
