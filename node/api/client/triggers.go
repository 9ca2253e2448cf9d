package client

import (
	"context"
	"net/url"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Triggers lists the triggers of a workspace by name, or the one with a name.
func (c *Client) Triggers(ctx context.Context, workspace, name string) (Document[map[string]Trigger], error) {
	var only url.Values
	if name != "" {
		only = url.Values{"name": {name}}
	}
	return read[map[string]Trigger](ctx, c, topic("workspaces", workspace, "triggers"), only)
}

// ChangeTrigger does one of pause, resume, forget and look.
func (c *Client) ChangeTrigger(ctx context.Context, verb, workspace, name string) error {
	return c.change(ctx, "/api/"+verb+"_trigger", apitype.TriggerRequest{WorkspaceID: workspace, Name: name}, nil)
}

// TestTrigger tells what a trigger would find now.
func (c *Client) TestTrigger(ctx context.Context, workspace, name string) (look Look, err error) {
	err = c.post(ctx, call{path: "/api/test_trigger", body: apitype.TriggerRequest{WorkspaceID: workspace, Name: name}, timeout: -1}, &look)
	return look, err
}
