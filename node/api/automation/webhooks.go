package automation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/webhook"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Bounds of a webhook's limits.
const (
	maxPerMinute        = 6000
	minHookSecretLength = 16
)

func webhookSender(cfg state.WebhookConfig) webhook.Sender {
	return webhook.Sender{Preset: cfg.Sender, Signature: cfg.Signature, ID: cfg.DeliveryID}
}

// rateLimit returns the rate limit of a webhook as the API shows it: 0 if there is none.
func rateLimit(cfg state.WebhookConfig) int {
	if cfg.PerMinute == state.NoRateLimit {
		return 0
	}
	return cfg.PerMinute
}

// WebhookSecretName returns the name under which a webhook's secret is encrypted.
func WebhookSecretName(name string) string { return "webhook " + name }

func Webhooks(s *base.Service, w http.ResponseWriter, r *http.Request) ([]apitype.Webhook, error) {
	id := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	docs := []apitype.Webhook{}
	for h := range snap.View.Webhooks(id) {
		docs = append(docs, newWebhookDoc(r.Context(), s, snap.View, h))
	}
	return docs, nil
}

func newWebhookDoc(ctx context.Context, s *base.Service, v *state.View, h *state.Webhook) apitype.Webhook {
	cfg := h.Terms
	doc := apitype.Webhook{Name: h.Name, Path: base.HookPath + h.ID, Module: cfg.Module, Target: cfg.Target, Body: apitype.OrNil(cfg.Body), Headers: map[string]string{},
		Wait: cfg.Wait, PerMinute: rateLimit(cfg), MaxSize: cfg.MaxSize,
		RenewedAt: h.SetAt, RenewedBy: apitype.OrNil(h.SetBy),
		PausedAt: base.TimeOrNil(h.PausedAt), PausedBy: apitype.OrNil(h.PausedBy),
		CalledAt: base.TimeOrNil(h.UsedAt), Outcome: apitype.OrNil(h.Outcome), RunID: apitype.OrNil(h.Run), RefusedAt: base.TimeOrNil(h.RefusedAt), Refusal: apitype.OrNil(h.Refusal)}
	maps.Copy(doc.Headers, cfg.Headers)
	doc.Event = cfg.Event
	doc.CurrentRefusal = triggers.CurrentRefusal(h, base.CurrentTime(v))
	doc.RejectedAt, doc.Rejection = triggers.LastRejection(h)
	doc.Sender, doc.Signature, doc.DeliveryID = apitype.OrNil(cfg.Sender), apitype.OrNil(cfg.Signature), apitype.OrNil(cfg.DeliveryID)
	doc.RepeatedAt, doc.RepeatedRunID = base.TimeOrNil(h.RepeatedAt), apitype.OrNil(h.RepeatedRun)
	if h.RepeatedRun != "" && v.Time() < h.RepeatedAt+triggers.DeliveryWindow {
		doc.RepeatedStatus = apitype.OrNil(deliveryStatus(ctx, s, v, h, h.RepeatedRun))
	}
	if run, ok := runs.FindVisibleRun(v, h.Workspace, h.Run); ok {
		doc.Status = apitype.OrNil(runs.RunStatus(run.Latest(v, 1)))
	} else if h.Outcome == triggers.WebhookStarted {
		if run := archivedRun(ctx, s, v, archive.Query{Workspace: h.Workspace}, h.Run, h.UsedAt); run != nil {
			doc.Status = new(runs.OutcomeStatus(run.Outcome))
		}
	}
	if !s.Secrets.CanOpen(h.Sealed) {
		doc.Trouble = apitype.OrNil(lockedWebhookError().Message)
	} else if err := checkWebhookConfig(s, v, h.Workspace, cfg); err != nil {
		doc.Trouble = apitype.OrNil(base.AsError(err).Message)
	}
	return doc
}

func lockedWebhookError() *apitype.Error {
	return &apitype.Error{Code: core.CodeUnavailable, Message: "the webhook needs a new secret, because its secret was encrypted by another mesh", Hint: "'coflux webhooks renew' creates one"}
}

