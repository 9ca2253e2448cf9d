package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Secrets lists the secrets of a workspace by name, those that it inherits too.
func (c *Client) Secrets(ctx context.Context, workspace string) (Document[map[string]Secret], error) {
	return read[map[string]Secret](ctx, c, topic("workspaces", workspace, "secrets"), nil)
}

// SetSecret returns a secret of a workspace a value.
func (c *Client) SetSecret(ctx context.Context, workspace, name, value string) error {
	return c.change(ctx, "/api/set_secret", apitype.SetSecretRequest{WorkspaceID: workspace, Name: name, Value: value}, nil)
}

// DeleteSecret forgets a secret.
func (c *Client) DeleteSecret(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/delete_secret", apitype.DeleteSecretRequest{WorkspaceID: workspace, Name: name}, nil)
}

// RotateSecret gives the mesh a new secret. The answer is the token that replaces the first one of
// the mesh, if it had one.
func (c *Client) RotateSecret(ctx context.Context) (admin string, err error) {
	var out Rotated
	err = c.post(ctx, call{path: "/api/rotate_secret"}, &out)
	return out.AdminToken, err
}
