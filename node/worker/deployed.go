package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	versionsDigest := ""
	for digest, warned := "", false; ctx.Err() == nil; {
		code, err := w.readCode(ctx, digest, "")
		latest := cmp.Or(code.VersionsDigest, code.Digest) // older nodes send no demand
		if err == nil && latest != versionsDigest {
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
		needed := map[string]apitype.DeploymentCode{}
		for id, v := range code.Versions {
			needed[id] = deploymentCode(v)
		}
		w.env.setCode(code.Versions)
		old := map[string]state.CodeDemand{}
		for id, demand := range code.Demand {
			old[id] = state.CodeDemand(demand)
		}
		w.deployed.SetNeeds(modules.Needs{Current: needed, Old: old}, latest != versionsDigest)
		if digest == "" && len(needed) == 0 {
			w.log.Warn("nothing is deployed in this workspace: check --workspace, unless this worker is only for notebooks", "workspace", w.cfg.Workspace)
		}
		if digest == "" {
			w.declare(func() { w.hasCode = true })
		}
		digest, versionsDigest = code.Digest, latest
		clock.Sleep(ctx, codeInterval)
	}
}

func (w *Worker) readCode(ctx context.Context, digest, include string) (code client.WorkerCode, err error) {
	err = w.link.retry(ctx, func(ctx context.Context, c *client.Client) error {
		code, err = c.WorkerCode(ctx, cmp.Or(w.agent.Workspace(), w.cfg.WorkspaceID), digest, include)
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
