package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Workspaces lists the workspaces by id, including archived ones.
func (c *Client) Workspaces(ctx context.Context) (Document[map[string]Workspace], error) {
	return read[map[string]Workspace](ctx, c, topic("workspaces"), nil)
}

// CreateWorkspace creates a workspace and returns its id. If base is not empty, it is the id of the
// base workspace. Like Submit, CreateWorkspace and the other methods that change workspaces retry
// until they get a response or the context is done.
func (c *Client) CreateWorkspace(ctx context.Context, name, base string) (string, error) {
	var out apitype.IDResponse
	err := c.change(ctx, "/api/create_workspace", apitype.CreateWorkspaceRequest{Name: name, BaseID: base}, &out)
	return out.ID, err
}

// WorkspaceUpdate describes a change to a workspace.
type WorkspaceUpdate struct {
	Name string  // "" = unchanged
	Base *string // id of the new base, "" for none; nil = unchanged
}

// UpdateWorkspace changes a workspace's name or base.
func (c *Client) UpdateWorkspace(ctx context.Context, id string, u WorkspaceUpdate) error {
	body := mergedRequest{apitype.UpdateWorkspaceRequest{WorkspaceID: id, Name: u.Name}}
	if u.Base != nil {
		body = append(body, map[string]*string{"baseId": OrNil(*u.Base)}) // null removes the base
	}
	return c.change(ctx, "/api/update_workspace", body, nil)
}

// PauseWorkspace pauses a workspace, so that nothing new starts in it.
func (c *Client) PauseWorkspace(ctx context.Context, id string) error {
	return c.change(ctx, "/api/pause_workspace", apitype.WorkspaceRequest{WorkspaceID: id}, nil)
}

// ResumeWorkspace resumes a paused workspace.
func (c *Client) ResumeWorkspace(ctx context.Context, id string) error {
	return c.change(ctx, "/api/resume_workspace", apitype.WorkspaceRequest{WorkspaceID: id}, nil)
}

// ArchiveWorkspace archives a workspace permanently.
func (c *Client) ArchiveWorkspace(ctx context.Context, id string) error {
	return c.change(ctx, "/api/archive_workspace", apitype.WorkspaceRequest{WorkspaceID: id}, nil)
}
