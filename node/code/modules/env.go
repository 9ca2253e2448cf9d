package modules

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// Every execution gets its variables and secrets from the leader, so what it sees never depends on
// this file. The imports that discover targets need them too, because a module may fail without
// them, or compute its schedule from them. They are repeated after each change.

const (
	// catchUpWait is how long a node that has just started waits for the state before it concludes
	// that a secret or a variable is missing.
	catchUpWait = 5 * time.Second
	// reimportWait is how long a change waits for the imports that it causes. Clients report a node
	// that is silent for longer.
	reimportWait = 3 * time.Second
	// envRetryInterval is the delay after a failure to reach the leader.
	envRetryInterval = time.Second
)

// EnvSource implements pyexec.EnvSource with a function that reads from the mesh.
type EnvSource func(ctx context.Context, code string, secrets []string) (map[string]string, []wire.Secret, error)

func (read EnvSource) ImportEnv(ctx context.Context, code string, names []string) (env pyexec.ImportEnv, err error) {
	vars, secrets, err := read(ctx, code, names)
	if err != nil {
		return env, err
	}
	env.Vars = vars
	env.Secrets, err = wire.SecretValues(secrets, os.Getenv)
	return env, err
}

func (EnvSource) Redact(text string, secrets []string) string { return mask.New(secrets...).Text(text) }

// readEnv is the node's EnvSource.
func (mods *Modules) readEnv(ctx context.Context, code string, names []string) (vars map[string]string, secrets []wire.Secret, err error) {
	if len(names) > 0 {
		mods.awaitCatchUp(ctx)
	}
	v := mods.Store.View()
	workspace := mods.ServedWorkspace(v)
	if vars = mods.deployments.trials.of(code); vars == nil {
		vars = v.ImportEnv(workspace, code)
	}
	for _, name := range names {
		secret := mods.ResolveSecret(v, workspace, name)
		if workspace == "" {
			secret.Missing = fmt.Sprintf("workspace %s has no secret %s, or this node has not reached its mesh yet", mods.Workspace, name)
		}
		secrets = append(secrets, secret)
	}
	_, err = wire.SecretValues(secrets, mods.Getenv) // ImportEnv would fall back to the node's environment
	return vars, secrets, err
}

// catchUp closes caughtUp once the node's state is current. It does not wait forever for a node that
// has a leader but lags behind it, because such a node can still run executions.
func (mods *Modules) catchUp(ctx context.Context) {
	defer close(mods.caughtUp)
	const maxLaggingAttempts = 3
	for lagging := 0; ctx.Err() == nil && lagging < maxLaggingAttempts; {
		index, err := mods.Leader.ReadIndex(ctx)
		waitCtx, cancel := context.WithTimeout(ctx, envRetryInterval)
		if err != nil {
			<-waitCtx.Done()
		} else if err = mods.Store.WaitIndex(waitCtx, index); err != nil {
			lagging++
		}
		if cancel(); err == nil {
			return
		}
	}
}

func (mods *Modules) awaitCatchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	select {
	case <-mods.caughtUp:
	case <-ctx.Done():
	}
}

// mayNeedEnv reports whether setting a variable or a secret may fix an import. The node must then
// keep running, or there might be no node on which to set it.
func (mods *Modules) mayNeedEnv(ctx context.Context) bool {
	if mods.Pool.Catalog.HasSetup() {
		return true
	}
	mods.awaitCatchUp(ctx)
	v := mods.Store.View()
	return v.EnvRevision(mods.ServedWorkspace(v)) != 0
}

// followEnv imports modules again whenever their variables or secrets change, until ctx is done. It
// connects a node with its own modules to the leader after the first pass, so that the node does not
// register workflows that were defined with outdated variables.
func (mods *Modules) followEnv(ctx context.Context) {
	<-mods.caughtUp
	for ctx.Err() == nil {
		mods.envMu.Lock()
		done := mods.nextEnvPass
		mods.nextEnvPass = make(chan struct{})
		waitCtx, cancel := context.WithCancel(ctx)
		mods.wakeEnv = cancel
		mods.envMu.Unlock()

		view := mods.Store.View().Watching()
		workspace := mods.ServedWorkspace(view)
		if fingerprint := view.EnvFingerprint(workspace); fingerprint != mods.envFingerprint {
			mods.envFingerprint = fingerprint
			mods.deployments.forgetUnloaded()
			if mods.deployments.endBackoff() {
				mods.deployments.fetchNeeded(ctx, mods.Store.View(), workspace)
			}
		}
		if len(mods.Repos) > 0 {
			slowImport := time.AfterFunc(reimportWait, mods.startAgent) // it must not block the other modules
			mods.serving().ApplyEnv(ctx)
			slowImport.Stop()
			mods.startAgent()
		}
		if err := mods.deployments.applyEnv(ctx, view, workspace); err != nil {
			time.AfterFunc(envRetryInterval, cancel)
		}
		close(done)
		_ = view.Changed().Wait(waitCtx)
		cancel()
	}
}

