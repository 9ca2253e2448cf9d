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
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// slowImport is how long modules wait for each other. After that, the imported ones are served, and
// each of the others as soon as its import finishes.
const slowImport = 5 * time.Second

// Discover imports each module in a temporary process and starts serving those that succeed. A
// module that fails is reported with its name and the reason, and its previous code, if any, is
// still served.
func (p *Pool) Discover(ctx context.Context) (Discovery, error) {
	var last Discovery
	err := p.DiscoverEach(ctx, func(d Discovery) { last = d })
	return last, err
}

// DiscoverEach is like Discover, for callers that do not wait for slow modules. It calls
// onDiscovery with the current discovery each time some modules have been imported, and returns
// when all have been.
func (p *Pool) DiscoverEach(ctx context.Context, onDiscovery func(Discovery)) error {
	return p.discover(ctx, &p.codebase, func(d Discovery, _ []string) { onDiscovery(d) })
}

// discover calls report with the discovery when all modules are imported, and earlier if some are
// slow. Each call also receives the files of the modules imported since the previous call.
func (p *Pool) discover(ctx context.Context, c *codebase, report func(Discovery, []string)) error {
	c.discovering.Lock()
	defer c.discovering.Unlock()
	importing := slices.Clone(c.modules)
	ended := make(chan discoveredModule, len(importing))
	gate := make(chan struct{}, runtime.NumCPU())
	for _, name := range importing {
		go func() { ended <- p.importThrottled(ctx, c, gate, name) }()
	}
	slow := time.NewTimer(p.slowImport)
	defer slow.Stop()
	together := true
	var ready []discoveredModule
	for {
		if len(importing) > 0 {
			select {
			case f := <-ended:
				ready = append(ready, f)
				at := slices.Index(importing, f.name)
				importing = slices.Delete(importing, at, at+1)
			case <-slow.C:
				together = false
			}
		}
		if len(importing) > 0 && (together && !p.refreshPending.Load() || ctx.Err() != nil) {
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
func (p *Pool) importThrottled(ctx context.Context, c *codebase, gate chan struct{}, name string) discoveredModule {
	gate <- struct{}{}
	release := sync.OnceFunc(func() { <-gate })
	defer release()
	if err := ctx.Err(); err != nil {
		return discoveredModule{name: name, reason: err.Error()}
	}
	slow := time.AfterFunc(p.slowImport, func() {
		p.log.Warn("module is still being imported; the other modules will not wait for it", "module", name, "for", p.slowImport, "limit", p.cfg.DiscoverTimeout)
		release()
	})
	defer slow.Stop()
	return p.importModule(ctx, c, name)
}

// adoptCode chooses, for each module in all, between the new code and the last good code. The
// modules in importing are still being imported.
func (p *Pool) adoptCode(c *codebase, all []discoveredModule, importing []string) (Discovery, []string) {
	var files []string
	var free []string
	fresh := map[string]goodCode{}
	p.mu.Lock()
	d := Discovery{Importing: importing}
	for _, f := range all {
		files = append(files, f.manifest.Files...)
		last, served := c.code.good[f.name]
		m := Module{Name: f.name, Targets: f.manifest.Targets, Error: f.reason, Traceback: f.trace, Refused: f.manifest.Refused, Plain: f.manifest.Plain, Files: f.content, Fresh: true}
		switch {
		case served && f.digest != "" && f.digest == last.digest: // already being served
			free = append(free, f.snapshot)
			m.Fresh = c.offers[f.name].Error != ""
		case f.reason == "", !served && len(f.manifest.Targets) > 0:
			fresh[f.name] = goodCode{snapshot: f.snapshot, digest: f.digest, files: f.content, sources: f.sources, targets: f.manifest.Targets}
		case served:
			m.Targets, m.Files = last.targets, last.files
			m.Error += "; the last good code keeps serving"
			free = append(free, f.snapshot)
		default:
			free = append(free, f.snapshot)
		}
		c.offers[f.name] = m
	}
	for _, name := range c.modules {
		if m, known := c.offers[name]; known {
			d.Modules = append(d.Modules, m)
			m.Fresh = false
			c.offers[name] = m
		}
	}
	free = append(free, c.code.replace(fresh)...)
	d.Generation = c.code.generation
	var stale []*executor
	for _, fs := range p.plainServers {
		if !fs.py.foreign || d.Generation < 2 {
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
	for _, dir := range free {
		if dir != "" {
			confine.RemoveTree(dir)
		}
	}
	return d, files
}

// importModule runs discover for one module.
func (p *Pool) importModule(ctx context.Context, c *codebase, name string) discoveredModule {
	f := discoveredModule{name: name}
	py := c.pythonOf(name)
	env := py.env
	if !py.foreign {
		p.mu.Lock()
		p.seq++
		f.snapshot = filepath.Join(c.code.dir, p.area.unguessableName(strconv.FormatUint(p.seq, 10)))
		p.mu.Unlock()
		if err := p.area.make(f.snapshot); err != nil {
			f.reason = fmt.Sprintf("cannot create a snapshot of its code: %v", err)
			return f
		}
		roots := strings.Join(py.path, string(os.PathListSeparator))
		env = append(slices.Clone(env), "COFLUX_SNAPSHOT="+f.snapshot, "COFLUX_CODE_ROOTS="+roots)
	}
	out, errText, status, err := p.runDiscover(ctx, py, name, env)
	switch {
	case err != nil:
		f.reason = err.Error()
	case status.Failed():
		f.reason = fmt.Sprintf("discovery failed (%s)", status)
		if last := lastLine(errText); last != "" {
			f.reason += ": " + last
		}
		f.trace = errText
		if strings.Contains(errText, "No module named coflux") {
			f.reason = "discovery failed: the coflux package is not installed in this Python environment"
		}
		f.reason += py.probe.ShadowingHint(name, f.reason)
	default:
		f.read(out, errText)
		f.reason += py.probe.ShadowingHint(name, f.reason)
		f.check(p.cfg.Check)
		_ = confine.AsOwner(f.snapshot, func() error { // without a digest it counts as new code
			f.digest, f.content, f.sources = f.sum(), f.files(), f.readSources()
			return nil
		})
	}
	return f
}

// runDiscover runs the process that imports a module, until it exits or times out.
func (p *Pool) runDiscover(ctx context.Context, py *python, name string, env []string) (out []byte, errText string, s supervisor.ExitStatus, err error) {
	p.mu.Lock()
	sup, state := p.supervisor, p.state
	if state == stateRunning {
		p.wg.Add(1)
		defer p.wg.Done()
	}
	p.mu.Unlock()
	if state != stateRunning {
		return nil, "", s, ErrStopped
	}
	o, err := newCapture(maxManifest)
	if err != nil {
		return nil, "", s, err
	}
	defer o.close()
	e, err := newCapture(64 << 10)
	if err != nil {
		return nil, "", s, err
	}
	defer e.close()
	ended := make(chan supervisor.ExitStatus, 1)
	spec := supervisor.Spec{
		Argv: append(slices.Clone(py.argv), "discover", name), Env: env, Dir: py.dir,
		Files: []*os.File{p.null, o.w, e.w},
	}
	proc, err := sup.Spawn(spec, func(s supervisor.ExitStatus) { ended <- s })
	if err != nil {
		return nil, "", s, fmt.Errorf("failed to run discovery: %w", err)
	}
	o.start()
	e.start()
	limit := time.NewTimer(p.cfg.DiscoverTimeout)
	defer limit.Stop()
	select {
	case s = <-ended:
	case <-limit.C:
		err = fmt.Errorf("the import did not finish within %s", p.cfg.DiscoverTimeout)
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		proc.Kill()
		<-ended
		return nil, "", s, err
	}
	if s.Gone {
		return nil, "", s, supervisor.ErrGone
	}
	return o.bytes(), string(e.bytes()), s, nil
}
