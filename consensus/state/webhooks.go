package state

import (
	"iter"
	"math"
)

// NoRateLimit is the PerMinute of a webhook without a rate limit.
const NoRateLimit = math.MaxInt32

// Webhook is an endpoint at which an external request starts a workflow.
type Webhook struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// ID is the random part of its URL.
	ID    string        `codec:"id"`
	Terms WebhookConfig `codec:"te"`
	// Sealed is the encrypted secret (node/secret/vault). A hash would not suffice, because the
	// secret is needed to verify signatures.
	Sealed []byte `codec:"v"`
	// SetAt is when the secret was set, and SetBy by whom. All times are log times in milliseconds.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
	// PausedAt is 0 unless it is paused.
	PausedAt int64  `codec:"p,omitempty"`
	PausedBy string `codec:"pb,omitempty"`
	// UsedAt is when it last accepted a request, Outcome the outcome of that request, and Run the
	// latest run that it has started.
	UsedAt  int64  `codec:"u,omitempty"`
	Outcome string `codec:"o,omitempty"`
	Run     string `codec:"r,omitempty"`
	// RepeatedAt is when it last received a redelivery, and RepeatedRun the run of the first
	// delivery.
	RepeatedAt  int64  `codec:"ra,omitempty"`
	RepeatedRun string `codec:"rr,omitempty"`
	// RefusedAt is when it last refused a request, and Refusal is the reason.
	RefusedAt int64  `codec:"x,omitempty"`
	Refusal   string `codec:"xw,omitempty"`
	// LimitedAt is when the rate limit refused an authenticated sender. RejectedAt is when such a
	// sender was refused for another reason, which is in Rejection. Each change raises an alert, so
	// these fields change at most hourly.
	LimitedAt  int64  `codec:"la,omitempty"`
	RejectedAt int64  `codec:"ja,omitempty"`
	Rejection  string `codec:"jw,omitempty"`
	// Started counts its runs in the one-minute rate limit window that began at OpenedAt.
	OpenedAt int64 `codec:"m,omitempty"`
	Started  int   `codec:"c,omitempty"`
}

// WebhookConfig defines what a webhook starts, and how.
type WebhookConfig struct {
	Module string `codec:"m"`
	Target string `codec:"t"`
	// Body is the parameter that receives the whole body. If it is "", the fields of the body are
	// the arguments.
	Body string `codec:"b,omitempty"`
	// Headers maps parameters to the names of the headers whose values they receive.
	Headers Labels `codec:"h,omitempty"`
	// Wait is how long the response waits for the result, in milliseconds.
	Wait int64 `codec:"w,omitempty"`
	// PerMinute is the rate limit on the runs that it starts, and MaxSize the maximum size of a
	// body in bytes.
	PerMinute int   `codec:"r"`
	MaxSize   int64 `codec:"s"`
	// Sender, Signature and DeliveryID specify how requests are authenticated and identified. They
	// are the fields of webhook.Sender.
	Sender     string `codec:"se,omitempty"`
	Signature  string `codec:"si,omitempty"`
	DeliveryID string `codec:"di,omitempty"`
	// Event is set, in place of Module and Target, if requests send events. It is the template of
	// their keys, such as "paid:{order.id}".
	Event string `codec:"ev,omitempty"`
}

func (*Webhook) table() Table  { return TableWebhooks }
func (h *Webhook) key() string { return join(h.Workspace, h.Name) }

// Webhook returns the named webhook, or nil if there is none.
func (v *View) Webhook(workspace, name string) *Webhook {
	return getRow[*Webhook](v, TableWebhooks, "id", join(workspace, name))
}

// WebhookByID returns the webhook with the given ID in its URL, or nil if there is none.
func (v *View) WebhookByID(id string) *Webhook {
	return getRow[*Webhook](v, TableWebhooks, "url_id", id)
}

// Webhooks walks the webhooks of a workspace by name.
func (v *View) Webhooks(workspace string) iter.Seq[*Webhook] {
	return walk[*Webhook](v, TableWebhooks, "id", join(workspace), "")
}

// AllWebhooks walks the webhooks of all workspaces.
func (v *View) AllWebhooks() iter.Seq[*Webhook] {
	return walk[*Webhook](v, TableWebhooks, "id", "", "")
}
