package deploy

import (
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// ensurePreview returns the selected workspace, which it derives from --base if it does not exist. It refuses
// one with another base, so that a wrong --workspace cannot deploy a branch to production.
func (o *DeployOptions) ensurePreview(ctx context.Context, a *cli.App) (*client.Client, string, error) {
	base := o.base
	c, err := a.Client()
	if err != nil {
		return nil, "", err
	}
	name := a.Opts.Workspace
	baseID, _, err := cli.FindWorkspace(ctx, c, base)
	if err != nil {
		return nil, "", err
	}
	if baseID == "" {
		return nil, "", cli.WorkspaceNotFoundError(
			ctx,
			c,
			"base workspace not found, or not covered by your token: %s",
			base,
		)
	}
	id, preview, err := cli.FindWorkspace(ctx, c, name)
	if err == nil && id == "" {
		created, createErr := c.CreateWorkspace(ctx, name, baseID)
		if createErr == nil {
			a.Logf("Workspace %s was created from %s.", name, base)
			o.newPreview = created
			return c, created, nil
		}
		if id, preview, err = cli.FindWorkspace(ctx, c, name); id == "" { // another job may have been first
			return nil, "", fmt.Errorf("failed to create workspace %s: %w", name, createErr)
		}
	}
	if err != nil {
		return nil, "", err
	}
	if preview.BaseID != nil && *preview.BaseID == baseID {
		return c, id, nil
	}
	hint := "name the preview with --workspace, as in: coflux -w pr/7 deploy --base " + base
	if a.Opts.WorkspaceSet {
		hint = "use another name. If it was created by mistake, an operator can archive it"
	}
	return nil, "", clierr.WithHint(
		fmt.Errorf("workspace %s is not derived from %s. Nothing was changed", name, base),
		hint,
	)
}

// discardPreview archives the preview that this command has created, unless something is deployed there.
func (o *DeployOptions) discardPreview(ctx context.Context, a *cli.App, c *client.Client) {
	id := o.newPreview
	o.newPreview = ""
	if id == "" {
		return
	}
	deployed, err := c.Deployments(ctx, id)
	if err == nil && len(deployed.Value) == 0 && c.ArchiveWorkspace(ctx, id) == nil {
		a.Logf("Workspace %s was removed again.", a.Opts.Workspace)
	}
}
