package pyexec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/hashicorp/go-hclog"
)

// Catalog discovers the modules of a pool, loads deployed code, and decides which code is served.
type Catalog struct {
	*common
	table       *executionTable
	supervision *supervision
	dirs        *directories
	codebases   *codebases
	servers     *forkServers
	renewal     *serverRenewal
	starter     *starter
	importer    *importer

	// refreshPending is set while Watcher.Refresh is waiting, so that modules are served as soon as
	// they are imported.
	refreshPending atomic.Bool
}

// Load imports deployed code alongside all other code and serves it, unless one of its modules
// fails to import. When Load returns, fork servers have imported the modules too, so that the first
// execution is as fast as later ones.
func (cat *Catalog) Load(ctx context.Context, code Code) (protocol.Discovery, error) {
	if cat.codebases.own.py.thirdParty {
		return protocol.Discovery{}, errors.New("a node started with --adapter cannot run deployed code")
	}
	cfg := cat.cfg
	cfg.Path, cfg.Python, cfg.Logger = code.Path, cmp.Or(code.Python, cat.codebases.own.py.argv[0]), hclog.NewNullLogger()
	py, err := findPython(cfg, cat.dirs.area)
	if err != nil {
		return protocol.Discovery{}, err
	}
	if err := py.setExecutor(cfg.Executor); err != nil {
		return protocol.Discovery{}, err
	}
	py = py.forProject(cat.log, code.Dir)
	py.dir, py.env = code.Dir, append(py.env, "COFLUX_DEPLOYED="+code.Dir) // for hints
	py.keepDeployedDefaults()
	c := &codebase{name: code.Name, modules: code.Modules, py: py, code: newCodeStore(cat.codebases.own.code.dir), moduleStates: map[string]protocol.Module{}}
	c.code.shared = py.project.Setup != ""
	cat.mu.Lock()
	if cat.codebases.deployed[c.name] != nil {
		cat.mu.Unlock()
		return protocol.Discovery{}, fmt.Errorf("code %s is already being served", c.name)
	}
	cat.codebases.deployed[c.name] = c
	plain := newPlainServer(py)
	plain.deployed = true
	cat.servers.plainServers = append(cat.servers.plainServers, plain)
	if py.fork && cat.servers.plainDeferred {
		plain.state = serverCold
	} else if py.fork {
		cat.servers.startServer(plain)
	}
	cat.mu.Unlock()
	var last protocol.Discovery
	start, unpacked := time.Now(), workdir.ReadStamps(code.Dir)
	err = cat.discover(ctx, c, c.modules, func(d protocol.Discovery, _ []string) { last = d })
	for _, m := range last.Modules {
		if err == nil && m.Error != "" {
			err = &ImportError{Module: m.Name, Reason: m.Error, Traceback: m.Traceback, Failed: last.Failed()}
		}
	}
	if err != nil {
		cat.Unload(c.name)
		return last, err
	}
	waitCtx, cancel := context.WithTimeout(ctx, 2*time.Since(start)+forkServerGracePeriod) // an import may hang the second time
	defer cancel()
	cat.servers.awaitServers(waitCtx, c)
	for _, warning := range append(cat.servers.groupWarnings(c), workdir.ImportWritesWarning(unpacked, workdir.ReadStamps(code.Dir))) {
		if warning != "" && len(last.Modules) > 0 {
			last.Modules[0].Warnings = append(slices.Clip(last.Modules[0].Warnings), warning)
		}
	}
	if err := cat.dirs.writes.Watch(code.Dir); err != nil {
		cat.log.Warn("files that tasks write beside deployed code may not be reported", "error", err)
	}
	return last, nil
}

// LastUsed returns when the last execution of deployed code ended, and whether one is running.
func (cat *Catalog) LastUsed(name string) (at time.Time, running bool) {
	cat.mu.Lock()
	defer cat.mu.Unlock()
	if c := cat.codebases.deployed[name]; c != nil {
		return c.usedAt, cat.table.isInUse(c)
	}
	return at, false
}

// Unload stops serving deployed code. It returns false if executions are still using the code.
func (cat *Catalog) Unload(name string) bool {
	cat.mu.Lock()
	c := cat.codebases.deployed[name]
	if c == nil || cat.table.isInUse(c) {
		cat.mu.Unlock()
		return c == nil
	}
	delete(cat.codebases.deployed, name)
	cat.dirs.writes.Forget(c.py.dir)
	removable := []string{c.py.commands}
	for _, code := range c.code.good {
		removable = append(removable, code.snapshot)
	}
	cat.servers.plainServers = slices.DeleteFunc(cat.servers.plainServers, func(fs *forkServer) bool {
		if fs.py != c.py {
			return false
		}
		fs.closed = true
		cat.servers.stopServer(fs, serverOff)
		return true
	})
	cat.servers.syncServers()
	cat.mu.Unlock()
	for _, dir := range removable {
		if dir != "" {
			confine.RemoveTree(dir)
		}
	}
	return true
}

// HasSetup reports whether one of the pool's own modules belongs to a project with a setup function
// or secrets.
func (cat *Catalog) HasSetup() bool {
	return slices.ContainsFunc(cat.codebases.own.modules, func(module string) bool { return cat.codebases.own.pythonOf(module).project.NeedsSetup() })
}

// StaleModules returns the configured modules whose environment has changed since their import
// began. code is as in Job.
func (cat *Catalog) StaleModules(ctx context.Context, code string) (stale []string) {
	cat.mu.Lock()
	c, err := cat.codebases.codebaseOf(protocol.Job{Code: code})
	if err != nil {
		cat.mu.Unlock()
		return nil
	}
	envs := maps.Clone(c.envs)
	cat.mu.Unlock()
	for _, module := range slices.Sorted(maps.Keys(envs)) {
		if env := cat.importer.currentEnv(ctx, c, module); env.err != envs[module].err || env.key() != envs[module].key() {
			stale = append(stale, module)
		}
	}
	return stale
}

// Reimport imports modules again with their current environment, and reports as DiscoverEach does.
// It skips a module whose files have changed since it was imported, because only Watch may change
// the code that is served.
func (cat *Catalog) Reimport(
	ctx context.Context,
	code string,
	modules []string,
	onDiscovery func(protocol.Discovery),
) error {
	cat.mu.Lock()
	c, err := cat.codebases.codebaseOf(protocol.Job{Code: code})
	cat.mu.Unlock()
	if err != nil {
		return err
	}
	modules = slices.DeleteFunc(slices.Clone(modules), func(module string) bool {
		if file, _ := cat.Outdated(module); code != "" || file == "" {
			return false
		}
		cat.log.Warn("the module's files have changed, so its schedules and other options stay as they are until the node restarts; new runs get the new variables", "module", module)
		cat.importer.useEnv(c, module, cat.importer.currentEnv(ctx, c, module))
		return true
	})
	return cat.discover(ctx, c, modules, func(d protocol.Discovery, _ []string) { onDiscovery(d) })
}

// ImportErrors returns, by module, the errors of code that was imported successfully earlier but
// now fails to import, for example after a package upgrade. It covers only the modules that have a
// fork server.
func (cat *Catalog) ImportErrors() map[string]string {
	cat.mu.Lock()
	defer cat.mu.Unlock()
	errs := map[string]string{}
	for _, fs := range slices.Clone(cat.servers.recent) {
		if cat.supervision.state == stateRunning {
			cat.renewal.checkPackages(fs.py)
		}
		if text := strings.TrimSpace(fs.importError); text != "" {
			errs[fs.name] = text[strings.LastIndexByte(text, '\n')+1:]
		}
	}
	return errs
}
