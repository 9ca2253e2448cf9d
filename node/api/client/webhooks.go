package client

import "context"

// Webhook is an address at which a request starts a workflow.
type Webhook struct {
	Name   string `json:"name"`
	Path   string `json:"path"` // behind the address of any node
	Module string `json:"module"`
	Target string `json:"target"`
	// Body is the parameter that gets the whole body; null = the fields of the body are the arguments.
	Body      *string           `json:"body"`
	Headers   map[string]string `json:"headers"`   // names of headers, by the parameters that get their values
	Wait      int64             `json:"wait"`      // how long the answer waits for the result, ms
	PerMinute int               `json:"perMinute"` // how many runs it starts at most
	MaxSize   int64             `json:"maxSize"`   // of a body, bytes
	RenewedAt int64             `json:"renewedAt"` // when it got its secret
	RenewedBy *string           `json:"renewedBy"`
	PausedAt  *int64            `json:"pausedAt"` // null unless it is paused
	PausedBy  *string           `json:"pausedBy"`
	CalledAt  *int64            `json:"calledAt"`  // when it last accepted a request
	Outcome   *string           `json:"outcome"`   // of that request: started, repeated or pinged
	RunID     *string           `json:"runId"`     // the latest run that it has started
	Status    *string           `json:"status"`    // of that run, null once it is archived
	RefusedAt *int64            `json:"refusedAt"` // when it last refused a request. Of senders without the secret, one a second is noted
	Refusal   *string           `json:"refusal"`   // why
	Trouble   *string           `json:"trouble"`   // why it cannot start any run, null if it can

	Sender     *string `json:"sender"`     // the preset for the sending service, such as stripe
	Signature  *string `json:"signature"`  // the header with a signature of the body; null = as the preset says
	DeliveryID *string `json:"deliveryId"` // where the delivery id is: header:NAME or body:FIELD; null = as the preset says

	RepeatedAt     *int64  `json:"repeatedAt"`     // when it last got a redelivery, which started no run
	RepeatedRunID  *string `json:"repeatedRunId"`  // the run that the first delivery started
	RepeatedStatus *string `json:"repeatedStatus"` // of that run, for three days after the redelivery
}

// WebhookSecret is what a sender needs. The secret is not shown again.
type WebhookSecret struct {
	Name   string `json:"name"`
	Path   string `json:"path"` // behind the address of any node
	Secret string `json:"secret"`
}

// Webhooks lists those of a workspace by name.
func (c *Client) Webhooks(ctx context.Context, workspace string) (Document[[]Webhook], error) {
	return read[[]Webhook](ctx, c, topic("workspaces", workspace, "webhooks"), nil)
}

// ChangeWebhook sends one of the requests add_webhook, update_webhook, renew_webhook, pause_webhook, resume_webhook and remove_webhook, by its first
// word. fields are those beside the workspace and the name, such as sender, signature and deliveryId.
// Only add and renew give a secret.
func (c *Client) ChangeWebhook(ctx context.Context, how, workspace, name string, fields map[string]any) (out WebhookSecret, err error) {
	body := map[string]any{"workspaceId": workspace, "name": name}
	for field, value := range fields {
		body[field] = value
	}
	var into any
	if how == "add" || how == "renew" {
		into = &out
	}
	err = c.change(ctx, "/api/"+how+"_webhook", body, into)
	return out, err
}
