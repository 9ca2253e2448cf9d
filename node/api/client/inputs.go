package client

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Inputs lists, by id, the open inputs of a workspace that an execution is waiting for.
func (c *Client) Inputs(ctx context.Context, workspace string) (Document[map[string]InputSummary], error) {
	return read[map[string]InputSummary](ctx, c, topic("workspaces", workspace, "inputs"), nil)
}

// Input returns an input from any workspace.
func (c *Client) Input(ctx context.Context, id string) (Document[Input], error) {
	return readCall[Input](ctx, c, call{method: http.MethodPost, path: "/api/get_input", body: apitype.GetInputRequest{InputID: id}, idempotent: true}, nil)
}

// RespondInput answers an input with a JSON value. RespondInput and DismissInput retry like Submit,
// until they get a response or the context is done.
func (c *Client) RespondInput(ctx context.Context, id string, value json.RawMessage) error {
	return c.change(ctx, "/api/respond_input", apitype.RespondInputRequest{InputID: id, Value: value}, nil)
}

// DismissInput closes an input without an answer.
func (c *Client) DismissInput(ctx context.Context, id string) error {
	return c.change(ctx, "/api/dismiss_input", apitype.DismissInputRequest{InputID: id}, nil)
}
