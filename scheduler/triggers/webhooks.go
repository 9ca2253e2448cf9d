package triggers

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// DeliveryWindow is how long a webhook deduplicates deliveries, in milliseconds. GitHub can
	// redeliver deliveries from the last three days.
	DeliveryWindow = 3 * 24 * 60 * 60 * 1000
	// minRefusalInterval is the minimum time, in milliseconds, between two recorded refusals of
	// unauthenticated senders, so that they cannot fill the log.
	minRefusalInterval = 1000
	// rateWindow is the one-minute window of a webhook's rate limit.
	rateWindow = 60_000
	// refusalAlertInterval is the minimum time between two alerts of one kind for a webhook, in
	// milliseconds.
	refusalAlertInterval = 60 * 60_000

	// NoteRefusal recognizes these messages.
	pausedMessage    = "the webhook is paused"
	rateLimitMessage = "the webhook has reached its limit of runs"

	// CodePaused means that the webhook is paused.
	CodePaused = "paused"
)

// Outcomes of a request that a webhook has accepted.
const (
	WebhookStarted  = "started"
	WebhookRepeated = "repeated"
	WebhookPinged   = "pinged"
)

// webhookCreatorPrefix is the prefix of the Creator of the runs that a webhook starts.
const webhookCreatorPrefix = "webhook "

// WebhookCreator returns the Creator of the runs that the named webhook starts.
func WebhookCreator(name string) string { return webhookCreatorPrefix + name }

// ParseWebhookCreator returns the name of the webhook in a Creator, and whether the creator is a
// webhook.
func ParseWebhookCreator(creator string) (name string, ok bool) {
	return strings.CutPrefix(creator, webhookCreatorPrefix)
}

// AddWebhook creates a URL that starts a workflow. Terms is the webhook's configuration. It sets
// WebhookResponse.Webhook.
type AddWebhook struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect.
	RequestID       string
	Workspace, Name string
	Terms           state.WebhookConfig
	// Sealed is the secret, encrypted by the node that received the request.
	Sealed []byte
}

// WebhookResponse describes a webhook after a change.
type WebhookResponse struct {
	// Webhook is the ID of the webhook.
	Webhook string `codec:"wh,omitempty"`
	// Sealed is its encrypted secret.
	Sealed string `codec:"ws,omitempty"`
}

func (r *AddWebhook) Decide(d *core.Decision) (WebhookResponse, error) {
	return changeWebhook(d, r.RequestID, r.Workspace, r.Name, func(old *state.Webhook) (*state.Webhook, error) {
		if !core.UnicodeName().MatchString(r.Name) {
			return nil, core.Refuse(core.CodeBadRequest, "%q is not a valid webhook name: use at most 64 letters, digits, _, - and dots", r.Name)
		}
		if old != nil {
			e := core.Refuse(core.CodeBadRequest, "webhook %s already exists", r.Name)
			e.Hint = "use 'coflux webhooks update' to change it, or 'coflux webhooks renew' to rotate its secret"
			return nil, e
		}
		id := d.NewID("H", 16, func(id string) bool { return d.WebhookByID(id) != nil })
		h := &state.Webhook{Workspace: r.Workspace, Name: r.Name, ID: id, Terms: r.Terms, Sealed: r.Sealed, SetAt: d.Now, SetBy: d.Author()}
		d.Put(h)
		return h, nil
	})
}

// ChangeWebhook updates a webhook with the fields that are not nil. It sets WebhookResponse.Webhook.
type ChangeWebhook struct {
	RequestID, Workspace, Name string // as in AddWebhook
	Terms                      *state.WebhookConfig
	Sealed                     []byte
	Paused                     *bool
}

func (r *ChangeWebhook) Decide(d *core.Decision) (WebhookResponse, error) {
	return changeWebhook(d, r.RequestID, r.Workspace, r.Name, func(old *state.Webhook) (*state.Webhook, error) {
		if old == nil {
			return nil, webhookNotFound(r.Name)
		}
		h := *old
		if r.Terms != nil {
			h.Terms = *r.Terms
		}
		if len(r.Sealed) > 0 {
			h.Sealed, h.SetAt, h.SetBy = r.Sealed, d.Now, d.Author()
		}
		switch {
		case r.Paused == nil:
		case !*r.Paused:
			h.PausedAt, h.PausedBy = 0, ""
		case h.PausedAt == 0:
			h.PausedAt, h.PausedBy = d.Now, d.Author()
		}
		d.Put(&h)
		return &h, nil
	})
}

