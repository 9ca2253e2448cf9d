package modules

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

const (
	// idleCheckInterval is how often a running secondary workspace checks whether it can stop.
	idleCheckInterval = time.Second
	// releaseTimeout is how long it waits for an execution that arrives while it stops, before it continues.
	releaseTimeout = 5 * time.Second
)

// secondary is a secondary workspace from its start until it has stopped. Its processes stop after
// idleTimeout without work. Its agent stays for as long as it has triggers or executions that cannot start,
// because the session declares what those need.
type secondary struct {
	set       *Secondaries
	workspace *state.Workspace
	startedAt time.Time
	ready     chan struct{}
	err       error // set before ready is closed

	// The remaining fields are guarded by Secondaries.mu.
	mods       *Modules // nil until it has started
	refs       int      // the requests that use it
	isStopping bool
	isDetached bool // nothing but run may use its agent
}

// run serves the workspace until it is idle or no longer served, or the node stops.
func (sec *secondary) run() {
	ctx, cancel := context.WithCancel(sec.set.Primary.Lifetime)
	defer cancel()
	mods, err := sec.open(ctx)
	if err != nil {
		sec.set.Primary.Log.Error("cannot serve a workspace", "workspace", sec.workspace.Name, "error", err)
		sec.err = err
		close(sec.ready)
		return
	}
	sec.set.mu.Lock()
	isDraining := sec.set.isDraining // the node's drain has missed it
	if !isDraining {
		sec.mods = mods
	}
	sec.set.mu.Unlock()
	if isDraining {
		sec.err = errors.New("the node is stopping")
		close(sec.ready)
		return
	}
	mods.Log.Info("serving the workspace")
	mods.work.Go(func() { mods.catchUp(ctx) })
	mods.work.Go(func() { mods.Follow(ctx) })
	mods.startAgent()
	close(sec.ready)
	for clock.Sleep(ctx, idleCheckInterval) {
		if sec.tryRelease(ctx) && sec.detach() {
			break
		}
	}
	cancel()
	if err := mods.Stop(ctx); err != nil {
		mods.Log.Warn("Python processes did not exit", "error", err)
	}
	for sec.isInUse() { // a request may still begin an import, which fails at once
		time.Sleep(demandInterval)
	}
	mods.Wait()
	mods.Log.Info("stopped serving the workspace")
}

func (sec *secondary) open(ctx context.Context) (*Modules, error) {
	primary := sec.set.Primary
	if err := sec.checkBases(); err != nil {
		return nil, err
	}
	dir := sec.set.dir(sec.workspace.ID)
	settings := primary.Settings
	settings.Workspace = sec.workspace.Name
	settings.RunAs = sec.set.RunAs
	settings.nodeSlots = primary.Concurrency
	settings.Concurrency = secondarySlots(primary.Concurrency)
	settings.Repos = nil
	settings.Path = []string{filepath.Join(dir, "scratch", "path")} // empty, in place of the first workspace's
	if err := os.MkdirAll(settings.Path[0], 0o755); err != nil {
		return nil, err
	}
	mods, err := sec.set.New(ctx, settings, sec.workspace.ID, dir)
	if err != nil {
		return nil, err
	}
	mods.primary = primary
	mods.poolUsedAt = time.Now()
	mods.Pool.DeferPlainServers()
	return mods, mods.Open()
}

// checkBases refuses a workspace that would get the secrets from which its user is meant to keep it.
func (sec *secondary) checkBases() error {
	primary := sec.set.Primary
	for w := range primary.Store.View().Lineage(sec.workspace.ID) {
		if w.Name == primary.Workspace && sec.set.RunAs != primary.RunAs {
			const format = "it is derived from %s, and would get its secrets. Derive previews from " +
				"a workspace without a base, such as staging"
			return fmt.Errorf(format, w.Name)
		}
	}
	return nil
}

// await is the rest of Secondaries.acquire, once it holds a reference.
func (sec *secondary) await(ctx context.Context) (mods *Modules, release func(), err error) {
	release = func() {
		sec.set.mu.Lock()
		defer sec.set.mu.Unlock()
		sec.refs--
	}
	select {
	case <-sec.ready:
	case <-ctx.Done():
		release()
		return nil, nil, ctx.Err()
	}
	if sec.err != nil {
		message := fmt.Sprintf(
			"node %s cannot serve workspace %s: %v",
			sec.set.Primary.Name,
			sec.workspace.Name,
			sec.err,
		)
		return nil, nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: message}
	}
	return sec.mods, release, nil
}