// applyOptions applies the options set in a request to a webhook's configuration, and validates the
// result.
func applyOptions(b *fields.Object, o apitype.WebhookOptions, cfg *state.WebhookConfig) {
	cfg.Body, cfg.Wait = base.ValueOr(o.Body, cfg.Body), base.ValueOr(o.Wait, cfg.Wait)
	perMinute := base.ValueOr(o.PerMinute, rateLimit(*cfg))
	cfg.PerMinute = cmp.Or(perMinute, state.NoRateLimit)
	cfg.MaxSize = base.ValueOr(o.MaxSize, cfg.MaxSize)
	cfg.Sender = strings.ToLower(base.ValueOr(o.Sender, cfg.Sender))
	cfg.Signature, cfg.DeliveryID = base.ValueOr(o.Signature, cfg.Signature), base.ValueOr(o.DeliveryID, cfg.DeliveryID)
	if b.Has("headers") {
		cfg.Headers = o.Headers
	}
	checkSender(b, *cfg)
	if cfg.Event = base.ValueOr(o.Event, cfg.Event); cfg.Event != "" || o.Event != nil {
		checkEventWebhook(b, *cfg)
	}
	for parameter, header := range cfg.Headers.Sorted() {
		switch {
		case !webhook.IsHeaderName(header):
			b.Reject("headers", "invalid", fields.Quote(header)+" is not a valid header name")
		case webhookSender(*cfg).IsCredential(header):
			b.Reject("headers", "invalid", "the header "+header+" cannot be an argument, because anyone who can see the run could then call the webhook")
		case parameter == cfg.Body:
			b.Reject("headers", "invalid", "the parameter "+fields.Quote(parameter)+" cannot receive both the body and a header")
		}
	}
	if cfg.Wait < 0 || cfg.Wait > base.MaxAwait {
		b.Reject("wait", "invalid", "a webhook's response can wait for at most five minutes")
	}
	if perMinute < 0 || perMinute > maxPerMinute {
		b.Reject("perMinute", "invalid",
			fmt.Sprintf("the rate limit of a webhook must be 1 to %d runs per minute, or 0 for none", maxPerMinute))
	}
	if cfg.MaxSize < 1 || cfg.MaxSize > base.MaxWebhookBody {
		b.Reject("maxSize", "invalid",
			fmt.Sprintf("the body size limit must be 1 byte to %d MiB", base.MaxWebhookBody>>20))
	}
}

// checkSender validates the settings that define how requests are authenticated and identified.
func checkSender(b *fields.Object, cfg state.WebhookConfig) {
	if cfg.Sender != "" && !slices.Contains(webhook.Presets(), cfg.Sender) {
		b.Reject("sender", "invalid", "there is no preset for the sender "+fields.Quote(cfg.Sender)+": choose one of "+strings.Join(webhook.Presets(), ", ")+
			", or specify where its signature and delivery id are")
	}
	if cfg.Signature != "" && !webhook.IsHeaderName(cfg.Signature) {
		b.Reject("signature", "invalid", fields.Quote(cfg.Signature)+" is not a valid header name")
	}
	if cfg.DeliveryID != "" && !webhook.IsIDLocation(cfg.DeliveryID) {
		b.Reject("deliveryId", "invalid", fields.Quote(cfg.DeliveryID)+" is not a valid delivery id location: use header:NAME, body:FIELD or body:FIELD.FIELD")
	}
}

// checkWebhookConfig refuses a configuration that could never start a run.
func checkWebhookConfig(s *base.Service, v *state.View, workspace string, cfg state.WebhookConfig) error {
	if cfg.Event != "" {
		return nil
	}
	f, ok := definition.Lookup(v, workspace, cfg.Module, cfg.Target)
	if !ok {
		return workflows.WorkflowNotFound(s, v, workspace, cfg.Module, cfg.Target)
	}
	refuse := func(message string) error {
		return &apitype.Error{Code: core.CodeBadRequest, Message: message, Hint: "the signature is " + bind.Signature(cfg.Target, f.Parameters)}
	}
	boundNames := slices.Sorted(maps.Keys(cfg.Headers))
	if cfg.Body != "" {
		boundNames = append(boundNames, cfg.Body)
	}
	for _, name := range boundNames {
		if !slices.ContainsFunc(f.Parameters, func(p apitype.Parameter) bool { return p.Name == name }) {
			return refuse(fmt.Sprintf("%s has no parameter %s", cfg.Target, fields.Quote(name)))
		}
	}
	for _, p := range f.Parameters {
		if cfg.Body != "" && p.Default == nil && !p.Optional && !slices.Contains(boundNames, p.Name) {
			return refuse(fmt.Sprintf("parameter %s of %s needs a default or a header, because the whole body goes to %s", p.Name, cfg.Target, cfg.Body))
		}
	}
	return nil
}

