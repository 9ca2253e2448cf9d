package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Secrets lists the secrets of a workspace by name, including inherited ones.
func (c *Client) Secrets(ctx context.Context, workspace string) (Document[map[string]Secret], error) {
	return read[map[string]Secret](ctx, c, topic("workspaces", workspace, "secrets"), nil)
}

// SetSecret sets the value of a secret in a workspace.
func (c *Client) SetSecret(ctx context.Context, workspace, name, value string) error {
	return c.change(ctx, "/api/set_secret", apitype.SetSecretRequest{WorkspaceID: workspace, Name: name, Value: value}, nil)
}

// DeleteSecret deletes a secret.
func (c *Client) DeleteSecret(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/delete_secret", apitype.DeleteSecretRequest{WorkspaceID: workspace, Name: name}, nil)
}

// RotateSecret replaces the mesh secret. It returns the token that replaces the mesh's initial
// token, if there was one.
func (c *Client) RotateSecret(ctx context.Context) (adminToken string, err error) {
	var out Rotated
	err = c.post(ctx, call{path: "/api/rotate_secret"}, &out)
	return out.AdminToken, err
}
