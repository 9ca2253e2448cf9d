package automation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/api/webhook"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// findWebhook returns the webhook identified by the request path.
func findWebhook(s *base.Service, r *http.Request) (*state.View, *state.Webhook, error) {
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	h := snap.View.WebhookByID(r.PathValue("webhook"))
	if h == nil {
		return nil, nil, &apitype.Error{Code: core.CodeNotFound, Message: "no webhook exists at this URL", Hint: "'coflux webhooks list' shows the URLs"}
	}
	base.RequestAuditRecord(r).AddSubject("workspaceId", h.Workspace)
	base.RequestAuditRecord(r).AddSubject("name", h.Name)
	return snap.View, h, nil
}

// CheckWebhook handles the GET or HEAD request that some senders use to test a URL before saving
// it. A request with data, or with the secret in a header, is intended as a delivery, and is
// refused so that the sender does not consider it delivered. Requests to a webhook that has no
// sender options are refused too.
func CheckWebhook(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	query.Del("secret")
	_, h, err := findWebhook(s, r)
	if err != nil || webhookSender(h.Terms) == (webhook.Sender{}) || len(query) > 0 || r.ContentLength != 0 || r.Header.Get("Authorization") != "" {
		w.Header().Set("Allow", http.MethodPost)
		return &apitype.Error{Code: apitype.CodeMethod, Message: "a GET request cannot start a run", Hint: "set the sender's method to POST"}
	}
	base.WriteJSON(w, http.StatusOK, apitype.WebhookResponse{Warning: "no run was started: send a POST request to start one"})
	return nil
}

// CallWebhook authenticates the sender and starts the webhook's workflow.
//
// The node authenticates the sender, because only nodes can decrypt the secret; the leader checks
// that the secret has not changed since. The node also extracts the delivery ID.
func CallWebhook(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	v, h, err := findWebhook(s, r)
	if err != nil {
		return err
	}
	now := max(v.Time(), time.Now().UnixMilli())
	body := lazyHookBody(r, h)
	if webhookSender(h.Terms).IsCertificateCheck(r.Header, body) {
		w.WriteHeader(http.StatusOK)
		return nil
	}
	err = authenticateSender(s, r, h, body)
	authenticated := err == nil
	if authenticated {
		base.RequestAuditRecord(r).SetPrincipal(core.Principal{Name: triggers.WebhookCreator(h.Name)})
		base.RequestBody(r).SetSender(h.ID)
		var call acceptedCall
		if call, err = deliver(s, w, r, v, h, now, body); err == nil {
			base.RequestBody(r).Release() // the response may wait for the run
			return respondToCall(s, w, r, h, call)
		}
	}
	base.RequestBody(r).EndParsing() // recording the refusal may wait for a quorum
	e := base.AsError(err)
	if details, ok := e.Details.(map[string]string); ok && details["retryAfter"] != "" {
		w.Header().Set("Retry-After", details["retryAfter"])
	}
	undecided := base.NeedsForwarding(err) || e.Code == apitype.CodeNoQuorum || base.RequestWriteRecord(r).MayBeApplied // not a refusal
	if refusalReq := (&triggers.NoteRefusal{Webhook: h.ID, Why: truncate.Middle(e.Message, maxRefusalLength), Proven: authenticated}); !undecided && refusalReq.ShouldRecord(h, now) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), base.ReadTimeout)
		defer cancel()
		if _, err := s.State.Decide(ctx, refusalReq); err != nil {
			s.Logger.Warn("failed to record a webhook's refusal", "webhook", h.Name, "refusal", e.Code, "error", err)
		}
	}
	return err
}

// maxRefusalLength is the maximum length, in characters, of the refusal message stored on a
// webhook.
const maxRefusalLength = 300

// deliver validates the request of an authenticated sender and submits it to the leader.
func deliver(s *base.Service, w http.ResponseWriter, r *http.Request, v *state.View, h *state.Webhook, now int64, body func() ([]byte, error)) (acceptedCall, error) {
	data, err := body()
	if err != nil {
		return acceptedCall{}, err
	}
	delivery, err := webhookSender(h.Terms).Identify(r.Header, data)
	if err != nil {
		return acceptedCall{}, &apitype.Error{Code: core.CodeBadRequest, Message: err.Error(), Hint: "set the location of the delivery id with 'coflux webhooks update --id'"}
	}
	if h.Terms.Event != "" && !delivery.Ping {
		return deliverEvent(s, w, r, h, delivery.ID, data)
	}
	q := &triggers.CallWebhook{Webhook: h.ID, Sealed: h.Sealed, Delivery: delivery.ID, Ping: delivery.Ping, Module: h.Terms.Module, Target: h.Terms.Target,
		Trace: workflows.TraceContext(r)}
	// Build the arguments even for a duplicate delivery whose record is about to expire, in case
	// the leader treats it as new.
	if !q.Ping && triggers.RunForDelivery(v, h, q.Delivery, now+core.RequestWindow) == "" {
		if err := triggers.CheckWebhookOpen(h, now); err != nil { // before any blob is stored
			return acceptedCall{}, err
		}
		if q.Arguments, q.Signature, err = hookArguments(s, r, v, h, data); err != nil {
			return acceptedCall{}, err
		}
	}
	decision, err := s.DecideOnce(w, r, q, &q.RequestID)
	return acceptedCall{DeliveryResponse: decision, challenge: delivery.Challenge}, err
}

