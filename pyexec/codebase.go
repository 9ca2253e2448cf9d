package pyexec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/hashicorp/go-hclog"
)

// codebase is a search path with the modules served from it: either the pool's own or deployed
// code. This lets several versions of a module run side by side. All codebases share the
// supervisor, because its report that no process is alive must cover all of them. The pool's mu
// guards code, envs, moduleStates and usedAt; the other fields are immutable.
type codebase struct {
	name         string             // selected by jobs; "" for the pool's own
	modules      []string           // to import
	py           *python            // the default interpreter
	environments map[string]*python // for modules with their own environment
	discoveryMu  sync.Mutex         // one discovery at a time
	code         codeStore
	envs         map[string]moduleEnv       // by configured module
	moduleStates map[string]protocol.Module // the last reported state of each module
	usedAt       time.Time                  // when its last execution ended
}

// Code is deployed code.
type Code struct {
	// Name is the name that jobs use to select the code.
	Name string
	// Dir is the working directory of the import, and Path is the module search path. They do not
	// change.
	Dir  string
	Path []string
	// Python is the interpreter, or "" for the pool's.
	Python  string
	Modules []string
}

// DeferPlainServers makes the plain fork servers for deployed and sent code start with their first
// execution, which most short-lived workers never have. It must be called before Start.
func (p *Pool) DeferPlainServers() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.plainDeferred = true; len(p.modules) == 0 && p.py.fork {
		p.plainServerOf(p.py).state = serverCold
	}
}

// Load imports deployed code alongside all other code and serves it, unless one of its modules
// fails to import. When Load returns, fork servers have imported the modules too, so that the first
// execution is as fast as later ones.
func (p *Pool) Load(ctx context.Context, code Code) (protocol.Discovery, error) {
	if p.py.thirdParty {
		return protocol.Discovery{}, errors.New("a node started with --adapter cannot run deployed code")
	}
	cfg := p.cfg
	cfg.Path, cfg.Python, cfg.Logger = code.Path, cmp.Or(code.Python, p.py.argv[0]), hclog.NewNullLogger()
	py, err := findPython(cfg, p.area)
	if err != nil {
		return protocol.Discovery{}, err
	}
	if err := py.setExecutor(cfg.Executor); err != nil {
		return protocol.Discovery{}, err
	}
	py = py.forProject(p.log, code.Dir)
	py.dir, py.env = code.Dir, append(py.env, "COFLUX_DEPLOYED="+code.Dir) // for hints
	py.keepDeployedDefaults()
	c := &codebase{name: code.Name, modules: code.Modules, py: py, code: newCodeStore(p.code.dir), moduleStates: map[string]protocol.Module{}}
	c.code.shared = py.project.Setup != ""
	p.mu.Lock()
	if p.deployed[c.name] != nil {
		p.mu.Unlock()
		return protocol.Discovery{}, fmt.Errorf("code %s is already being served", c.name)
	}
	p.deployed[c.name] = c
	plain := newPlainServer(py)
	plain.deployed = true
	p.plainServers = append(p.plainServers, plain)
	if py.fork && p.plainDeferred {
		plain.state = serverCold
	} else if py.fork {
		p.startServer(plain)
	}
	p.mu.Unlock()
	var last protocol.Discovery
	start, unpacked := time.Now(), workdir.ReadStamps(code.Dir)
	err = p.discover(ctx, c, c.modules, func(d protocol.Discovery, _ []string) { last = d })
	for _, m := range last.Modules {
		if err == nil && m.Error != "" {
			err = &ImportError{Module: m.Name, Reason: m.Error, Traceback: m.Traceback, Failed: last.Failed()}
		}
	}
	if err != nil {
		p.Unload(c.name)
		return last, err
	}
	waitCtx, cancel := context.WithTimeout(ctx, 2*time.Since(start)+forkServerGracePeriod) // an import may hang the second time
	defer cancel()
	p.awaitServers(waitCtx, c)
	for _, warning := range append(p.groupWarnings(c), workdir.ImportWritesWarning(unpacked, workdir.ReadStamps(code.Dir))) {
		if warning != "" && len(last.Modules) > 0 {
			last.Modules[0].Warnings = append(slices.Clip(last.Modules[0].Warnings), warning)
		}
	}
	if err := p.writes.Watch(code.Dir); err != nil {
		p.log.Warn("files that tasks write beside deployed code may not be reported", "error", err)
	}
	return last, nil
}

