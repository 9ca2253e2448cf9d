package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Env lists the environment variables of a workspace by name, including inherited ones.
func (c *Client) Env(ctx context.Context, workspace string) (Document[map[string]EnvVar], error) {
	return read[map[string]EnvVar](ctx, c, topic("workspaces", workspace, "env"), nil)
}

// ChangeEnv sets and deletes environment variables of a workspace, all at once.
func (c *Client) ChangeEnv(ctx context.Context, workspace string, set map[string]string, remove []string) (out EnvChanged, err error) {
	err = c.change(ctx, "/api/change_env", apitype.ChangeEnvRequest{WorkspaceID: workspace, Set: set, Delete: remove}, &out)
	return out, err
}

// WorkerSecrets returns the secrets with which a worker imports its modules.
func (c *Client) WorkerSecrets(ctx context.Context, workspace string, names []string) (out []WorkerSecret, err error) {
	err = c.post(ctx, call{path: "/api/worker_secrets", body: apitype.WorkerSecretsRequest{WorkspaceID: workspace, Names: names}, idempotent: true}, &out)
	return out, err
}
