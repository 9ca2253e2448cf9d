package modules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec"
)

// Bounds of the backoff before a node retries a failed import of deployed code.
const (
	minRetryDelay = 5 * time.Second
	maxRetryDelay = 10 * time.Minute
)

// deployments serves the code deployed in the node's workspace.
type deployments struct {
	mods *Modules
	dir  string // one directory per code version

	guard *importGuard

	envMu sync.Mutex // serializes environment builds, since several code versions may share an environment

	mu         sync.Mutex // guards the fields below
	codes      map[string]*deployedCode
	loadErrors map[string]*loadError // code that could not be imported
}

// loadError records why a node cannot serve some code.
type loadError struct {
	reason  string
	retryAt time.Time
	backoff time.Duration
}

// fetchAndImport fetches a bundle, unpacks it, and imports its modules in Python.
func (d *deployments) fetchAndImport(ctx context.Context, name string, code apitype.DeploymentCode) (discovery pyexec.Discovery, size int64, err error) {
	if err := d.mods.startPool(ctx); err != nil {
		return discovery, 0, err
	}
	python, err := d.environment(ctx, code.Environment)
	if err != nil {
		return discovery, 0, err
	}
	content, size, err := d.mods.Blobs.Open(ctx, code.Bundle)
	if err != nil {
		return discovery, 0, fmt.Errorf("cannot read the bundle: %w", err)
	}
	defer content.Close()
	dir := filepath.Join(d.dir, name)
	// Other users of the machine cannot list the parent, so they cannot find the directory without
	// knowing its name.
	if err := errors.Join(d.mods.Disk.CheckSpace(true), os.RemoveAll(dir), os.MkdirAll(d.dir, 0o711)); err != nil {
		return discovery, 0, fmt.Errorf("cannot unpack the bundle: %w", err)
	}
	if err := unpack(ctx, d.mods.Disk, content, dir); err != nil {
		return discovery, 0, fmt.Errorf("cannot unpack the bundle: %w", err)
	}
	discovery, err = d.mods.Pool.Load(ctx, pyexec.Code{Name: name, Dir: dir, Path: bundle.SearchPath(dir), Python: python, Modules: code.Imports})
	if err != nil {
		_ = os.RemoveAll(dir) // the next attempt removes it too
	}
	return discovery, size, d.relativeToProject(name, err)
}

// relativeToProject removes the directory of deployed code from the file names in an import error.
func (d *deployments) relativeToProject(name string, err error) error {
	var importErr *pyexec.ImportError
	if dir := filepath.Join(d.dir, name); errors.As(err, &importErr) {
		importErr.Reason = strings.ReplaceAll(importErr.Reason, dir+"/", "")
		importErr.Traceback = strings.ReplaceAll(importErr.Traceback, dir+"/", "")
	}
	return err
}

// environment builds the Python environment that code requires and returns its interpreter, or ""
// if the code requires none.
func (d *deployments) environment(ctx context.Context, spec []byte) (python string, err error) {
	if spec == nil {
		return "", nil
	}
	d.envMu.Lock()
	defer d.envMu.Unlock()
	ctx, done := d.mods.Disk.CancelWhenFull(ctx)
	defer done()
	python, err = environment.Prepare(ctx, d.mods.Pool.Interpreter(), d.mods.Pool.User(), spec, d.environmentsDir(), d.fetchBlob)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, blob.ErrFull) {
		err = cause
	}
	return python, err
}