// forkServerGracePeriod is how much longer than the initial import the fork servers may take to
// start before deployed code is served without them.
const forkServerGracePeriod = 10 * time.Second

// awaitServers starts the fork servers of a codebase, as if it had just been used, and waits until
// they are up or have failed.
func (p *Pool) awaitServers(ctx context.Context, c *codebase) {
	defer context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.serverChange.Broadcast()
	})()
	p.mu.Lock()
	defer p.mu.Unlock()
	var servers []*forkServer
	for _, fs := range p.recent {
		if fs.py == c.py && len(servers) < maxForkServers {
			servers = append(servers, fs)
		}
	}
	for _, fs := range slices.Backward(servers) {
		p.markUsed(fs)
	}
	isStarting := func(fs *forkServer) bool { return fs.groupPart().state == serverStarting }
	for ctx.Err() == nil && p.state != stateStopped && slices.ContainsFunc(servers, isStarting) {
		p.serverChange.Wait()
	}
}

// ImportError reports that a module of deployed code cannot be imported.
type ImportError struct {
	Module, Reason, Traceback string
	Failed                    []string // all modules that cannot be imported
}

func (e *ImportError) Error() string {
	return fmt.Sprintf("module %s cannot be imported: %s", e.Module, e.Reason)
}

// LastUsed returns when the last execution of deployed code ended, and whether one is running.
func (p *Pool) LastUsed(name string) (at time.Time, running bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.deployed[name]; c != nil {
		return c.usedAt, p.isInUse(c)
	}
	return at, false
}

// isInUse reports whether a codebase has executions. p.mu must be held.
func (p *Pool) isInUse(c *codebase) bool {
	for _, x := range p.executions {
		if x.codebase == c {
			return true
		}
	}
	return false
}

// Unload stops serving deployed code. It returns false if executions are still using the code.
func (p *Pool) Unload(name string) bool {
	p.mu.Lock()
	c := p.deployed[name]
	if c == nil || p.isInUse(c) {
		p.mu.Unlock()
		return c == nil
	}
	delete(p.deployed, name)
	p.writes.Forget(c.py.dir)
	removable := []string{c.py.commands}
	for _, code := range c.code.good {
		removable = append(removable, code.snapshot)
	}
	p.plainServers = slices.DeleteFunc(p.plainServers, func(fs *forkServer) bool {
		if fs.py != c.py {
			return false
		}
		fs.closed = true
		p.stopServer(fs, serverOff)
		return true
	})
	p.syncServers()
	p.mu.Unlock()
	for _, dir := range removable {
		if dir != "" {
			confine.RemoveTree(dir)
		}
	}
	return true
}

// ErrUnloaded is returned by Run if a job's deployed code is not loaded.
var ErrUnloaded = errors.New("is no longer served on this node")

// codebaseOf returns the codebase that contains a job's module. p.mu must be held.
func (p *Pool) codebaseOf(job protocol.Job) (*codebase, error) {
	if job.Code == "" {
		return &p.codebase, nil
	}
	if c := p.deployed[job.Code]; c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("code %s %w", job.Code, ErrUnloaded)
}

// codebases returns all codebases, the pool's own first. p.mu must be held.
func (p *Pool) codebases() []*codebase {
	all := []*codebase{&p.codebase}
	for _, name := range slices.Sorted(maps.Keys(p.deployed)) {
		all = append(all, p.deployed[name])
	}
	return all
}

// pythonOf returns a module's interpreter, which it inherits from the closest configured module
// that equals or contains it.
func (c *codebase) pythonOf(module string) *python {
	for name := module; name != ""; {
		if py := c.environments[name]; py != nil {
			return py
		}
		name = name[:max(0, strings.LastIndexByte(name, '.'))]
	}
	return c.py
}
