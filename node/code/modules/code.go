package modules

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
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
	discovery protocol.Discovery
	base      interpreter.Probe // as it was when the environment was built
	python    string            // the release of base, or "" if it is that of the pool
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
func (l *loader) loaded(name string) *deployedCode {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.codes[name]; c != nil && c.isReady() {
		return c
	}
	return nil
}

// discoveryOf returns the result of the latest import of loaded code.
func (l *loader) discoveryOf(c *deployedCode) protocol.Discovery {
	l.mu.Lock()
	defer l.mu.Unlock()
	return c.discovery
}

// acquire imports code, unless the import is done or in progress, and waits for the result. The
// import is cancelled once the contexts of all waiters are done. The code stays loaded at least
// until release is called.
func (l *loader) acquire(ctx context.Context, code apitype.DeploymentCode) (c *deployedCode, release func(), err error) {
	name := state.CodeID(code.Deployment, code.Bundle, code.Imports, code.Environment)
	l.mu.Lock()
	for c = l.codes[name]; c != nil && c.abandoned && !c.isReady(); c = l.codes[name] { // its process has not exited yet
		l.mu.Unlock()
		select {
		case <-c.ready:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		l.mu.Lock()
	}
	if c == nil {
		loadCtx, cancel := context.WithCancel(l.Lifetime)
		c = &deployedCode{ready: make(chan struct{}), environment: code.Environment, cancel: cancel}
		l.codes[name] = c
		l.work.Go(func() {
			defer cancel()
			l.load(loadCtx, name, code, c)
		})
	}
	c.refs++
	l.mu.Unlock()
	release = func() {
		l.mu.Lock()
		defer l.mu.Unlock()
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
func (l *loader) load(ctx context.Context, name string, code apitype.DeploymentCode, c *deployedCode) {
	end, err := l.admit(name)
	if err == nil {
		defer func() { end(c.err == nil) }()
		panicErr := panics.Call(l.Log, "the deployed code "+name, func() {
			base, release := l.baseInterpreter(code.Environment)
			l.mu.Lock()
			c.base, c.python = base, release
			l.mu.Unlock()
			c.discovery, c.size, err = l.fetchAndImport(ctx, name, code, base)
		})
		err = errors.Join(err, panicErr)
	}
	c.err = err
	l.mu.Lock()
	if c.err != nil {
		delete(l.codes, name)
	} else if old := l.old[name]; old != nil {
		old.targets, old.usedAt = c.targets(name), time.Now()
	}
	l.mu.Unlock()
	close(c.ready)
	if c.err == nil {
		l.Log.Info("serving deployed code", "code", name)
		for _, warning := range c.discovery.Warnings() {
			l.Log.Warn(warning, "code", name)
		}
		l.declare()
	}
}

// reimport imports code again if its environment has changed, and reports whether it has.
func (l *loader) reimport(ctx context.Context, name string, c *deployedCode) bool {
	stale := l.Pool.Catalog.StaleModules(ctx, name)
	if len(stale) == 0 {
		return false
	}
	before, _ := deployableManifests(l.discoveryOf(c))
	var discovery protocol.Discovery
	if l.Pool.Catalog.Reimport(ctx, name, stale, func(latest protocol.Discovery) { discovery = latest }) != nil {
		return false // the node is stopping, or the code was unloaded
	}
	l.mu.Lock()
	c.discovery = discovery
	l.mu.Unlock()
	after, _ := deployableManifests(discovery)
	c.redefined = c.redefined || !reflect.DeepEqual(before, after)
	l.declare()
	return true
}

// setEnvError logs and announces why code does not work with the current environment, or that it
// does.
func (l *loader) setEnvError(name string, c *deployedCode, problem error) {
	l.mu.Lock()
	changed := fmt.Sprint(problem) != fmt.Sprint(c.envErr)
	c.envErr = problem
	l.mu.Unlock()
	if changed && problem != nil {
		l.Log.Error("deployed code does not work with the current variables and secrets", "code", name, "reason", problem)
	}
	if changed {
		l.declare()
	}
}

// importError returns the error of the first module of deployed code that could not be imported.
func (l *loader) importError(name string, discovery protocol.Discovery) error {
	for _, m := range discovery.Modules {
		if m.Error != "" {
			return l.relativeToProject(name, &pyexec.ImportError{Module: m.Name, Reason: strings.TrimSuffix(m.Error, pyexec.StillServingSuffix), Traceback: m.Traceback})
		}
	}
	return nil
}