// RemoveWebhook removes a webhook. Its runs continue.
type RemoveWebhook struct {
	RequestID, Workspace, Name string // as in AddWebhook
}

func (r *RemoveWebhook) Decide(d *core.Decision) (WebhookResponse, error) {
	return changeWebhook(d, r.RequestID, r.Workspace, r.Name, func(old *state.Webhook) (*state.Webhook, error) {
		if old == nil {
			return nil, webhookNotFound(r.Name)
		}
		d.Delete(old)
		return old, nil
	})
}

func webhookNotFound(name string) error {
	return core.Refuse(core.CodeNotFound, "the workspace has no webhook %s", name)
}

// changeWebhook applies a change once per request ID. A duplicate request returns the current
// webhook, if it still exists.
func changeWebhook(
	d *core.Decision,
	requestID, workspace, name string,
	apply func(old *state.Webhook) (*state.Webhook, error),
) (WebhookResponse, error) {
	previousID, err := d.PreviousResponse(requestID)
	if err != nil {
		return WebhookResponse{}, err
	}
	h := d.Webhook(workspace, name)
	if previousID != "" {
		if h == nil || h.ID != previousID {
			return WebhookResponse{}, nil
		}
		return WebhookResponse{Webhook: h.ID, Sealed: string(h.Sealed)}, nil
	}
	if _, err := d.RequireWorkspace(workspace); err != nil {
		return WebhookResponse{}, err
	}
	if h, err = apply(h); err != nil {
		return WebhookResponse{}, err
	}
	d.StoreResponse(requestID, h.ID)
	return WebhookResponse{Webhook: h.ID, Sealed: string(h.Sealed)}, nil
}

// CallWebhook starts a run for an authenticated request. The run, its delivery record and the rate
// counter are written in one change.
type CallWebhook struct {
	// RequestID is a ULID. A duplicate request with the same ID returns the same run.
	RequestID string
	Webhook   string // webhook ID
	// Sealed is the secret that the node verified, which may have been replaced since.
	Sealed []byte
	// Delivery is an ID that stays the same when the sender retries, or "" if the sender provides
	// none.
	Delivery string
	// Ping only checks that the webhook works.
	Ping bool
	// Module and Target identify the workflow for which Arguments were built.
	Module, Target string
	Arguments      []state.Value
	// Trace is as in state.Step.
	Trace state.TraceContext `codec:",omitempty"`
	// Signature is as in core.SubmitRun.
	Signature state.Signature `codec:",omitempty"`
}

// DeliveryResponse is the response to CallWebhook.
type DeliveryResponse struct {
	RunID string `codec:"r,omitempty"`
	// Repeated reports that an earlier delivery has started the run.
	Repeated bool `codec:"wr,omitempty"`
}

func (r *CallWebhook) Decide(d *core.Decision) (DeliveryResponse, error) {
	if run, err := d.RecordedResponse(r.RequestID); run != "" || err != nil {
		return DeliveryResponse{RunID: run}, err
	}
	old, err := verifiedWebhook(d, r.Webhook, r.Sealed)
	if err != nil {
		return DeliveryResponse{}, err
	}
	h := *old
	h.UsedAt = d.Now
	if run := RunForDelivery(&d.View, old, r.Delivery, d.Now); run != "" {
		h.Outcome, h.RepeatedAt, h.RepeatedRun = WebhookRepeated, d.Now, run
		d.Put(&h)
		return DeliveryResponse{RunID: run, Repeated: true}, nil
	}
	if r.Ping {
		h.Outcome = WebhookPinged
		d.Put(&h)
		return DeliveryResponse{}, nil
	}
	if err := CheckWebhookOpen(old, d.Now); err != nil {
		return DeliveryResponse{}, err
	}
	submit := &core.SubmitRun{RequestID: r.RequestID, Workspace: h.Workspace, Module: r.Module, Target: r.Target, Arguments: r.Arguments, Trace: r.Trace, Signature: r.Signature}
	id, err := submit.Start(d, nil)
	if err != nil {
		return DeliveryResponse{}, err
	}
	run := *d.Run(id)
	run.CreatedBy = WebhookCreator(h.Name)
	d.Put(&run)
	d.RecordResponse(r.RequestID, id)
	if r.Delivery != "" {
		d.Put(&state.Request{Kind: state.RequestDelivery, Workspace: h.Workspace, ID: h.ID + r.Delivery, Result: id, ExpiresAt: d.Now + DeliveryWindow})
	}
	countCall(d, &h)
	h.Outcome, h.Run = WebhookStarted, id
	d.Put(&h)
	return DeliveryResponse{RunID: id}, nil
}

