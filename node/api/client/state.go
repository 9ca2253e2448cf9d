package client

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// States lists the state variables of a workspace by name, including inherited values.
func (c *Client) States(ctx context.Context, workspace string) (Document[map[string]State], error) {
	return read[map[string]State](ctx, c, topic("workspaces", workspace, "state"), nil)
}

// State returns one state variable with its value and recent history. It does not wait for the
// lock. Current is nil if the variable has no value.
func (c *Client) State(ctx context.Context, workspace, name string) (Document[State], error) {
	return read[State](ctx, c, topic("workspaces", workspace, "state", name), nil)
}

// SetState sets a state variable to a JSON value of up to 16 MiB. SetState and DeleteState fail
// with the code "locked" while a run holds the lock.
func (c *Client) SetState(ctx context.Context, workspace, name string, value json.RawMessage) error {
	req := apitype.SetStateRequest{WorkspaceID: workspace, Name: name, Value: value}
	return c.change(ctx, "/api/set_state", req, nil)
}

// DeleteState deletes the workspace's own value of a state variable.
func (c *Client) DeleteState(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/delete_state", apitype.DeleteStateRequest{WorkspaceID: workspace, Name: name}, nil)
}
