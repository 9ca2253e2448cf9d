package pyexec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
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
	if p.servers.plainDeferred = true; len(p.codebases.own.modules) == 0 && p.codebases.own.py.fork {
		p.servers.plainServerOf(p.codebases.own.py).state = serverCold
	}
}

// forkServerGracePeriod is how much longer than the initial import the fork servers may take to
// start before deployed code is served without them.
const forkServerGracePeriod = 10 * time.Second

// ImportError reports that a module of deployed code cannot be imported.
type ImportError struct {
	Module, Reason, Traceback string
	Failed                    []string // all modules that cannot be imported
}

func (e *ImportError) Error() string {
	return fmt.Sprintf("module %s cannot be imported: %s", e.Module, e.Reason)
}

// ErrUnloaded is returned by Run if a job's deployed code is not loaded.
var ErrUnloaded = errors.New("is no longer served on this node")

// codebases holds the code that a pool serves.
type codebases struct {
	*common

	own      *codebase
	deployed map[string]*codebase // by name; guarded by mu
}

// codebaseOf returns the codebase that contains a job's module. mu must be held.
func (cs *codebases) codebaseOf(job protocol.Job) (*codebase, error) {
	if job.Code == "" {
		return cs.own, nil
	}
	if c := cs.deployed[job.Code]; c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("code %s %w", job.Code, ErrUnloaded)
}

// all returns all codebases, the pool's own first. mu must be held.
func (cs *codebases) all() []*codebase {
	all := []*codebase{cs.own}
	for _, name := range slices.Sorted(maps.Keys(cs.deployed)) {
		all = append(all, cs.deployed[name])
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

func (cs *codebases) generation() int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.own.code.generation
}

// isCurrent reports whether new executions would use the same code as r. mu must be held.
func (cs *codebases) isCurrent(r reuseKey) bool {
	served := r.codebase == cs.own
	for _, c := range cs.deployed {
		served = served || c == r.codebase
	}
	return served && r.codebase.code.serves(r.module, r.snapshot)
}
