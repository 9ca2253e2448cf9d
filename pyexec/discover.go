package pyexec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// slowImportThreshold is how long discovery waits for all modules to be imported. After that, the
// imported modules are served, and each remaining module is served as soon as its import finishes.
const slowImportThreshold = 5 * time.Second

// StillServingSuffix ends the error of a module whose previous code is still served.
const StillServingSuffix = "; the last good code keeps serving"

// Discover imports each module in a temporary process and starts serving those that succeed. A
// module that fails is reported with its name and the reason, and its previous code, if any, is
// still served.
func (p *Pool) Discover(ctx context.Context) (protocol.Discovery, error) {
	var last protocol.Discovery
	err := p.DiscoverEach(ctx, func(d protocol.Discovery) { last = d })
	return last, err
}

// DiscoverEach is like Discover, for callers that do not wait for slow modules. It calls
// onDiscovery with the current discovery each time some modules have been imported, and returns
// once all have been imported.
func (p *Pool) DiscoverEach(ctx context.Context, onDiscovery func(protocol.Discovery)) error {
	return p.discover(ctx, &p.codebase, p.modules, func(d protocol.Discovery, _ []string) { onDiscovery(d) })
}

// discover calls report with the discovery when all modules are imported, and earlier if some are
// slow. Each call also receives the files of the modules imported since the previous call.
func (p *Pool) discover(ctx context.Context, c *codebase, modules []string, report func(protocol.Discovery, []string)) error {
	c.discoveryMu.Lock()
	defer c.discoveryMu.Unlock()
	importing := slices.Clone(modules)
	results := make(chan discoveredModule, len(importing))
	sem := make(chan struct{}, runtime.NumCPU())
	for _, name := range importing {
		go func() { results <- p.importThrottled(ctx, c, sem, name) }()
	}
	slowImportTimer := time.NewTimer(p.slowImport)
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
		if len(importing) > 0 && (waitForAll && !p.refreshPending.Load() || ctx.Err() != nil) {
			continue
		}
		if err := ctx.Err(); err != nil {
			for _, f := range ready {
				confine.RemoveTree(f.snapshot)
			}
			return fmt.Errorf("module discovery was interrupted: %w", err)
		}
		report(p.adoptCode(c, ready, slices.Clone(importing)))
		if ready = nil; len(importing) == 0 {
			return nil
		}
	}
}

// importThrottled imports a module, limiting the number of concurrent imports. A slow import gives
// up its slot.
func (p *Pool) importThrottled(ctx context.Context, c *codebase, sem chan struct{}, name string) discoveredModule {
	sem <- struct{}{}
	release := sync.OnceFunc(func() { <-sem })
	defer release()
	if err := ctx.Err(); err != nil {
		return discoveredModule{name: name, reason: err.Error()}
	}
	slowImportTimer := time.AfterFunc(p.slowImport, func() {
		p.log.Warn("module is still being imported; the other modules will not wait for it", "module", name, "for", p.slowImport, "limit", p.cfg.DiscoverTimeout)
		release()
	})
	defer slowImportTimer.Stop()
	return p.importModule(ctx, c, name)
}

// adoptCode chooses, for each module in results, between the new code and the last good code. The
// modules in importing are still being imported.
func (p *Pool) adoptCode(c *codebase, results []discoveredModule, importing []string) (protocol.Discovery, []string) {
	var files []string
	var removable []string
	updated := map[string]goodCode{}
	p.mu.Lock()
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
	for _, fs := range p.plainServers {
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
	p.syncServers()
	p.refill()
	p.mu.Unlock()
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

// importModule runs discover for one module.
func (p *Pool) importModule(ctx context.Context, c *codebase, name string) discoveredModule {
	importEnv := p.currentEnv(ctx, c, name)
	p.useEnv(c, name, importEnv)
	return p.importWithEnv(ctx, c, name, importEnv)
}

func (p *Pool) importWithEnv(
	ctx context.Context, c *codebase, name string, importEnv moduleEnv, extraEnv ...string,
) discoveredModule {
	f := discoveredModule{name: name, startedAt: time.Now()}
	py := c.pythonOf(name)
	if importEnv.err != "" {
		f.reason = importEnv.err
		return f
	}
	env := slices.Concat(importEnv.list(), py.env, extraEnv)
	if !py.thirdParty {
		p.mu.Lock()
		p.seq++
		f.snapshot = filepath.Join(c.code.dir, p.area.UnguessableName(strconv.FormatUint(p.seq, 10)))
		p.mu.Unlock()
		if err := p.area.Mkdir(f.snapshot); err != nil {
			f.reason = fmt.Sprintf("cannot create a snapshot of its code: %v", err)
			return f
		}
		roots := strings.Join(py.path, string(os.PathListSeparator))
		env = append(env, "COFLUX_SNAPSHOT="+f.snapshot, "COFLUX_CODE_ROOTS="+roots)
	}
	out, errText, status, err := p.runDiscover(ctx, py, name, env)
	errText = p.redact(importEnv.ImportEnv, errText) // before lines are taken from it
	switch {
	case err != nil:
		f.reason = err.Error()
	case len(out) >= maxManifest:
		f.reason = fmt.Sprintf("the definitions of its tasks and workflows exceed %d MiB: split the module, or use smaller default values", maxManifest>>20)
	case status.Failed():
		f.reason = fmt.Sprintf("discovery failed (%s)", status.Explain(p.cfg.Limits))
		if last := lastLine(errText); last != "" && status.Shortage == nil {
			f.reason += ": " + last
		}
		f.trace = errText
		if strings.Contains(errText, "No module named coflux") {
			f.reason = "discovery failed: the coflux package is not installed in this Python environment"
		}
		f.reason += py.probe.ShadowingHint(name, f.reason)
	default:
		f.parseManifest(out, errText)
		f.reason += py.probe.ShadowingHint(name, f.reason)
		f.validateTargets(p.cfg.Check)
		p.protectSecrets(&f, importEnv.ImportEnv)
		for i := range f.manifest.Targets {
			f.manifest.Targets[i].ProjectSecrets = py.project.Secrets
			f.manifest.Targets[i].KeepQueuedRuns = py.project.KeepQueuedRuns || py.thirdParty
			f.manifest.Targets[i].HasEdition = py.project.HasEdition()
			p.limitSharing(&f.manifest.Targets[i], py)
		}
		_ = confine.AsOwner(f.snapshot, func() error { // without a digest, the module is treated as changed
			f.digest, f.filesDigest, f.sources = f.computeDigest(), f.computeFilesDigest(), f.readSources()
			return nil
		})
	}
	return f
}

// runDiscover runs the process that imports a module, until it exits or times out.
func (p *Pool) runDiscover(ctx context.Context, py *python, name string, env []string) (out []byte, errText string, s supervisor.ExitStatus, err error) {
	stdout, err := pipes.NewCapture(maxManifest)
	if err != nil {
		return nil, "", s, err
	}
	defer stdout.Close()
	stderr, err := pipes.NewCapture(64 << 10)
	if err != nil {
		return nil, "", s, err
	}
	defer stderr.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, p.cfg.DiscoverTimeout, fmt.Errorf("the import did not finish within %s", p.cfg.DiscoverTimeout))
	defer cancel()
	spec := supervisor.Spec{Argv: append(slices.Clone(py.argv), "discover", name), Env: env, Dir: py.dir}
	if s, err = p.runProcess(ctx, spec, stdout, stderr); err != nil {
		return nil, "", s, err
	}
	return stdout.Bytes(), string(stderr.Bytes()), s, nil
}
