package state

import "iter"

// Webhook is an address at which a request from outside starts a workflow.
type Webhook struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// ID is the random part of its address.
	ID    string       `codec:"id"`
	Terms WebhookTerms `codec:"te"`
	// Sealed is the encrypted secret (node/secret/vault). A hash would not do, because signatures are checked with it.
	Sealed []byte `codec:"v"`
	// SetAt is when it got that secret, and SetBy from whom. All times are log time, milliseconds.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
	// PausedAt is 0 unless it is paused.
	PausedAt int64  `codec:"p,omitempty"`
	PausedBy string `codec:"pb,omitempty"`
	// UsedAt is when it last accepted a request, Outcome what came of that, and Run the latest run that it has started.
	UsedAt  int64  `codec:"u,omitempty"`
	Outcome string `codec:"o,omitempty"`
	Run     string `codec:"r,omitempty"`
	// RepeatedAt is when it last got a redelivery, and RepeatedRun the run of the first delivery.
	RepeatedAt  int64  `codec:"ra,omitempty"`
	RepeatedRun string `codec:"rr,omitempty"`
	// RefusedAt is when it last refused a request, and Refusal why.
	RefusedAt int64  `codec:"x,omitempty"`
	Refusal   string `codec:"xw,omitempty"`
	// LimitedAt is when the rate limit refused an authenticated sender. RejectedAt is when one was
	// refused for another reason, Rejection. Each change raises an alert, so they change only hourly.
	LimitedAt  int64  `codec:"la,omitempty"`
	RejectedAt int64  `codec:"ja,omitempty"`
	Rejection  string `codec:"jw,omitempty"`
	// Started counts its runs in the minute that began at OpenedAt.
	OpenedAt int64 `codec:"m,omitempty"`
	Started  int   `codec:"c,omitempty"`
}

// WebhookTerms say what a webhook starts, and how.
type WebhookTerms struct {
	Module string `codec:"m"`
	Target string `codec:"t"`
	// Body is the parameter that gets the whole body. If it is "", the fields of the body are the arguments.
	Body string `codec:"b,omitempty"`
	// Headers has the names of headers, by the parameters that get their values.
	Headers Labels `codec:"h,omitempty"`
	// Wait is how long the answer waits for the result, milliseconds.
	Wait int64 `codec:"w,omitempty"`
	// PerMinute bounds the runs that it starts, and MaxSize the bytes of a body.
	PerMinute int   `codec:"r"`
	MaxSize   int64 `codec:"s"`
	// Sender, Signature and DeliveryID say how requests are authenticated and identified. They are
	// the fields of webhook.Sender.
	Sender     string `codec:"se,omitempty"`
	Signature  string `codec:"si,omitempty"`
	DeliveryID string `codec:"di,omitempty"`
}

func (*Webhook) table() Table  { return TableWebhooks }
func (h *Webhook) key() string { return join(h.Workspace, h.Name) }

// Webhook reads one by its name, nil if there is none.
func (v *View) Webhook(workspace, name string) *Webhook {
	return one[*Webhook](v, TableWebhooks, "id", join(workspace, name))
}

// WebhookAt reads one by the id in its address, nil if there is none.
func (v *View) WebhookAt(id string) *Webhook { return one[*Webhook](v, TableWebhooks, "address", id) }

// Webhooks walks those of a workspace by name.
func (v *View) Webhooks(workspace string) iter.Seq[*Webhook] {
	return walk[*Webhook](v, TableWebhooks, "id", join(workspace), "")
}

// AllWebhooks walks those of all workspaces.
func (v *View) AllWebhooks() iter.Seq[*Webhook] {
	return walk[*Webhook](v, TableWebhooks, "id", "", "")
}
