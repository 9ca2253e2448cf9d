package client

import (
	"cmp"
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Manifests lists the registered workflows, module -> name.
func (c *Client) Manifests(ctx context.Context, workspace string) (Document[map[string]map[string]Definition], error) {
	return read[map[string]map[string]Definition](ctx, c, topic("workspaces", workspace, "manifests"), nil)
}

// RegisterManifests registers the workflows of modules: module -> name -> definition. Other modules
// are unchanged. It retries like Submit.
func (c *Client) RegisterManifests(ctx context.Context, workspace string, modules map[string]map[string]Definition) error {
	return c.change(ctx, "/api/register_manifests", apitype.RegisterManifestsRequest{WorkspaceID: workspace, Manifests: modules}, nil)
}

// ArchiveModule unregisters the workflows of a module.
func (c *Client) ArchiveModule(ctx context.Context, workspace, module string) error {
	return c.change(ctx, "/api/archive_module", apitype.ArchiveModuleRequest{WorkspaceID: workspace, ModuleName: module}, nil)
}

// Workflow reads the definition of one workflow.
func (c *Client) Workflow(ctx context.Context, workspace, module, target string) (Document[Workflow], error) {
	return read[Workflow](ctx, c, topic("workspaces", workspace, "workflows", module, target), nil)
}

// Workflows lists the registered workflows by MODULE/NAME, with the outcomes of their latest runs.
func (c *Client) Workflows(ctx context.Context, workspace string) (Document[map[string]WorkflowSummary], error) {
	return read[map[string]WorkflowSummary](ctx, c, topic("workspaces", workspace, "workflows"), nil)
}

// Periods lists the periods of a workflow, such as its days, with the status of each.
func (c *Client) Periods(ctx context.Context, q PeriodsQuery) (Document[Periods], error) {
	q.Limit = cmp.Or(q.Limit, 100)
	return read[Periods](ctx, c, "/api/periods", q)
}