// fetchBlob writes a blob to a new file.
func (d *deployments) fetchBlob(ctx context.Context, key, path string) error {
	content, _, err := d.mods.Blobs.Open(ctx, key)
	if err != nil {
		return err
	}
	defer content.Close()
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

// reconcileLoop serves the code that the workspace needs: the current versions, and older ones that
// runs were started with.
func (d *deployments) reconcileLoop(ctx context.Context) {
	swept := false
	for ctx.Err() == nil {
		view := d.mods.Store.View().Watching()
		interval := time.Minute
		if workspace := d.mods.ServedWorkspace(view); workspace != "" {
			interval = d.fetch(ctx, view, workspace)
			d.unloadUnused(workspace)
			if !swept && interval == time.Minute { // all needed code is served, so anything else is left over from a crash
				swept = true
				d.sweep()
			}
		}
		waitCtx, cancel := context.WithTimeout(ctx, interval)
		_ = view.Changed().Wait(waitCtx)
		cancel()
	}
}

// needed returns the code that the node must serve. Only the deployments are watched, because
// nothing new can use a version that is neither current nor in use.
func (d *deployments) needed(v *state.View, workspace string) map[string]apitype.DeploymentCode {
	needed := map[string]apitype.DeploymentCode{}
	var useCounts map[string]int
	for deployment := range v.Deployments(workspace) {
		if useCounts == nil {
			useCounts = d.mods.Store.View().CodeInUse(workspace)
		}
		for _, version := range deployment.Versions {
			current := version.Number == deployment.Current().Number && deployment.Active()
			if current || useCounts[version.Code] > 0 {
				needed[version.Code] = codeOf(deployment, &version)
			}
		}
	}
	return needed
}

// fetch imports missing code concurrently and returns the delay until the next call.
func (d *deployments) fetch(ctx context.Context, view *state.View, workspace string) time.Duration {
	needed := d.needed(view, workspace)
	delay, changed := time.Minute, false
	defer func() {
		if changed {
			d.mods.declare()
		}
	}()
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, code := range needed {
		c, loadErr := d.codes[name], d.loadErrors[name]
		switch {
		case c != nil && c.isReady():
		case c != nil:
			delay = min(delay, minRetryDelay)
		case loadErr != nil && time.Now().Before(loadErr.retryAt):
			delay = min(delay, time.Until(loadErr.retryAt))
		case d.deferImport(view, workspace, name, &delay, &changed):
		default:
			delay = min(delay, minRetryDelay)
			d.mods.work.Go(func() { d.tryImport(ctx, name, code) })
		}
	}
	for name := range d.loadErrors {
		if _, stillNeeded := needed[name]; !stillNeeded {
			delete(d.loadErrors, name)
		}
	}
	return delay
}

func (d *deployments) tryImport(ctx context.Context, name string, code apitype.DeploymentCode) {
	_, release, err := d.acquire(ctx, code)
	if err == nil {
		release()
	}
	if ctx.Err() != nil {
		return
	}
	d.mu.Lock()
	previous := d.loadErrors[name]
	failedBefore := previous != nil && previous.backoff > 0 // otherwise the node has not tried to import it
	delete(d.loadErrors, name)
	if err != nil {
		loadErr := &loadError{reason: cannotServePrefix + err.Error(), backoff: minRetryDelay}
		if failedBefore {
			loadErr.backoff = min(2*previous.backoff, maxRetryDelay)
		}
		loadErr.retryAt = time.Now().Add(loadErr.backoff)
		d.loadErrors[name] = loadErr
	}
	d.mu.Unlock()
	if err != nil && !failedBefore {
		d.mods.Log.Error("cannot serve deployed code on this node; will retry", "code", name, "reason", err)
	}
	if err != nil || previous != nil {
		d.mods.declare()
	}
}

// unloadUnused removes code that is no longer needed.
func (d *deployments) unloadUnused(workspace string) {
	dropped := false
	d.mu.Lock()
	needed := d.needed(d.mods.Store.View(), workspace) // read again: a request that just ended may have made its code current
	for name, c := range d.codes {
		if _, stillNeeded := needed[name]; stillNeeded || c.refs > 0 || !c.isReady() || !d.mods.Pool.Unload(name) {
			continue
		}
		delete(d.codes, name)
		dropped = true
		if err := os.RemoveAll(filepath.Join(d.dir, name)); err != nil {
			d.mods.Log.Warn("cannot remove unused deployed code", "code", name, "error", err)
		}
	}
	d.mu.Unlock()
	d.guard.drop(func(code string) bool { _, ok := needed[code]; return ok })
	if dropped {
		d.mods.declare()
		d.sweep()
	}
}

// sweep removes the Python environments that no code uses.
func (d *deployments) sweep() {
	if !d.envMu.TryLock() {
		return // the next sweep will remove them
	}
	defer d.envMu.Unlock()
	var used []json.RawMessage
	d.mu.Lock()
	for _, c := range d.codes {
		if c.environment != nil {
			used = append(used, c.environment)
		}
	}
	d.mu.Unlock()
	if err := environment.Sweep(d.mods.Pool.Interpreter(), d.mods.Pool.User(), used, d.environmentsDir()); err != nil {
		d.mods.Log.Warn("cannot remove unused Python environments", "error", err)
	}
}

func (d *deployments) environmentsDir() string {
	return filepath.Join(d.mods.Dir, "scratch", "environments")
}

// targets returns the targets of all imported code.
func (d *deployments) targets() (targets []state.DeclaredTarget) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, c := range d.codes {
		if !c.isReady() {
			continue
		}
		if len(c.discovery.Modules) == 0 {
			targets = append(targets, state.PackagesOffer(name))
		}
		for _, t := range DeclaredTargets(c.discovery) {
			t.Code, t.Files = name, "" // the code determines the files
			targets = append(targets, t)
		}
	}
	slices.SortStableFunc(targets, func(a, b state.DeclaredTarget) int { return strings.Compare(a.Code, b.Code) })
	return targets
}

// addToManifest adds the served code, and the reasons why other code is not served, to the
// manifest.
func (d *deployments) addToManifest(m *manifest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m.Errors = map[string]string{}
	for name, loadErr := range d.loadErrors {
		m.Errors[name] = loadErr.reason
	}
	m.Suspects = d.guard.suspected(true)
	counts := map[string]int{}
	m.Provides = map[string][]string{}
	for name, c := range d.codes {
		if c.isReady() {
			if c.envErr != nil {
				m.Errors[name] = apitype.EnvImportFailed + c.envErr.Error()
			}
			for _, mod := range c.discovery.Modules {
				counts[mod.Name] = max(counts[mod.Name], len(mod.Targets))
				m.Provides[mod.Name] = slices.Compact(slices.Sorted(slices.Values(append(provided(mod.Name, mod.Targets), m.Provides[mod.Name]...))))
			}
		}
	}
	m.Deployed = counts
}
