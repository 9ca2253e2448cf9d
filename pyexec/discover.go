package pyexec

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// slowImportThreshold is how long discovery waits for all modules to be imported. After that, the
// imported modules are served, and each remaining module is served as soon as its import finishes.
const slowImportThreshold = 5 * time.Second

// StillServingSuffix ends the error of a module whose previous code is still served.
const StillServingSuffix = "; the last good code keeps serving"

// Discover imports each module in a temporary process and starts serving those that succeed. A
// module that fails is reported with its name and the reason, and its previous code, if any, is
// still served.
func (cat *Catalog) Discover(ctx context.Context) (protocol.Discovery, error) {
	var last protocol.Discovery
	err := cat.DiscoverEach(ctx, func(d protocol.Discovery) { last = d })
	return last, err
}

// DiscoverEach is like Discover, for callers that do not wait for slow modules. It calls
// onDiscovery with the current discovery each time some modules have been imported, and returns
// once all have been imported.
func (cat *Catalog) DiscoverEach(ctx context.Context, onDiscovery func(protocol.Discovery)) error {
	return cat.discover(ctx, cat.codebases.own, cat.codebases.own.modules,
		func(d protocol.Discovery, _ []string) { onDiscovery(d) })
}

// discover calls report with the discovery when all modules are imported, and earlier if some are
// slow. Each call also receives the files of the modules imported since the previous call.
func (cat *Catalog) discover(
	ctx context.Context,
	c *codebase,
	modules []string,
	report func(protocol.Discovery, []string),
) error {
	c.discoveryMu.Lock()
	defer c.discoveryMu.Unlock()
	importing := slices.Clone(modules)
	results := make(chan discoveredModule, len(importing))
	sem := make(chan struct{}, runtime.NumCPU())
	for _, name := range importing {
		go func() { results <- cat.importer.importThrottled(ctx, c, sem, name) }()
	}
	slowImportTimer := time.NewTimer(cat.importer.slowImport)
	defer slowImportTimer.Stop()
	waitForAll := true
	var ready []discoveredModule
	for {
		if len(importing) > 0 {
			select {
			case f := <-results:
				ready = append(ready, f)
				i := slices.Index(importing, f.name)
				importing = slices.Delete(importing, i, i+1)
			case <-slowImportTimer.C:
				waitForAll = false
			}
		}
		if len(importing) > 0 && (waitForAll && !cat.refreshPending.Load() || ctx.Err() != nil) {
			continue
		}
		if err := ctx.Err(); err != nil {
			for _, f := range ready {
				confine.RemoveTree(f.snapshot)
			}
			return fmt.Errorf("module discovery was interrupted: %w", err)
		}
		report(cat.adoptCode(c, ready, slices.Clone(importing)))
		if ready = nil; len(importing) == 0 {
			return nil
		}
	}
}

// adoptCode chooses, for each module in results, between the new code and the last good code. The
// modules in importing are still being imported.
func (cat *Catalog) adoptCode(
	c *codebase,
	results []discoveredModule,
	importing []string,
) (protocol.Discovery, []string) {
	var files []string
	var removable []string
	updated := map[string]goodCode{}
	cat.mu.Lock()
	d := protocol.Discovery{Importing: importing}
	for _, f := range results {
		files = append(files, f.manifest.Files...)
		last, served := c.code.good[f.name]
		m := protocol.Module{Name: f.name, Targets: f.manifest.Targets, Error: f.reason, Traceback: f.trace, Refused: f.manifest.Refused, Warnings: f.manifest.Warnings, Undecorated: f.manifest.Undecorated, Files: f.filesDigest, Fresh: true, StartedAt: f.startedAt}
		m.Stubs = f.manifest.Stubs
		switch {
		case served && f.digest != "" && f.digest == last.digest: // already being served
			removable = append(removable, f.snapshot)
			m.Fresh = c.moduleStates[f.name].Error != ""
		case f.reason == "", !served && len(f.manifest.Targets) > 0:
			updated[f.name] = goodCode{snapshot: f.snapshot, digest: f.digest, files: f.filesDigest, sources: f.sources, targets: f.manifest.Targets}
		case served:
			m.Targets, m.Files = last.targets, last.files
			m.Error += StillServingSuffix
			removable = append(removable, f.snapshot)
		default:
			removable = append(removable, f.snapshot)
		}
		c.moduleStates[f.name] = m
	}
	for _, name := range c.modules {
		if m, known := c.moduleStates[name]; known {
			d.Modules = append(d.Modules, m)
			m.Fresh = false
			c.moduleStates[name] = m
		}
	}
	removable = append(removable, c.code.replace(updated)...)
	d.Generation = c.code.generation
	var stale []*executor
	for _, fs := range cat.servers.plainServers {
		if !fs.py.thirdParty || d.Generation < 2 {
			continue
		}
		fs.idle = slices.DeleteFunc(fs.idle, func(e *executor) bool { // it may have preloaded the old code
			old := e.generation < d.Generation
			if old {
				stale = append(stale, e)
			}
			return old
		})
	}
	cat.servers.syncServers()
	cat.starter.refill()
	cat.mu.Unlock()
	for _, e := range stale {
		e.kill()
	}
	for _, dir := range removable {
		if dir != "" {
			confine.RemoveTree(dir)
		}
	}
	return d, files
}
