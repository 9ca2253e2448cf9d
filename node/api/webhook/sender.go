// Package webhook authenticates and parses the requests that other programs send to webhooks.
package webhook

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Sender describes the requests of a webhook. The zero value accepts requests from GitHub, GitLab,
// Gitea, Jira and Standard Webhooks.
type Sender struct {
	// Preset is one of Presets, or "".
	Preset string
	// Signature is the name of the header that carries a signature of the body. It overrides the
	// preset.
	Signature string
	// ID is the location of the delivery id: "header:NAME" or "body:FIELD.FIELD". It overrides the
	// preset.
	ID string
}

// preset describes a service's requests, according to its documentation.
type preset struct {
	scheme
	// ids lists the locations of the delivery id. The first one present in a request is used.
	ids []string
	// generatesSecret is set if the service generates the secret and does not accept one from us.
	generatesSecret bool
}

const slack, svix = "slack", "svix"

var presets = map[string]preset{
	"gitea":   {scheme: scheme{"X-Gitea-Signature", verifyBody}, ids: []string{"header:X-Gitea-Delivery"}},
	"github":  {scheme: gitHubScheme, ids: []string{"header:X-GitHub-Delivery"}},
	"gitlab":  {scheme: standardScheme},
	"jira":    {scheme: jiraScheme, ids: []string{"header:X-Atlassian-Webhook-Identifier"}},
	"shopify": {scheme: scheme{"X-Shopify-Hmac-Sha256", verifyBody}, ids: []string{"header:X-Shopify-Webhook-Id"}, generatesSecret: true},
	// Only events have an id. Slack never retries other requests, so their signature serves to
	// detect replays.
	slack:    {scheme: scheme{"X-Slack-Signature", verifySlack}, ids: []string{"body:event_id", "header:X-Slack-Signature"}, generatesSecret: true},
	"stripe": {scheme: scheme{"Stripe-Signature", verifyStripe}, ids: []string{"body:id"}, generatesSecret: true},
	svix:     {scheme: scheme{"Svix-Signature", verifyStandard}, ids: []string{"header:Svix-Id"}, generatesSecret: true},
}

// Presets returns the names of the presets in alphabetical order.
func Presets() []string { return slices.Sorted(maps.Keys(presets)) }

// GeneratesSecret reports whether the sender generates the secret itself.
func (s Sender) GeneratesSecret() bool { return presets[s.Preset].generatesSecret }