// lazyHookBody returns a function that reads the body on first use, so that most unauthenticated
// requests cost no memory.
func lazyHookBody(r *http.Request, h *state.Webhook) func() ([]byte, error) {
	body := base.RequestBody(r)
	body.Limit = h.Terms.MaxSize
	return func() ([]byte, error) {
		data, err := body.Bytes()
		if errors.As(err, new(*http.MaxBytesError)) {
			return nil, &apitype.Error{Code: core.CodeTooLarge, Message: fmt.Sprintf("the body is larger than the %d bytes that the webhook accepts", h.Terms.MaxSize),
				Hint: "send a smaller body, or raise the limit with 'coflux webhooks update --max-size'"}
		}
		return data, err
	}
}

// authenticateSender refuses a sender that does not have the webhook's secret.
func authenticateSender(s *base.Service, r *http.Request, h *state.Webhook, body func() ([]byte, error)) error {
	secret, err := s.Secrets.Open(h.Workspace, WebhookSecretName(h.Name), h.Sealed)
	if err != nil {
		return lockedWebhookError()
	}
	if err = webhookSender(h.Terms).Authenticate(r, secret, time.Now(), body); err == nil || errors.As(err, new(*apitype.Error)) {
		return err
	}
	hint := "configure the sender with the webhook's secret; 'coflux webhooks renew' creates a new one"
	if webhookSender(h.Terms).GeneratesSecret() {
		hint = "check the clocks, and set the sender's signing secret on the webhook with 'coflux webhooks renew --secret-file'"
	}
	return &apitype.Error{Code: core.CodeUnauthorized, Message: err.Error(), Hint: hint}
}

// hookArguments builds the arguments of a run and validates them like those of any submission.
func hookArguments(s *base.Service, r *http.Request, v *state.View, h *state.Webhook, data []byte) (stored []state.Value, _ state.Signature, err error) {
	sub := &workflows.Submission{SubmitRun: core.SubmitRun{Workspace: h.Workspace, Module: h.Terms.Module, Target: h.Terms.Target}, ApplyLimits: true}
	if sub.Named, err = namedArguments(h.Terms, webhookParameters(v, h), r.Header, data); err != nil {
		return nil, "", err
	}
	if _, err := workflows.ReloadChanges(r.Context(), s, sub); err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	arguments, err := workflows.BindSubmission(ctx, s, sub)
	if e, ok := errors.AsType[*apitype.Error](err); ok && h.Terms.Body == "" && bind.IsUnknownParameter(e) {
		e.Hint += "; with 'coflux webhooks update --body PARAMETER', one parameter receives the whole body"
	}
	if err != nil {
		return nil, "", err
	}
	ctx, cancel = context.WithTimeout(r.Context(), base.ReplyTimeout/2)
	defer cancel()
	for _, a := range arguments {
		if len(a.Extra.References) > 0 {
			return nil, "", &apitype.Error{Code: core.CodeForbidden, Message: "the sender of a webhook cannot refer to files in the mesh", Hint: "submit the workflow with a token"}
		}
		value, err := values.StoreArgument(ctx, s, a)
		if err != nil {
			return nil, "", err
		}
		stored = append(stored, value)
	}
	return stored, sub.Signature, nil
}

// webhookParameters returns the parameters of the webhook's workflow by name. The map is empty if
// the workflow is not registered.
func webhookParameters(v *state.View, h *state.Webhook) map[string]apitype.Parameter {
	f, _ := definition.Lookup(v, h.Workspace, h.Terms.Module, h.Terms.Target) // BindSubmission reports any problem with the workflow
	byName := map[string]apitype.Parameter{}
	for _, p := range f.Parameters {
		byName[p.Name] = p
	}
	return byName
}

// namedArguments maps the body and headers of a webhook request to the workflow's parameters.
func namedArguments(t state.WebhookConfig, parameters map[string]apitype.Parameter, header http.Header, data []byte) (map[string]bind.Argument, error) {
	body, err := webhookSender(t).Parse(header, data)
	if err != nil {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: err.Error()}
	}
	values := map[string]json.RawMessage{}
	switch {
	case body.JSON == nil:
	case t.Body != "":
		values, body.Form = map[string]json.RawMessage{t.Body: body.JSON}, nil
	case body.JSON[0] == '{':
		object, err := fields.Parse(body.JSON)
		if err != nil {
			return nil, err
		}
		for name := range object.Names() {
			values[name] = object.Raw(name)
		}
	case string(body.JSON) != "null":
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "the body is neither a JSON object nor a form, so it has no named arguments",
			Hint: "with 'coflux webhooks update --body PARAMETER', one parameter receives the whole body"}
	}
	named := map[string]bind.Argument{}
	for name, text := range values {
		if _, taken := t.Headers[name]; taken {
			return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "the body has a field " + fields.Quote(name) + ", but that argument comes from a header"}
		}
		if body.Form != nil {
			named[name], err = bind.FromForm(parameters[name], body.Form[name])
		} else {
			named[name], err = bind.FromJSON(text)
		}
		if err != nil {
			return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "the body is " + err.Error()}
		}
	}
	for parameter, name := range t.Headers {
		if text := header.Get(name); text != "" {
			named[parameter] = bind.Typed(text)
		}
	}
	return named, nil
}