// requestEnvPass makes followEnv run again, and returns a channel that is closed when it has.
func (mods *Modules) requestEnvPass() <-chan struct{} {
	mods.envMu.Lock()
	defer mods.envMu.Unlock()
	if mods.wakeEnv != nil {
		mods.wakeEnv()
	}
	return mods.nextEnvPass
}

// AwaitEnv implements base.Modules.
func (mods *Modules) AwaitEnv(ctx context.Context, workspace string) (warnings []string) {
	v := mods.Store.View()
	ctx, cancel := context.WithTimeout(ctx, reimportWait)
	defer cancel()
	if mods.Pool == nil || mods.ServedWorkspace(v) != workspace {
		return mods.awaitRemoteEnv(ctx, v.Workspace(workspace))
	}
	select {
	case <-mods.requestEnvPass():
	case <-ctx.Done():
		return []string{"node " + mods.Name + " is still importing the code with this change: 'coflux deployments' and 'coflux nodes' will show any errors. It may also add or remove triggers: see 'coflux triggers'"}
	}
	mods.declareMu.Lock()
	local, acked := mods.localModules.Modules, mods.acked
	mods.declareMu.Unlock()
	for _, m := range local {
		if m.Error != "" {
			warnings = append(warnings, fmt.Sprintf("node %s cannot import module %s: %s", mods.Name, m.Name, strings.TrimSuffix(m.Error, pyexec.StillServingSuffix)))
		}
	}
	if len(mods.Repos) > 0 && acked != nil { // so that a module that has just been fixed can be submitted
		select {
		case <-acked:
		case <-ctx.Done():
		}
	}
	for deployment := range v.Deployments(workspace) {
		if c := mods.deployments.loaded(deployment.Current().Code); c != nil {
			mods.deployments.mu.Lock()
			if c.envErr != nil {
				warnings = append(warnings, fmt.Sprintf("deployment %s does not work with the current variables and secrets: %v", deployment.Name, c.envErr))
			}
			mods.deployments.mu.Unlock()
		}
	}
	return warnings
}

// awaitRemoteEnv is AwaitEnv for a workspace other than the node's first. A deployment records the
// variables with which its workflows were defined. Modules on the nodes' own disks do not.
func (mods *Modules) awaitRemoteEnv(ctx context.Context, workspace *state.Workspace) (warnings []string) {
	if workspace == nil {
		return nil
	}
	served := false
	for _, m := range mods.servingNodes(workspace) {
		served = true
		if len(m.Modules) > 0 {
			warnings = []string{"other nodes import their modules again with this change: 'coflux nodes' will show any errors. It may also add or remove schedules and triggers"}
		}
	}
	for served {
		view := mods.Store.View().Watching()
		var pending []string
		for d := range view.Deployments(workspace.ID) {
			if d.Active() && d.EnvRevision != view.EnvRevision(workspace.ID) {
				pending = append(pending, d.Name)
			}
		}
		if len(pending) == 0 {
			break
		}
		if view.Changed().Wait(ctx) != nil {
			return append(warnings, "other nodes are still importing "+strings.Join(pending, ", ")+" with this change, or have failed to: 'coflux deployments' will show any errors. It may also add or remove schedules and triggers")
		}
	}
	return warnings
}

// applyEnv imports the current code of each deployment again if its environment has changed, and
// registers the workflows that it then defines. It returns an error if it should be retried.
func (d *deploymentSet) applyEnv(ctx context.Context, view *state.View, workspace string) (err error) {
	revision := view.EnvRevision(workspace)
	for deployment := range view.Deployments(workspace) {
		code := deployment.Current().Code
		c := d.loaded(code)
		if c == nil {
			continue // load requests another pass
		}
		if !d.reimport(ctx, code, c) && !c.redefined && deployment.EnvRevision == revision {
			continue
		}
		problem := d.importError(code, d.discoveryOf(c))
		if problem == nil && (c.redefined || deployment.EnvRevision != revision) {
			var failure error
			problem, failure = d.redefine(ctx, deployment, revision, d.discoveryOf(c))
			c.redefined, err = problem != nil || failure != nil, errors.Join(err, failure)
		}
		d.setEnvError(code, c, problem)
	}
	return err
}

// redefine registers the workflows of a deployment as an import has found them. refusal is the
// reason why they are not valid, and failure a failure to reach the leader.
func (d *deploymentSet) redefine(ctx context.Context, deployment *state.Deployment, revision int64, discovery protocol.Discovery) (refusal, failure error) {
	modules, err := deployableManifests(discovery)
	if err != nil {
		return err, nil
	}
	for _, module := range deployment.ServedModules {
		if !slices.ContainsFunc(modules, func(m core.ModuleManifest) bool { return m.Module == module }) {
			modules = append(modules, core.ModuleManifest{Module: module})
		}
	}
	reply, err := d.mods.Leader.Decide(ctx, &deployments.RedefineCode{Workspace: deployment.Workspace, Code: deployment.Current().Code, EnvRevision: revision,
		Modules: modules, PauseSchedules: d.mods.PauseSchedules})
	if err == nil && reply.Err != nil {
		return reply.Err, nil
	}
	return nil, err
}
