package modules

import (
	"context"
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/pyexec"
)

// deployedCode is code that has been imported, or is being imported until ready is closed.
type deployedCode struct {
	ready       chan struct{}
	environment []byte // from apitype.DeploymentCode
	refs        int    // reference count: requests that are testing the code, plus the node itself while it waits for the import
	cancel      func() // cancels the import
	abandoned   bool   // cancelled because no waiters were left
	envErr      error  // why it does not work with the current variables and secrets
	redefined   bool   // a reimport has changed its workflows; only followEnv uses it
	// The remaining fields are set before ready is closed. A reimport replaces discovery, under the
	// mutex of deployments.
	discovery pyexec.Discovery
	size      int64
	err       error
}

func (c *deployedCode) isReady() bool {
	select {
	case <-c.ready:
		return true
	default:
		return false
	}
}

// loaded returns code that has been imported, or nil.
func (d *deployments) loaded(name string) *deployedCode {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.codes[name]; c != nil && c.isReady() {
		return c
	}
	return nil
}

// discoveryOf returns the result of the latest import of loaded code.
func (d *deployments) discoveryOf(c *deployedCode) pyexec.Discovery {
	d.mu.Lock()
	defer d.mu.Unlock()
	return c.discovery
}

// LoadCode imports a deployed version, if it is not loaded, and keeps it until release is called.
func (mods *Modules) LoadCode(ctx context.Context, code string) (release func(), err error) {
	v := mods.Store.View()
	deployment, version := v.DeploymentByCode(mods.ServedWorkspace(v), code)
	if version == nil {
		return nil, errors.New("its version is no longer stored")
	}
	_, release, err = mods.deployments.acquire(ctx, codeOf(deployment, version))
	return release, err
}

func codeOf(d *state.Deployment, v *state.DeployedVersion) apitype.DeploymentCode {
	return apitype.DeploymentCode{Deployment: d.Name, Bundle: v.BlobKey, Imports: v.Imports, Environment: v.Environment}
}

// acquire imports code, unless the import is done or in progress, and waits for the result. The
// import is cancelled once the contexts of all waiters are done. The code stays loaded at least
// until release is called.
func (d *deployments) acquire(ctx context.Context, code apitype.DeploymentCode) (c *deployedCode, release func(), err error) {
	name := state.CodeID(code.Deployment, code.Bundle, code.Imports, code.Environment)
	d.mu.Lock()
	for c = d.codes[name]; c != nil && c.abandoned && !c.isReady(); c = d.codes[name] { // its process has not exited yet
		d.mu.Unlock()
		select {
		case <-c.ready:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		d.mu.Lock()
	}
	if c == nil {
		if reason := d.suspectReasonFor(name); reason != "" {
			d.mu.Unlock()
			return nil, nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: reason}
		}
		loadCtx, cancel := context.WithCancel(d.mods.Lifetime)
		c = &deployedCode{ready: make(chan struct{}), environment: code.Environment, cancel: cancel}
		d.codes[name] = c
		d.mods.work.Go(func() {
			defer cancel()
			d.load(loadCtx, name, code, c)
		})
	}
	c.refs++
	d.mu.Unlock()
	release = func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if c.refs--; c.refs == 0 && !c.isReady() {
			c.abandoned = true
			c.cancel()
		}
	}
	select {
	case <-c.ready:
		err = c.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		release()
		return nil, nil, err
	}
	return c, release, nil
}

// load imports code and declares its targets.
func (d *deployments) load(ctx context.Context, name string, code apitype.DeploymentCode, c *deployedCode) {
	view := d.mods.Store.View()
	end, err := d.guard.begin(name, isNew(view, d.mods.ServedWorkspace(view), name))
	if err == nil {
		defer end()
		panicErr := panics.Call(d.mods.Log, "the deployed code "+name, func() { c.discovery, c.size, err = d.fetchAndImport(ctx, name, code) })
		err = errors.Join(err, panicErr)
	}
	c.err = err
	d.mu.Lock()
	if c.err != nil {
		delete(d.codes, name)
	}
	d.mu.Unlock()
	close(c.ready)
	if c.err == nil {
		d.guard.markServed(name)
		d.mods.Log.Info("serving deployed code", "code", name)
		for _, warning := range c.discovery.Warnings() {
			d.mods.Log.Warn(warning, "code", name)
		}
		d.mods.declare()
		d.mods.requestEnvPass()
	}
}
