package apitype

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
