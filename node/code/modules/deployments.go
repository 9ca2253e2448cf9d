package modules

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// deployments serves the code deployed in the node's workspace.
type deployments struct {
	*loader
	mods  *Modules
	guard *importGuard
}

// reconcileLoop serves the code that the workspace needs: the current versions, and older ones that
// runs were started with.
func (d *deployments) reconcileLoop(ctx context.Context) {
	swept := false
	for ctx.Err() == nil {
		view := d.mods.Store.View().Watching()
		interval := time.Minute
		if workspace := d.mods.ServedWorkspace(view); workspace != "" {
			interval = d.fetchNeeded(ctx, view, workspace)
			// Read the state again: a request that just ended may have made its code current.
			needed := d.unloadUnused(func() map[string]apitype.DeploymentCode { return d.needed(d.mods.Store.View(), workspace) })
			d.guard.drop(func(code string) bool { _, ok := needed[code]; return ok })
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
	for deployment, version := range v.NeededVersions(workspace) {
		needed[version.Code] = codeOf(deployment, version)
	}
	return needed
}

func codeOf(d *state.Deployment, v *state.DeployedVersion) apitype.DeploymentCode {
	return apitype.DeploymentCode{Deployment: d.Name, Bundle: v.BlobKey, Imports: v.Imports, Environment: v.Environment}
}

// fetchNeeded imports the missing code whose turn has come, and returns the delay until the next call.
func (d *deployments) fetchNeeded(ctx context.Context, view *state.View, workspace string) time.Duration {
	return d.fetch(ctx, d.needed(view, workspace), func(name string, delay *time.Duration, changed *bool) bool {
		return d.deferImport(view, workspace, name, delay, changed)
	})
}

// guardImport implements loader.admit.
func (d *deployments) guardImport(name string) (end func(imported bool), err error) {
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
	v := mods.Store.View()
	deployment, version := v.DeploymentByCode(mods.ServedWorkspace(v), code)
	if version == nil {
		return nil, errors.New("its version is no longer stored")
	}
	_, release, err = mods.deployments.acquire(ctx, codeOf(deployment, version))
	return release, err
}

// addToManifest adds the served code, and the reasons why other code is not served, to the
// manifest.
func (d *deployments) addToManifest(m *manifest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m.Errors, m.Suspects = d.errorsLocked(), d.guard.suspected(true)
	counts := map[string]int{}
	m.Provides = map[string][]string{}
	for _, c := range d.codes {
		if c.isReady() {
			for _, mod := range c.discovery.Modules {
				counts[mod.Name] = max(counts[mod.Name], len(mod.Targets))
				m.Provides[mod.Name] = slices.Compact(slices.Sorted(slices.Values(append(provided(mod.Name, mod.Targets), m.Provides[mod.Name]...))))
			}
		}
	}
	m.Deployed = counts
}
