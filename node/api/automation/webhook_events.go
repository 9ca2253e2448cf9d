package automation

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/api/webhook"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// checkEventWebhook validates the configuration of a webhook that sends events.
func checkEventWebhook(b *fields.Object, t state.WebhookConfig) {
	switch {
	case t.Module != "" || t.Target != "":
		b.Reject("event", "invalid", "a webhook either starts a workflow or sends an event: to do both, add a second webhook")
	case t.Body != "" || len(t.Headers) > 0 || t.Wait != 0:
		b.Reject("event", "invalid", "the value of the event is the whole body and nothing is awaited, so body, headers and wait do not apply")
	}
	if err := calls.CheckEventKey(t.Event); err != nil {
		b.Reject("event", "invalid", base.AsError(err).Message)
	} else if err := webhook.CheckKeyTemplate(t.Event); err != nil {
		b.Reject("event", "invalid", fields.Quote(t.Event)+" is not a valid event key: "+err.Error())
	}
}

// deliverEvent sends the body of an authenticated request as an event.
func deliverEvent(s *base.Service, w http.ResponseWriter, r *http.Request, h *state.Webhook, delivery string, data []byte) (acceptedCall, error) {
	q, t := &triggers.CallEventWebhook{Webhook: h.ID, Sealed: h.Sealed, Delivery: delivery}, h.Terms
	body, err := webhookSender(t).Parse(r.Header, data)
	if err == nil {
		q.Key, err = webhookSender(t).EventKey(t.Event, r.Header, data)
	}
	if err != nil {
		return acceptedCall{}, &apitype.Error{Code: core.CodeBadRequest, Message: err.Error(), Hint: "'coflux webhooks update --event' changes the key"}
	}
	if err := calls.CheckEventKey(q.Key); err != nil {
		return acceptedCall{}, err
	}
	if body.JSON == nil {
		body.JSON = []byte("null")
	}
	argument, err := bind.FromJSON(body.JSON)
	if err != nil {
		return acceptedCall{}, &apitype.Error{Code: core.CodeBadRequest, Message: "the body is " + err.Error()}
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReplyTimeout/2)
	defer cancel()
	if q.Value, err = values.StoreArgument(ctx, s, argument); err != nil {
		return acceptedCall{}, err
	}
	decision, err := s.DecideOnce(w, r, q, &q.RequestID)
	return acceptedCall{event: decision}, err
}

// respondToEvent responds to a webhook request that has sent an event.
func respondToEvent(w http.ResponseWriter, r *http.Request, h *state.Webhook, decision calls.SendResponse) {
	if webhookSender(h.Terms).ShowsResponse(r.Header) {
		WriteMessage(w, nil)
		return
	}
	base.WriteJSON(w, http.StatusOK, apitype.WebhookResponse{RunID: apitype.OrNil(decision.RunID), Repeated: decision.Repeated, EventID: state.EventID(decision.Event)})
}
