package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Webhooks lists the webhooks of a workspace by name.
func (c *Client) Webhooks(ctx context.Context, workspace string) (Document[[]Webhook], error) {
	return read[[]Webhook](ctx, c, topic("workspaces", workspace, "webhooks"), nil)
}

// ChangeWebhook sends add_webhook, update_webhook, renew_webhook, pause_webhook, resume_webhook or
// remove_webhook; verb is the first word. fields holds the fields other than the workspace and
// name, such as sender, signature and deliveryId. Only add and renew return a secret.
func (c *Client) ChangeWebhook(ctx context.Context, verb, workspace, name string, fields map[string]any) (out WebhookSecret, err error) {
	body := mergedRequest{apitype.WebhookRequest{WorkspaceID: workspace, Name: name}, fields}
	var dest any
	if verb == "add" || verb == "renew" {
		dest = &out
	}
	err = c.change(ctx, "/api/"+verb+"_webhook", body, dest)
	return out, err
}