func (sec *secondary) isInUse() bool {
	sec.set.mu.Lock()
	defer sec.set.mu.Unlock()
	return sec.refs > 0
}

// isStarting reports whether it is likely to be installing or importing its first code. The caller must hold
// Secondaries.mu.
func (sec *secondary) isStarting() bool {
	return time.Since(sec.startedAt) < slowImport && (sec.mods == nil || !sec.mods.hasDeclared.Load())
}

// tryRelease stops idle processes. It ends the session, and returns true, if nothing needs that either.
func (sec *secondary) tryRelease(ctx context.Context) bool {
	mods := sec.mods
	view := mods.Store.View()
	w := view.Workspace(sec.workspace.ID)
	if w == nil || !w.Live() {
		return true // the leader has ended the session
	}
	isServed := sec.set.serves(w)
	if isServed && (!mods.suspendIdlePool(ctx) || hasWork(view, w)) {
		return false
	}
	if !sec.beginStop() {
		return false
	}
	if !isServed { // it was renamed
		mods.Agent.Drain(ctx, true)
		return true
	}
	mods.Agent.SetStopCause("was idle")
	drainCtx, cancel := context.WithTimeoutCause(ctx, releaseTimeout, agent.ErrRemovalCancelled)
	defer cancel()
	mods.Agent.Drain(drainCtx, false)
	if mods.Agent.NumExecutions() == 0 {
		return true
	}
	sec.set.mu.Lock()
	defer sec.set.mu.Unlock()
	sec.isStopping = false
	if !sec.set.isDraining {
		mods.Agent.Resume()
	}
	return false
}

// beginStop keeps further requests from using the workspace, unless one is using it or the node drains it.
func (sec *secondary) beginStop() bool {
	sec.set.mu.Lock()
	defer sec.set.mu.Unlock()
	sec.isStopping = sec.refs == 0 && !sec.set.isDraining
	return sec.isStopping
}

// detach hides the workspace from the rest of the node, unless the node is draining its agent.
func (sec *secondary) detach() bool {
	sec.set.mu.Lock()
	defer sec.set.mu.Unlock()
	sec.isDetached = !sec.set.isDraining
	sec.isStopping = sec.isDetached
	return sec.isDetached
}

// suspendIdlePool stops all processes if none has been needed for idleTimeout, and reports whether that is so.
func (mods *Modules) suspendIdlePool(ctx context.Context) bool {
	hasExecutions := mods.Agent.NumExecutions() > 0
	mods.deployments.mu.Lock()
	defer mods.deployments.mu.Unlock()
	mods.startMu.Lock()
	defer mods.startMu.Unlock()
	if hasExecutions {
		mods.poolUsedAt = time.Now()
	}
	if len(mods.deployments.codes) > 0 || time.Since(mods.poolUsedAt) < idleTimeout {
		return false
	}
	if mods.started.pool {
		mods.started.pool = false
		ctx, cancel := context.WithTimeout(ctx, stopTimeout)
		defer cancel()
		if err := mods.Pool.Suspend(ctx); err != nil {
			mods.Log.Warn("Python processes did not exit", "error", err)
		}
	}
	return true
}

// OnDemandRunner returns the runner of a secondary workspace, which starts the pool when a job arrives.
func OnDemandRunner(mods *Modules) agent.Runner { return onDemandPool{mods.Pool, mods} }

type onDemandPool struct {
	*pyexec.Pool
	mods *Modules
}

func (p onDemandPool) Run(job protocol.Job, host protocol.Caller) error {
	if err := p.mods.startPool(p.mods.Lifetime); err != nil {
		return err
	}
	return p.Pool.Run(job, host)
}

func (p onDemandPool) Revive(ctx context.Context) error {
	p.mods.startMu.Lock()
	defer p.mods.startMu.Unlock()
	if !p.mods.started.pool {
		return nil
	}
	return p.Pool.Revive(ctx)
}
