package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// refusedDelay is the pause after a node has refused to list the deployed code.
const refusedDelay = 5 * time.Second

// codeInterval is the pause after a change, because the demand for old code may change constantly.
const codeInterval = 250 * time.Millisecond

// followCode keeps the worker's deployed code up to date, until ctx is done. It halts the worker if
// its first request is refused.
func (w *Worker) followCode(ctx context.Context) {
	versionsDigest, knowsWork, used := "", false, usedDeployments{}
	for digest, warned := "", false; ctx.Err() == nil; {
		code, err := w.readCode(ctx, digest, "")
		if err == nil && code.VersionsDigest != versionsDigest {
			err = w.env.refresh(ctx) // for the secrets
		}
		apiErr, responded := errors.AsType[*client.Error](err)
		switch refused := responded && isPermanent(apiErr.Status); {
		case refused && digest == "":
			w.halt(fmt.Errorf("cannot run deployed code: %w", err))
			return
		case refused:
			if !warned {
				w.log.Error("cannot read the deployments, so new versions do not run here; retrying", "error", err)
			}
			warned = clock.Sleep(ctx, refusedDelay)
			continue
		case err != nil:
			w.log.Debug("cannot read the deployments", "error", err)
			clock.Sleep(ctx, retryDelay)
			continue
		}
		warned = false
		if code.Digest == digest {
			continue
		}
		w.env.setCode(code.Versions)
		w.deployed.SetNeeds(used.needs(code, w.deployed.HasPackages), code.VersionsDigest != versionsDigest)
		if digest == "" && len(code.Versions) == 0 {
			w.log.Warn("nothing is deployed in this workspace: check --workspace, unless this worker is only for notebooks", "workspace", w.cfg.Workspace)
		}
		if !knowsWork { // until then, the worker is not idle
			knowsWork = code.Selection == nil || code.Selection.Connected
			w.declare(func() { w.hasCode = knowsWork })
		}
		digest = code.Digest
		versionsDigest = code.VersionsDigest
		if knowsWork {
			clock.Sleep(ctx, codeInterval)
		}
	}
}

// usedDeployments holds the names of the deployments that a worker has had work for. It keeps their
// current versions installed, so that a deploy does not delay their next calls.
type usedDeployments map[string]bool

// needs returns the code to serve. That includes versions without packages for this worker, which
// fail at no cost, so that users learn of it before work waits.
func (used usedDeployments) needs(code client.WorkerCode, hasPackages func(apitype.DeploymentCode) bool) modules.Needs {
	isSelected := func(id string) bool { return code.Selection == nil || slices.Contains(code.Selection.Code, id) }
	needs := modules.Needs{Current: map[string]apitype.DeploymentCode{}, Old: map[string]state.CodeDemand{}}
	for id, v := range code.Versions {
		if isSelected(id) {
			used[v.Deployment] = true
		}
		if version := deploymentCode(v); used[v.Deployment] || !hasPackages(version) {
			needs.Current[id] = version
		}
	}
	for id, demand := range code.Demand {
		demand.Queued = demand.Queued && isSelected(id)
		needs.Old[id] = state.CodeDemand(demand)
	}
	return needs
}

func (w *Worker) readCode(ctx context.Context, digest, include string) (code client.WorkerCode, err error) {
	err = w.link.retry(ctx, func(ctx context.Context, c *client.Client) error {
		code, err = c.WorkerCodeFor(ctx, w.id, cmp.Or(w.agent.Workspace(), w.cfg.WorkspaceID), digest, include)
		return err
	})
	return code, err
}

func deploymentCode(v apitype.WorkerVersion) apitype.DeploymentCode {
	code := apitype.DeploymentCode{Deployment: v.Deployment, Bundle: v.Bundle, Imports: v.Imports}
	if v.Environment != "" {
		code.Environment = []byte(v.Environment)
	}
	return code
}

// readVersion returns a stored version, whether or not it is current.
func (w *Worker) readVersion(ctx context.Context, id string) (apitype.WorkerVersion, error) {
	code, err := w.readCode(ctx, "", id)
	version, found := code.Versions[id]
	if err == nil && !found {
		err = errors.New("its version is no longer stored")
	}
	return version, err
}

func (w *Worker) describeCode(ctx context.Context, id string) (apitype.DeploymentCode, error) {
	version, err := w.readVersion(ctx, id)
	return deploymentCode(version), err
}
