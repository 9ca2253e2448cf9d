package modules

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// deploymentSet serves the code deployed in the node's workspace.
type deploymentSet struct {
	*loader
	mods    *Modules
	guard   *importGuard
	endWait atomic.Pointer[context.CancelFunc] // starts the next pass of reconcileLoop
	trials  trialVariables
}

// reconcileLoop serves the code that the workspace needs: the current versions, and older ones that
// have queued executions.
func (d *deploymentSet) reconcileLoop(ctx context.Context) {
	d.mods.awaitCatchUp(ctx) // the log that a node replays at startup names code that is no longer needed
	for swept := false; ctx.Err() == nil; {
		if d.hasNewCode() {
			d.awaitLatestState(ctx)
		}
		waitCtx, cancel := context.WithCancel(ctx)
		d.endWait.Store(&cancel)
		view, interval, start := d.mods.Store.View().Watching(), time.Minute, time.Now()
		if d.mods.ServedWorkspace(view) != "" {
			needs, dropped := d.unloadUnused(func() Needs {
				view = d.mods.Store.View().Watching() // a request that just ended may have made its code current
				needs := needsOf(view, d.mods.ServedWorkspace(view))
				if d.mods.isSecondary() {
					return needs.onDemand()
				}
				return needs
			})
			interval = d.fetchNeeded(ctx, d.mods.Store.View(), d.mods.ServedWorkspace(view))
			if d.guard.drop(needs.has); dropped {
				d.guard.forgetServed(func(code string) bool { return needs.isStored(code) || d.loaded(code) != nil })
			}
			if !swept && interval == time.Minute { // all needed code is served, so anything else is left over from a crash
				swept = true
				d.sweep()
			}
		}
		timer := time.AfterFunc(interval, cancel)
		_ = view.Changed().Wait(waitCtx)
		timer.Stop()
		cancel()
		clock.Sleep(ctx, demandInterval-time.Since(start))
	}
}

// hasNewCode reports whether the node has yet to try importing a current version.
func (d *deploymentSet) hasNewCode() bool {
	v := d.mods.Store.View()
	workspace := d.mods.ServedWorkspace(v)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, version := range v.CurrentVersions(workspace) {
		isUnloaded := d.mods.isSecondary() && d.old[version.Code] != nil
		if d.codes[version.Code] == nil && d.loadErrors[version.Code] == nil && !isUnloaded {
			return true
		}
	}
	return false
}

// awaitLatestState waits until the node has what the leader has committed, or makes no progress. A
// node that joins or reconnects would otherwise import every version that was once current.
func (d *deploymentSet) awaitLatestState(ctx context.Context) {
	var target uint64
	for ctx.Err() == nil {
		before := d.mods.Store.View().Index()
		waitCtx, cancel := context.WithTimeout(ctx, catchUpWait)
		for target == 0 && waitCtx.Err() == nil {
			if index, err := d.mods.Leader.ReadIndex(waitCtx); err == nil {
				target = max(index, 1)
			} else {
				clock.Sleep(waitCtx, turnPollInterval)
			}
		}
		reached := target > 0 && d.mods.Store.WaitIndex(waitCtx, target) == nil
		if cancel(); reached || d.mods.Store.View().Index() == before {
			return
		}
	}
}

// requestPass implements loader.wake.
func (d *deploymentSet) requestPass() {
	if endWait := d.endWait.Load(); endWait != nil {
		(*endWait)()
	}
}

// needsOf returns the code that a node must serve.
func needsOf(v *state.View, workspace string) Needs {
	needs := Needs{Current: map[string]apitype.DeploymentCode{}, Old: v.CodeDemand(workspace), isStored: func(code string) bool {
		deployment, _ := v.DeploymentByCode(workspace, code)
		return deployment != nil
	}}
	for deployment, version := range v.CurrentVersions(workspace) {
		needs.Current[version.Code] = codeOf(deployment, version)
	}
	return needs
}

// onDemand returns needs in which current code is treated like old code that has queued executions: it is
// imported once to learn its targets, and unloaded while it is idle.
func (n Needs) onDemand() Needs {
	for name := range n.Current {
		n.Old[name] = state.CodeDemand{Queued: true}
	}
	n.currentOnDemand = n.Current
	n.Current = nil
	return n
}

// forgetUnloaded makes a secondary workspace import its idle code again, because the environment has changed.
func (d *deploymentSet) forgetUnloaded() {
	if !d.mods.isSecondary() {
		return
	}
	defer d.wake()
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, old := range d.old {
		if d.codes[name] == nil {
			old.targets = nil
		}
	}
}

func codeOf(d *state.Deployment, v *state.DeployedVersion) apitype.DeploymentCode {
	return apitype.DeploymentCode{Deployment: d.Name, Bundle: v.BlobKey, Imports: v.Imports, Environment: v.Environment}
}

// fetchNeeded imports the missing code whose turn has come, and returns the delay until the next call.
func (d *deploymentSet) fetchNeeded(ctx context.Context, view *state.View, workspace string) time.Duration {
	return d.fetch(ctx, func(name string, delay *time.Duration, changed *bool) bool {
		return d.deferImport(view, workspace, name, delay, changed)
	})
}

// guardImport implements loader.admit.
func (d *deploymentSet) guardImport(name string) (end func(imported bool), err error) {
	if reason := d.suspectReasonFor(name); reason != "" {
		return nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: reason}
	}
	view := d.mods.Store.View()
	endImport, err := d.guard.begin(name, isNew(view, d.mods.ServedWorkspace(view), name))
	return func(imported bool) {
		if imported {
			d.guard.markServed(name)
			d.mods.requestEnvPass()
		}
		endImport()
	}, err
}

// LoadCode imports a deployed version, if it is not loaded, and keeps it until release is called.
func (mods *Modules) LoadCode(ctx context.Context, code string) (release func(), err error) {
	defer mods.deployments.wake()
	return mods.deployments.loadAssigned(ctx, code)
}

// describeCode implements loader.describe.
func (mods *Modules) describeCode(_ context.Context, code string) (apitype.DeploymentCode, error) {
	v := mods.Store.View()
	deployment, version := v.DeploymentByCode(mods.ServedWorkspace(v), code)
	if version == nil {
		return apitype.DeploymentCode{}, errors.New("its version is no longer stored")
	}
	return codeOf(deployment, version), nil
}

// addToManifest adds the served code, and the reasons why other code is not served, to the
// manifest.
func (d *deploymentSet) addToManifest(m *manifest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m.Errors, m.Suspects = d.errorsLocked(), d.guard.suspected(true)
	counts := map[string]int{}
	m.Provides, m.CodePythons = map[string][]string{}, map[string]string{}
	for name, c := range d.codes {
		if c.isReady() && c.environment != nil {
			m.CodePythons[name] = c.python
		}
		if c.isReady() && d.old[name] == nil {
			for _, mod := range c.discovery.Modules {
				counts[mod.Name] = max(counts[mod.Name], len(mod.Targets))
				m.Provides[mod.Name] = slices.Compact(slices.Sorted(slices.Values(append(provided(mod.Name, mod.Targets), m.Provides[mod.Name]...))))
			}
		}
	}
	m.Deployed = counts
}
