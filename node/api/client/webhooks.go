package client

import (
	"context"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Webhooks lists those of a workspace by name.
func (c *Client) Webhooks(ctx context.Context, workspace string) (Document[[]Webhook], error) {
	return read[[]Webhook](ctx, c, topic("workspaces", workspace, "webhooks"), nil)
}

// ChangeWebhook sends one of the requests add_webhook, update_webhook, renew_webhook,
// pause_webhook, resume_webhook and remove_webhook, by its first word. fields are those beside the
// workspace and the name, such as sender, signature and deliveryId. Only add and renew give a
// secret.
func (c *Client) ChangeWebhook(ctx context.Context, how, workspace, name string, fields map[string]any) (out WebhookSecret, err error) {
	body := merged{apitype.WebhookRequest{WorkspaceID: workspace, Name: name}, fields}
	var into any
	if how == "add" || how == "renew" {
		into = &out
	}
	err = c.change(ctx, "/api/"+how+"_webhook", body, into)
	return out, err
}
