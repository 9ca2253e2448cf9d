package triggers

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// WebhookSent is the outcome of a request that has sent an event.
const WebhookSent = "sent"

// CallEventWebhook sends an event for an authenticated request. It returns the same response as
// SendEvent.
type CallEventWebhook struct {
	// RequestID, Webhook, Sealed and Delivery are as in CallWebhook.
	RequestID, Webhook string
	Sealed             []byte
	Delivery           string
	Key                string
	Value              state.Value
}

func (r *CallEventWebhook) Decide(d *core.Decision) (calls.SendResponse, error) {
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		return calls.ParseEventResponse(recorded), err
	}
	old, err := verifiedWebhook(d, r.Webhook, r.Sealed)
	if err != nil {
		return calls.SendResponse{}, err
	}
	idempotencyKey := ""
	if r.Delivery != "" {
		idempotencyKey = old.ID + r.Delivery
	}
	resp, err := calls.PublishEvent(d, state.Event{Workspace: old.Workspace, Key: r.Key, Value: r.Value, CreatedBy: WebhookCreator(old.Name)}, idempotencyKey)
	if err != nil {
		return calls.SendResponse{}, err
	}
	h := *old
	h.UsedAt, h.Outcome = d.Now, WebhookRepeated
	if !resp.Repeated {
		if err := CheckWebhookOpen(old, d.Now); err != nil {
			return calls.SendResponse{}, err
		}
		d.RecordResponse(r.RequestID, calls.FormatEventResponse(resp))
		countCall(d, &h)
		h.Outcome = WebhookSent
	}
	d.Put(&h)
	return resp, nil
}