var (
	headerName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,100}$`)
	fieldPath  = regexp.MustCompile(`^[^.\s]{1,100}(\.[^.\s]{1,100}){0,9}$`)
)

// IsHeaderName reports whether name is a valid header name.
func IsHeaderName(name string) bool { return headerName.MatchString(name) }

// IsIDLocation reports whether location is a valid Sender.ID.
func IsIDLocation(location string) bool {
	kind, name, _ := strings.Cut(location, ":")
	return kind == "header" && IsHeaderName(name) || kind == "body" && fieldPath.MatchString(name)
}

// IsCredential reports whether a header may carry the secret or a signature.
func (s Sender) IsCredential(header string) bool {
	credentialHeaders := []string{"Authorization", "Proxy-Authorization", "Cookie", gitLabTokenHeader, gitHubScheme.header, jiraScheme.header, standardScheme.header,
		presets[s.Preset].header, s.Signature}
	return slices.ContainsFunc(credentialHeaders, func(name string) bool { return strings.EqualFold(name, header) })
}

// presetFor returns the preset for a request. Svix lets its customers use the header names of
// Standard Webhooks, with the same signature. The delivery id must then be the one that is signed.
func (s Sender) presetFor(h http.Header) preset {
	p := presets[s.Preset]
	if s.Preset == svix && h.Get(p.header) == "" && h.Get(standardScheme.header) != "" {
		return preset{scheme: standardScheme}
	}
	return p
}

// scheme returns the signature scheme used to verify a request. A configured sender has only one:
// otherwise a signature over a timestamp and a body could be replayed as the signature of a longer
// body.
func (s Sender) scheme(h http.Header) scheme {
	switch {
	case s.Signature != "":
		return scheme{s.Signature, verifyBody}
	case s.Preset != "":
		return s.presetFor(h).scheme
	case h.Get(standardScheme.header) != "":
		return standardScheme
	case h.Get(gitHubScheme.header) == "" && strings.HasPrefix(h.Get(jiraScheme.header), "sha256="):
		return jiraScheme
	}
	return gitHubScheme
}

// Authenticate checks that the sender of a request has the secret. It calls body only to verify a
// signature. The error either comes from body, or has a message that contains no data from the
// request.
func (s Sender) Authenticate(r *http.Request, secret string, now time.Time, body func() ([]byte, error)) error {
	err := checkSecret(r, secret)
	if err == nil { // ignore the signature: some senders always sign, with their own key
		return nil
	}
	scheme := s.scheme(r.Header)
	value := r.Header.Get(scheme.header)
	if value == "" {
		return s.explainUnsigned(r.Header, scheme, err)
	}
	data, err := body()
	if err != nil {
		return err
	}
	return scheme.verify(signedRequest{Header: r.Header, name: scheme.header, value: value, body: data, secret: secret, now: now})
}

// explainUnsigned returns the error for a request without the expected signature. cause is the
// error from checkSecret.
func (s Sender) explainUnsigned(h http.Header, expected scheme, cause error) error {
	if cause != errNoSecret {
		return cause
	}
	if s.Preset+s.Signature != "" {
		return fmt.Errorf("%w in %s", cause, expected.header)
	}
	for _, name := range Presets() {
		if p := presets[name]; p.generatesSecret && h.Get(p.header) != "" {
			return fmt.Errorf("the request is signed in %s, which requires 'coflux webhooks update --sender %s'", p.header, name)
		}
	}
	return cause
}

// Delivery is an authenticated request.
type Delivery struct {
	// ID is a short string that is the same for a redelivery, or "" if the sender provides no id.
	ID string
	// Ping is set if the sender only tests the URL. Slack then expects Challenge in the response.
	Ping      bool
	Challenge string
}

// defaultIDs lists the locations of the delivery id for all senders. A signed id comes first.
// The list must never change, because nodes of all versions have to find the same ID in a request.
var defaultIDs = []string{"header:Webhook-Id", "header:Idempotency-Key", "header:X-GitHub-Delivery"}

// Identify returns the id and the kind of a request. It fails if the request has no id at the
// location in Sender.ID, because every redelivery would then start another run.
func (s Sender) Identify(h http.Header, data []byte) (Delivery, error) {
	if h.Get("X-GitHub-Event") == "ping" && s.Preset != slack {
		return Delivery{Ping: true}, nil
	}
	request := newLookup(s, h, data)
	if s.Preset == slack && request.value("body:type") == "url_verification" {
		return Delivery{Ping: true, Challenge: request.value("body:challenge")}, nil
	}
	locations := slices.Concat(s.presetFor(h).ids, defaultIDs)
	if s.ID != "" {
		locations = []string{s.ID}
	}
	for _, location := range locations {
		if id := request.value(location); id != "" {
			return Delivery{ID: digest(id)}, nil
		}
	}
	if s.ID != "" {
		return Delivery{}, cmp.Or(request.err, fmt.Errorf("the request has no delivery id in %s", s.ID))
	}
	return Delivery{}, nil
}

// IsCertificateCheck reports whether a request is Slack's check of the TLS certificate, which need
// not be signed, and expects an empty response.
func (s Sender) IsCertificateCheck(h http.Header, body func() ([]byte, error)) bool {
	if s.Preset != slack || !isForm(h) {
		return false
	}
	data, err := body()
	return err == nil && len(data) < 1000 && newLookup(s, h, data).value("body:ssl_check") == "1"
}

// RequiresStatusOK reports whether the sender treats any status other than 200 as a failure.
func (s Sender) RequiresStatusOK() bool { return s.Preset == slack || s.Preset == "jira" }

// ShowsResponse reports whether the sender shows the response to a user, as Slack does for slash
// commands and interactions.
func (s Sender) ShowsResponse(h http.Header) bool { return s.Preset == slack && isForm(h) }
