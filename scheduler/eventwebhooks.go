package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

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

func (r *CallEventWebhook) decide(d *decision) (Response, error) {
	if recorded, err := d.recordedResponse(r.RequestID); recorded != "" || err != nil {
		return parseEventResponse(recorded), err
	}
	old, err := d.verifiedWebhook(r.Webhook, r.Sealed)
	if err != nil {
		return Response{}, err
	}
	idempotencyKey := ""
	if r.Delivery != "" {
		idempotencyKey = old.ID + r.Delivery
	}
	resp, err := d.sendEvent(state.Event{Workspace: old.Workspace, Key: r.Key, Value: r.Value, CreatedBy: WebhookCreator(old.Name)}, idempotencyKey)
	if err != nil {
		return Response{}, err
	}
	h := *old
	h.UsedAt, h.Outcome = d.now, WebhookRepeated
	if !resp.Repeated {
		if err := CheckWebhookOpen(old, d.now); err != nil {
			return Response{}, err
		}
		d.recordResponse(r.RequestID, formatEventResponse(resp))
		d.countCall(&h)
		h.Outcome = WebhookSent
	}
	d.Put(&h)
	return resp, nil
}
