package modules

import (
	"context"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// trialVariables holds the variables of the trial imports in progress, by code ID.
type trialVariables struct{ byCode sync.Map }

// of returns the variables with which code is being tried, or nil.
func (t *trialVariables) of(code string) map[string]string {
	stored, _ := t.byCode.Load(code)
	vars, _ := stored.(map[string]string)
	return vars
}

// acquireTrial is like acquire, and imports with code.Variables if they are set. Code that is already
// loaded may be in use, so it is imported again under another name.
func (d *deploymentSet) acquireTrial(
	ctx context.Context, code apitype.DeploymentCode,
) (c *deployedCode, release func(), err error) {
	if code.Variables == nil {
		return d.acquire(ctx, code)
	}
	name := state.CodeID(code.Deployment, code.Bundle, code.Imports, code.Environment)
	if d.loaded(name) == nil {
		d.trials.byCode.Store(name, code.Variables)
		defer d.trials.byCode.Delete(name)
		return d.acquire(ctx, code)
	}
	_, releaseLoaded, err := d.acquire(ctx, code)
	if err != nil {
		return nil, nil, err
	}
	code.Deployment += "+"
	c, releaseCopy, err := d.acquireTrial(ctx, code)
	if err != nil {
		releaseLoaded()
		return nil, nil, err
	}
	return c, func() {
		releaseCopy()
		releaseLoaded()
	}, nil
}