// verifiedWebhook returns a webhook, if it still has the secret that a node has verified.
func verifiedWebhook(d *core.Decision, id string, sealed []byte) (*state.Webhook, error) {
	h := d.WebhookByID(id)
	if h == nil || d.Archived(h.Workspace) {
		return nil, core.Refuse(core.CodeNotFound, "the webhook was removed")
	}
	if !bytes.Equal(h.Sealed, sealed) {
		return nil, core.Refuse(core.CodeUnauthorized, "the webhook's secret has changed")
	}
	return h, nil
}

// countCall counts a request toward the rate limit.
func countCall(d *core.Decision, h *state.Webhook) {
	if d.Now >= h.OpenedAt+rateWindow {
		h.OpenedAt, h.Started = d.Now, 0
	}
	h.Started++
}

// RunForDelivery returns the run that a delivery has started, or "" if the delivery is new.
func RunForDelivery(v *state.View, h *state.Webhook, delivery string, now int64) string {
	if k := v.Request(state.RequestDelivery, h.Workspace, h.ID+delivery); k != nil && k.ExpiresAt > now {
		return k.Result
	}
	return ""
}

// CheckWebhookOpen returns an error if a webhook cannot start a run now.
func CheckWebhookOpen(h *state.Webhook, now int64) error {
	if h.PausedAt != 0 {
		return &core.Error{Code: CodePaused, Message: pausedMessage, Hint: "send the request again after 'coflux webhooks resume'"}
	}
	if remaining := h.OpenedAt + rateWindow - now; remaining > 0 && h.Started >= h.Terms.PerMinute {
		e := core.Refuse(core.CodeRateLimited, rateLimitMessage+", which is %d per minute", h.Terms.PerMinute)
		e.Hint = "send the request again later, or raise the limit with 'coflux webhooks update --per-minute'"
		e.Details = map[string]string{"retryAfter": strconv.FormatInt((remaining+999)/1000, 10)}
		return e
	}
	return nil
}

// NoteRefusal records, for users, why a webhook refused a request.
type NoteRefusal struct {
	Webhook string // webhook ID
	Why     string // the reason
	Proven  bool   // the sender is authenticated
}

// ShouldRecord reports whether the refusal should be recorded: after minRefusalInterval, or
// immediately if an authenticated sender gets a different outcome than last time.
func (r *NoteRefusal) ShouldRecord(h *state.Webhook, now int64) bool {
	return now >= h.RefusedAt+minRefusalInterval || r.Proven && (r.Why != h.Refusal || h.UsedAt > h.RefusedAt)
}

func (r *NoteRefusal) Decide(d *core.Decision) (core.NoResponse, error) {
	if old := d.WebhookByID(r.Webhook); old != nil && r.ShouldRecord(old, d.Now) {
		h := *old
		h.RefusedAt, h.Refusal = d.Now, r.Why
		limited := strings.HasPrefix(r.Why, rateLimitMessage)
		switch {
		case !r.Proven || r.Why == pausedMessage: // unauthenticated senders must not raise alerts, and a pause is intended
		case limited && d.Now >= h.LimitedAt+refusalAlertInterval:
			h.LimitedAt = d.Now
		case !limited && d.Now >= h.RejectedAt+refusalAlertInterval:
			h.RejectedAt, h.Rejection = d.Now, r.Why
		}
		d.Put(&h)
	}
	return core.NoResponse{}, nil
}

// CurrentRefusal returns why the latest request was refused, unless it was accepted, or the pause or
// the rate limit that refused it has ended.
func CurrentRefusal(h *state.Webhook, now int64) string {
	isResumed := h.Refusal == pausedMessage && h.PausedAt == 0
	isLimitOver := strings.HasPrefix(h.Refusal, rateLimitMessage) && now >= h.RefusedAt+rateWindow
	if h.RefusedAt <= h.UsedAt || isResumed || isLimitOver {
		return ""
	}
	return h.Refusal
}

// LastRejection returns the time and reason of the latest refusal that is known to have affected an
// authenticated sender. The time is 0 if there is none.
func LastRejection(h *state.Webhook) (at int64, reason string) {
	if h.Refusal == h.Rejection || strings.HasPrefix(h.Refusal, rateLimitMessage) {
		return h.RefusedAt, h.Refusal // RejectedAt changes at most hourly
	}
	return h.RejectedAt, h.Rejection
}
