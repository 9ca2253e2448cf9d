package apitype

// Webhook is an endpoint at which a request starts a workflow.
type Webhook struct {
	Name   string `json:"name"`
	Path   string `json:"path"` // behind the address of any node
	Module string `json:"module"`
	Target string `json:"target"`
	// Body is the parameter that gets the whole body; null = the fields of the body are the
	// arguments.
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

// WebhookRequest names a webhook.
type WebhookRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
	Idempotent
}

// RenewWebhookRequest is the body of POST /api/renew_webhook.
type RenewWebhookRequest struct {
	WebhookRequest
	Secret string `json:"secret,omitempty" check:"deferred"` // one that the sender has made, of at least 16 characters; otherwise the node makes one
}

// WebhookOptions are the settings of a webhook. A nil field keeps its current or default value.
type WebhookOptions struct {
	Body      *string           `json:"body,omitempty"`      // the parameter that gets the whole body; "" = its fields are the arguments
	Headers   map[string]string `json:"headers,omitempty"`   // names of headers, by the parameters that get their values
	Wait      *int64            `json:"wait,omitempty"`      // ms that the answer waits for the result, at most five minutes
	PerMinute *int              `json:"perMinute,omitempty"` // how many runs it starts at most; at first 60
	MaxSize   *int64            `json:"maxSize,omitempty"`   // bytes of a body; at first 1 MiB, at most 25 MiB

	Sender     *string `json:"sender,omitempty"`     // a preset: gitea, github, gitlab, jira, shopify, slack, stripe or svix; "" = none
	Signature  *string `json:"signature,omitempty"`  // the header with an HMAC-SHA256 of the body, in hex or base64; "" = as the preset says
	DeliveryID *string `json:"deliveryId,omitempty"` // where the delivery id is: header:NAME, body:FIELD or body:FIELD.FIELD; "" = as the preset says
}

// AddWebhookRequest is the body of POST /api/add_webhook.
type AddWebhookRequest struct {
	RenewWebhookRequest
	Module string `json:"module" check:"module"`
	Target string `json:"target" check:"target"` // the name of a registered workflow
	WebhookOptions
}

// UpdateWebhookRequest is the body of POST /api/update_webhook.
type UpdateWebhookRequest struct {
	WebhookRequest
	Module         string `json:"module,omitempty" check:"deferred"` // together with target
	Target         string `json:"target,omitempty" check:"deferred"`
	WebhookOptions `check:"deferred"`
}

// CallWebhookQuery is the query of POST /hooks/{webhook} and GET /hooks/{webhook}.
type CallWebhookQuery struct {
	Secret string `json:"secret,omitempty"` // unless a header has it, or a signature
}
