package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// followCode keeps the worker's deployed code up to date, until ctx is done. It halts the worker if
// its first request is refused.
func (w *Worker) followCode(ctx context.Context) {
	for digest := ""; ctx.Err() == nil; {
		code, err := w.readCode(ctx, digest, "")
		if apiErr, ok := errors.AsType[*client.Error](err); ok && digest == "" && isPermanent(apiErr.Status) {
			w.halt(fmt.Errorf("cannot run deployed code: %w", err))
			return
		}
		if err == nil && code.Digest != digest {
			err = w.env.refresh(ctx) // for the secrets
		}
		if err != nil {
			w.log.Debug("cannot read the deployments", "error", err)
			clock.Sleep(ctx, retryDelay)
			continue
		}
		if code.Digest == digest {
			continue
		}
		needed := map[string]apitype.DeploymentCode{}
		for id, v := range code.Versions {
			needed[id] = deploymentCode(v)
		}
		w.env.setCode(code.Versions)
		w.deployed.SetNeeded(needed)
		if digest == "" {
			w.declare(func() { w.hasCode = true })
		}
		digest = code.Digest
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

// loadCode implements agent.Config.LoadCode.
func (w *Worker) loadCode(ctx context.Context, id string) (release func(), err error) {
	code, err := w.readCode(ctx, "", id)
	if err != nil {
		return nil, err
	}
	version, found := code.Versions[id]
	if !found {
		return nil, errors.New("its version is no longer stored")
	}
	w.env.setCode(code.Versions)
	return w.deployed.Load(ctx, deploymentCode(version))
}