// newHookSecret encrypts the secret in the body, or a newly generated one if there is none.
func newHookSecret(s *base.Service, b *fields.Object, workspace, name string) []byte {
	secret := b.String("secret", fields.HeaderValue, 1000)
	if !b.Has("secret") {
		secret = webhook.NewSecret()
	} else if len(secret) < minHookSecretLength {
		b.Reject("secret", "invalid", fmt.Sprintf("a webhook secret must be at least %d characters long, so that it cannot be guessed", minHookSecretLength))
	}
	return s.Secrets.Seal(workspace, WebhookSecretName(name), secret)
}

func AddWebhook(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.AddWebhookRequest) (*apitype.WebhookSecret, error) {
	q := &triggers.AddWebhook{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name,
		Terms: state.WebhookConfig{MaxSize: base.MaxWebhookBody}}
	if base.ValueOr(req.Event, "") == "" || b.Has("module") || b.Has("target") {
		q.Terms.Module = b.RequiredString("module", fields.ModuleName, fields.MaxName)
		q.Terms.Target = b.RequiredString("target", fields.TargetName, fields.MaxName)
	}
	applyOptions(b, req.WebhookOptions, &q.Terms)
	q.Sealed = newHookSecret(s, b, q.Workspace, q.Name)
	if err := b.Err(); err != nil {
		return nil, err
	}
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err != nil {
		return nil, err
	}
	if err := checkWebhookConfig(s, snap.View, q.Workspace, q.Terms); err != nil {
		return nil, err
	}
	decision, err := s.DecideOnce(w, r, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return webhookSecret(s, q.Workspace, q.Name, decision)
}

// webhookSecret returns the secret recorded in the decision. For a retried request, it differs from
// the secret that was just generated.
func webhookSecret(
	s *base.Service,
	workspace, name string,
	decision triggers.WebhookResponse,
) (*apitype.WebhookSecret, error) {
	if decision.Webhook == "" {
		return nil, base.NotFound("webhook", name)
	}
	secret, err := s.Secrets.Open(workspace, WebhookSecretName(name), []byte(decision.Sealed))
	if err != nil {
		return nil, err
	}
	return &apitype.WebhookSecret{Name: name, Path: base.HookPath + decision.Webhook, Secret: secret}, nil
}

// newWebhookChange returns an empty change request for a webhook.
func newWebhookChange(req apitype.WebhookRequest) *triggers.ChangeWebhook {
	return &triggers.ChangeWebhook{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
}

func UpdateWebhook(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.UpdateWebhookRequest) error {
	if err := b.Err(); err != nil {
		return err
	}
	q := newWebhookChange(req.WebhookRequest)
	snap, err := s.ReadWorkspace(w, r, q.Workspace)
	if err != nil {
		return err
	}
	h := snap.View.Webhook(q.Workspace, q.Name)
	if h == nil {
		return base.NotFound("webhook", q.Name)
	}
	webhookConfig := h.Terms
	if b.Has("module") || b.Has("target") {
		webhookConfig.Module = b.RequiredString("module", fields.ModuleName, fields.MaxName)
		webhookConfig.Target = b.RequiredString("target", fields.TargetName, fields.MaxName)
	}
	b.Decode(&req.WebhookOptions)
	if applyOptions(b, req.WebhookOptions, &webhookConfig); b.Err() != nil {
		return b.Err()
	}
	if err := checkWebhookConfig(s, snap.View, q.Workspace, webhookConfig); err != nil {
		return err
	}
	q.Terms = &webhookConfig
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func RenewWebhook(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.RenewWebhookRequest) (*apitype.WebhookSecret, error) {
	if err := b.Err(); err != nil {
		return nil, err
	}
	q := newWebhookChange(req.WebhookRequest)
	if q.Sealed = newHookSecret(s, b, q.Workspace, q.Name); b.Err() != nil {
		return nil, b.Err()
	}
	decision, err := s.DecideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return webhookSecret(s, q.Workspace, q.Name, decision)
}

func PauseWebhook(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WebhookRequest) error {
	q := newWebhookChange(*req)
	q.Paused = new(true)
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func ResumeWebhook(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WebhookRequest) error {
	q := newWebhookChange(*req)
	q.Paused = new(false)
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

func RemoveWebhook(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WebhookRequest) error {
	q := &triggers.RemoveWebhook{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
