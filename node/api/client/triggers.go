package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Triggers lists the triggers of a workspace by name, or only the named trigger if name is not
// empty.
func (c *Client) Triggers(ctx context.Context, workspace, name string) (Document[map[string]Trigger], error) {
	return read[map[string]Trigger](ctx, c, topic("workspaces", workspace, "triggers"), apitype.TriggersQuery{Name: name})
}

// ChangeTrigger applies verb to a trigger: "pause", "resume", "forget" (clear its state) or "look"
// (poll it now).
func (c *Client) ChangeTrigger(ctx context.Context, verb, workspace, name string) error {
	return c.change(ctx, "/api/"+verb+"_trigger", apitype.TriggerRequest{WorkspaceID: workspace, Name: name}, nil)
}

// ChooseExisting resumes a trigger, and either starts runs for its existing rows or emails, or
// skips them.
func (c *Client) ChooseExisting(ctx context.Context, workspace, name string, run bool) error {
	req := apitype.ChooseExistingRequest{WorkspaceID: workspace, Name: name, StartRuns: run}
	return c.change(ctx, "/api/choose_existing", req, nil)
}

// TestTrigger returns what a poll of the trigger would find now.
func (c *Client) TestTrigger(ctx context.Context, workspace, name string) (poll Look, err error) {
	err = c.post(ctx, call{path: "/api/test_trigger", body: apitype.TriggerRequest{WorkspaceID: workspace, Name: name}, timeout: -1}, &poll)
	return poll, err
}
