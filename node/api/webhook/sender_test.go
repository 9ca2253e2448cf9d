package webhook

import (
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
)

func newHeader(pairs ...string) http.Header {
	h := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		h.Set(pairs[i], pairs[i+1])
	}
	return h
}

// The official SDKs generated the signatures for Stripe (stripe 17.2), Slack (slack_sdk 3.53) and
// Svix (svix 2.9), and accepted the one for Shopify (@shopify/shopify-api 13.1).
func TestPresetSignatures(t *testing.T) {
	t.Parallel()
	const (
		secret, body = "whsec_" + "YSBrZXkgZm9yIHRlc3RzLCBub3QgYSBzZWNyZXQ=", `{"id":"evt_1","event_id":"Ev1","name":"Zoë"}`
		timestamp    = "1614265330"
		stripeSig    = "v1=25a1b25994e0f0b27787096f0f9af1bb102082979e9fc956fbb592a3460996c1"
		slackSig     = "v0=8868292ddab9f9ca1171b5d99d85d1d415016ca34dce1182b9fd69e9858dde1b"
		svixSig      = "v1,z/btdXab0Z5YJAR/UqmWWHDzPdhiNtogVFlhWnd9GnE="
		shopifySig   = "sSxYBsTLgWLsVt5DlrngJtdC/ShaWe7tNb3aGRPDSEQ="
	)
	hexSig := hex.EncodeToString(sign([]byte(secret), "", []byte(body)))
	authenticate := func(s Sender, h http.Header, secret, body string, skew time.Duration) error {
		r := httptest.NewRequest("POST", "/hooks/H", nil)
		r.Header = h
		return s.Authenticate(r, secret, time.Unix(1614265330, 0).Add(skew), func() ([]byte, error) { return []byte(body), nil })
	}
	for _, c := range []struct {
		sender  Sender
		header  http.Header
		expires bool
	}{
		{Sender{Preset: "stripe"}, newHeader("Stripe-Signature", "t="+timestamp+","+stripeSig), true},
		{Sender{Preset: "stripe"}, newHeader("Stripe-Signature", "t="+timestamp+",v1=00,"+stripeSig+",v0=00"), true},
		{Sender{Preset: "slack"}, newHeader("X-Slack-Signature", slackSig, "X-Slack-Request-Timestamp", timestamp), true},
		{Sender{Preset: "svix"}, newHeader("svix-signature", svixSig, "svix-id", "msg_1", "svix-timestamp", timestamp), true},
		{Sender{Preset: "svix"}, newHeader("webhook-signature", svixSig, "webhook-id", "msg_1", "webhook-timestamp", timestamp), true},
		{Sender{Preset: "gitlab"}, newHeader("webhook-signature", svixSig, "webhook-id", "msg_1", "webhook-timestamp", timestamp), true},
		{Sender{Preset: "shopify"}, newHeader("X-Shopify-Hmac-SHA256", shopifySig), false},
		{Sender{Preset: "gitea"}, newHeader("X-Gitea-Signature", hexSig), false},
		{Sender{Preset: "github"}, newHeader("X-Hub-Signature-256", "sha256="+hexSig), false},
		{Sender{Preset: "jira"}, newHeader("X-Hub-Signature", "sha256="+hexSig), false},
		{Sender{Signature: "x-sig"}, newHeader("X-Sig", strings.ToUpper(hexSig)), false},
		{Sender{Preset: "jira", Signature: "X-Sig"}, newHeader("X-Sig", "sha256="+shopifySig), false},
	} {
		if err := authenticate(c.sender, c.header, secret, body, 4*time.Minute); err != nil {
			t.Errorf("%+v: %v", c.sender, err)
		}
		if authenticate(c.sender, c.header, secret, body+" ", 0) == nil || authenticate(c.sender, c.header, NewSecret(), body, 0) == nil {
			t.Errorf("%+v accepts a changed body or a different secret", c.sender)
		}
		for _, skew := range []time.Duration{6 * time.Minute, -6 * time.Minute} {
			if err := authenticate(c.sender, c.header, secret, body, skew); (err != nil) != c.expires {
				t.Errorf("%+v after %v: %v", c.sender, skew, err)
			}
		}
		if err := authenticate(c.sender, newHeader("Authorization", "Bearer "+secret), secret, body, 0); err != nil {
			t.Errorf("%+v refuses the secret as a bearer token: %v", c.sender, err)
		}
	}

	// An expired signature cannot be reused with a new timestamp or under another scheme.
	stripe := Sender{Preset: "stripe"}
	if authenticate(stripe, newHeader("Stripe-Signature", "t=1614268930,"+stripeSig), secret, body, time.Hour) == nil {
		t.Error("the timestamp is not covered by the signature")
	}
	err := authenticate(stripe, newHeader("X-Hub-Signature-256", "sha256="+stripeSig[3:]), secret, timestamp+"."+body, time.Hour)
	if err == nil || !strings.Contains(err.Error(), "Stripe-Signature") {
		t.Errorf("with a different scheme: %v", err)
	}
}

