package webhook

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

// The signatures are the examples in the documentation of GitHub, Jira and Standard Webhooks.
func TestAuthenticate(t *testing.T) {
	t.Parallel()
	const (
		phrase, greeting, githubSig = "It's a Secret to Everybody", "Hello, World!", "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
		key, payload, standardSig   = "whsec_" + "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", `{"test": 2432232314}`, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	)
	const jiraSig = "sha256=a4771c39fbe90f317c7824e83ddef3caae9cb3d976c214ace1f2937e133263c9"
	gitea := map[string]string{"X-Hub-Signature-256": githubSig, "X-GitHub-Event": "push", "Content-Type": "application/x-www-form-urlencoded"}
	standard := func(id, signature string) map[string]string {
		return map[string]string{"webhook-id": "msg_p5jXN8AQM9LWM0D4loKWxJe" + id, "webhook-timestamp": "1614265330", "webhook-signature": signature}
	}
	for name, c := range map[string]struct {
		secret, query, body string
		header              map[string]string
		skew                time.Duration
		want                string
	}{
		"secret in URL":       {secret: phrase, query: phrase},
		"wrong secret in URL": {secret: phrase, query: phrase + "!", want: "in the URL is wrong"},
		"no credentials":      {secret: phrase, want: "neither"},
		"bearer":              {secret: phrase, header: map[string]string{"Authorization": "Bearer " + phrase}},
		"lowercase scheme":    {secret: phrase, header: map[string]string{"Authorization": "bearer " + phrase}},
		"no scheme":           {secret: phrase, header: map[string]string{"Authorization": phrase}},
		"basic":               {secret: phrase, header: map[string]string{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte("any:"+phrase))}},
		"wrong password":      {secret: phrase, header: map[string]string{"Authorization": "Basic eDp5"}, want: "Authorization header is wrong"},
		"Jira":                {secret: phrase, body: "Hello World!", header: map[string]string{"X-Hub-Signature": jiraSig}},
		"SHA-1 and SHA-256":   {secret: phrase, body: greeting, header: map[string]string{"X-Hub-Signature": "sha1=00", "X-Hub-Signature-256": githubSig}},
		"Gitea form":          {secret: phrase, body: "payload=" + url.QueryEscape(greeting), header: gitea},
		"unsigned field":      {secret: phrase, body: "admin=1&payload=" + url.QueryEscape(greeting), header: gitea, want: "a different secret"},
		"needs a preset":      {secret: phrase, header: map[string]string{"Stripe-Signature": "t=1"}, want: "--sender stripe"},
		"proxy credentials":   {secret: phrase, query: phrase, header: map[string]string{"Authorization": "Basic eDp5"}},
		"GitLab token":        {secret: phrase, header: map[string]string{"X-Gitlab-Token": phrase}},
		"wrong token":         {secret: key, header: map[string]string{"X-Gitlab-Token": phrase}, want: "X-Gitlab-Token header is wrong"},
		"GitHub":              {secret: phrase, body: greeting, header: map[string]string{"X-Hub-Signature-256": githubSig}},
		"changed body":        {secret: phrase, body: greeting + "\n", header: map[string]string{"X-Hub-Signature-256": githubSig}, want: "a different secret"},
		"standard":            {secret: key, body: payload, header: standard("k", standardSig)},
		"one of several":      {secret: key, body: payload, header: standard("k", "v1,eA== "+standardSig+" v1a,eA==")},
		"changed ID":          {secret: key, body: payload, header: standard("x", standardSig), want: "a different secret"},
		"expired timestamp":   {secret: key, body: payload, header: standard("k", standardSig), skew: 6 * time.Minute, want: "five minutes"},
		"future timestamp":    {secret: key, body: payload, header: standard("k", standardSig), skew: -6 * time.Minute, want: "five minutes"},
		"no key":              {secret: phrase, body: payload, header: standard("k", standardSig), want: "whsec_"},
		"sender's own key":    {secret: phrase, query: phrase, body: payload, header: standard("k", standardSig)},
	} {
		r := httptest.NewRequest("POST", "/hooks/H?secret="+url.QueryEscape(c.query), nil)
		for name, value := range c.header {
			r.Header.Set(name, value)
		}
		err := Sender{}.Authenticate(r, c.secret, time.Unix(1614265330, 0).Add(c.skew), func() ([]byte, error) { return []byte(c.body), nil })
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestNewSecretsAreValidForGitLabAndURLs(t *testing.T) {
	t.Parallel()
	for range 20 {
		secret := NewSecret()
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		query, _ := url.ParseQuery("secret=" + secret)
		if err != nil || len(key) != 32 || query.Get("secret") != secret {
			t.Errorf("%s: %v", secret, err)
		}
	}
}

func TestParse(t *testing.T) {
	t.Parallel()
	const form, parts = "application/x-www-form-urlencoded", "--b\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--b"
	for _, c := range []struct{ contentType, event, body, want string }{
		{"application/json; charset=utf-8", "", "\uFEFF{\"a\": 1.50}\n", `{"a": 1.50}`},
		{"application/cloudevents+json", "", `[1]`, `[1]`},
		{"application/json", "", " ", ""},
		{"application/json", "", `{"a":`, "the body is not JSON: syntax error at byte 5"},
		{form, "", `{"a":"b&c"}`, `{"a":"b&c"}`},
		{"", "", `{"a":1}`, `{"a":1}`},
		{"", "", `hello`, `"hello"`},
		{"text/plain", "", "12\n", `"12\n"`},
		{"text/plain", "", "\xff", errEncoding.Error()},
		{form, "", "a=1&b=x+y&b=%C3%A9\n", `{"a":"1","b":["x y","é"]}`},
		{"text/plain; charset=ISO-8859-1", "", "Zo\xeb", `"Zoë"`},
		{"text/plain; charset=ISO-8859-1", "", "Zoë", `"Zoë"`},
		{"text/plain; charset=utf-8", "", "Zo\xeb", errEncoding.Error()},
		{"text/plain; charset=nonsense", "", "Zo\xeb", errEncoding.Error()},
		{"application/json; charset=windows-1250", "", "[\"\xa3\"]", `["Ł"]`},
		{form + "; charset=latin1", "", "gr%FC%DFe=Zo%EB", `{"grüße":"Zoë"}`},
		{form, "", "_charset_=latin1&a=%EB", `{"_charset_":"latin1","a":"ë"}`},
		{form, "", "text=a;b", `{"text":"a;b"}`},
		{form, "", "a=%FF", errEncoding.Error()},
		{form, "", "a=%", "the body is not a valid form, although its Content-Type indicates a form"},
		{form, "push", "payload=%7B%22a%22%3A1%7D", `{"a":1}`},
		{form, "", "payload=1", `{"payload":"1"}`},
		{"multipart/form-data; boundary=b", "", parts + "--\r\n", `{"a":"1"}`},
		{"multipart/form-data; boundary=b", "", strings.TrimSuffix(parts, "--b"), "the body is not a complete form, although its Content-Type indicates a form"},
	} {
		body, err := Sender{}.Parse(http.Header{"Content-Type": {c.contentType}, "X-Github-Event": {c.event}}, []byte(c.body))
		got := string(body.JSON)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%q as %q: %s, want %s", c.body, c.contentType, got, c.want)
		}
	}
}