func TestIdentify(t *testing.T) {
	t.Parallel()
	id := func(text string) Delivery { return Delivery{ID: digest(text)} }
	for name, c := range map[string]struct {
		sender  Sender
		header  http.Header
		body    string
		want    Delivery
		refusal string
	}{
		"stored ID format": {header: newHeader("X-GitHub-Delivery", "abc"), want: Delivery{ID: "ungWv48Bz-pBQUDeXa4iIw"}},
		"no preset":        {header: newHeader("X-Shopify-Webhook-Id", "a"), body: `{"id":1,"type":"url_verification"}`},
		"Gitea":            {sender: Sender{Preset: "gitea"}, header: newHeader("X-Gitea-Delivery", "a"), want: id("a")},
		"Jira":             {sender: Sender{Preset: "jira"}, header: newHeader("X-Atlassian-Webhook-Identifier", "a"), want: id("a")},
		"Shopify":          {sender: Sender{Preset: "shopify"}, header: newHeader("X-Shopify-Webhook-Id", "a", "X-Shopify-Event-Id", "b"), want: id("a")},
		"Svix":             {sender: Sender{Preset: "svix"}, header: newHeader("svix-id", "a"), want: id("a")},
		"Svix, renamed":    {sender: Sender{Preset: "svix"}, header: newHeader("webhook-signature", "v1,", "webhook-id", "a", "svix-id", "unsigned"), want: id("a")},
		"Stripe":           {sender: Sender{Preset: "stripe"}, header: newHeader("Idempotency-Key", "unsigned"), body: `{"data":{"id":"b"},"id":"a"}`, want: id("a")},
		"Slack event":      {sender: Sender{Preset: "slack"}, header: newHeader("X-Slack-Signature", "b"), body: `{"event_id":"a"}`, want: id("a")},
		"Slack command":    {sender: Sender{Preset: "slack"}, header: newHeader("X-Slack-Signature", "a"), body: `text=hi`, want: id("a")},
		"Slack challenge":  {sender: Sender{Preset: "slack", ID: "body:x"}, body: `{"type":"url_verification","challenge":"c"}`, want: Delivery{Ping: true, Challenge: "c"}},
		"ping":             {sender: Sender{ID: "body:x"}, header: newHeader("X-GitHub-Event", "ping"), want: Delivery{Ping: true}},
		"header":           {sender: Sender{Preset: "stripe", ID: "header:x-id"}, header: newHeader("X-Id", "a"), body: `{"id":"b"}`, want: id("a")},
		"large number":     {sender: Sender{ID: "body:order.id"}, body: `{"order":{"id":820982911946154508}}`, want: id("820982911946154508")},
		"form":             {sender: Sender{ID: "body:sid"}, header: newHeader("Content-Type", "application/x-www-form-urlencoded"), body: `sid=a`, want: id("a")},
		"missing":          {sender: Sender{ID: "body:order.id"}, header: newHeader("Idempotency-Key", "a"), body: `{"order":[]}`, refusal: "no delivery id in body:order.id"},
		"null":             {sender: Sender{ID: "body:id"}, body: `{"id":null}`, refusal: "no delivery id"},
		"malformed body":   {sender: Sender{ID: "body:id"}, header: newHeader("Content-Type", "application/json"), body: `{`, refusal: "not JSON"},
	} {
		got, err := c.sender.Identify(c.header, []byte(c.body))
		if got != c.want || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestPresetsAreOfferedAndDocumented(t *testing.T) {
	t.Parallel()
	for file, quote := range map[string]string{"../../ui/static/pages/webhooks.js": `"`, "../../docs/webhooks.md": "`"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range Presets() {
			if !strings.Contains(string(text), quote+name+quote) {
				t.Errorf("%s does not mention the preset %s", file, name)
			}
		}
	}
}
