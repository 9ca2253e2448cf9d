package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// tolerance is how far a signed timestamp may be from the node's clock. Slack, Stripe and Standard
// Webhooks all use five minutes.
const tolerance = 5 * time.Minute

// scheme is one way to sign a request. All use HMAC-SHA256.
type scheme struct {
	header string // carries the signature
	verify func(signedRequest) error
}

// signedRequest is a request whose signature is to be verified.
type signedRequest struct {
	http.Header
	name, value string // name and value of the signature header
	body        []byte
	secret      string
	now         time.Time
}

var (
	gitHubScheme   = scheme{"X-Hub-Signature-256", verifyBody}
	jiraScheme     = scheme{"X-Hub-Signature", verifyBody}
	standardScheme = scheme{"Webhook-Signature", verifyStandard}
)

// verifyBody checks a signature of the body alone: hex or base64, with or without "sha256=".
func verifyBody(s signedRequest) error {
	signature := strings.TrimPrefix(s.value, "sha256=")
	matches := func(content []byte) bool {
		mac := sign([]byte(s.secret), "", content)
		return equal(strings.ToLower(signature), hex.EncodeToString(mac)) || equal(signature, base64.StdEncoding.EncodeToString(mac))
	}
	if matches(s.body) {
		return nil
	}
	// Gitea signs the JSON before wrapping it in a form. In that case Parse reads only that JSON.
	if payload, ok := formPayload(s.Header, s.body); ok && isGitForge(s.Header) && matches(payload) {
		return nil
	}
	return fmt.Errorf("the signature in %s was created with a different secret, or the body was modified in transit", s.name)
}

// verifyStandard follows Standard Webhooks. Svix uses the same scheme with another header prefix.
func verifyStandard(s signedRequest) error {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(s.secret, keyPrefix))
	if err != nil {
		return fmt.Errorf("the request is signed in %s, which requires a secret that consists of whsec_ and a base64 key", s.name)
	}
	prefix := strings.TrimSuffix(s.name, "Signature")
	timestamp := s.Get(prefix + "Timestamp")
	want := "v1," + base64.StdEncoding.EncodeToString(sign(key, s.Get(prefix+"Id")+"."+timestamp+".", s.body))
	return s.check(strings.Fields(s.value), want, timestamp, prefix+"Timestamp")
}

// verifySlack follows https://api.slack.com/docs/verifying-requests-from-slack.
func verifySlack(s signedRequest) error {
	const header = "X-Slack-Request-Timestamp"
	timestamp := s.Get(header)
	want := "v0=" + hex.EncodeToString(sign([]byte(s.secret), "v0:"+timestamp+":", s.body))
	return s.check([]string{s.value}, want, timestamp, header)
}

// verifyStripe follows https://docs.stripe.com/webhooks. The key is the whole secret, including its
// whsec_ prefix. While a secret is being rotated, the header has several signatures.
func verifyStripe(s signedRequest) error {
	items := strings.Split(strings.ReplaceAll(s.value, " ", ""), ",")
	var timestamp string
	if i := slices.IndexFunc(items, func(item string) bool { return strings.HasPrefix(item, "t=") }); i >= 0 {
		timestamp = items[i][len("t="):]
	}
	want := "v1=" + hex.EncodeToString(sign([]byte(s.secret), timestamp+".", s.body))
	return s.check(items, want, timestamp, s.name)
}

// check accepts a request if one of its signatures equals want and the timestamp that they cover is
// recent, which prevents a recorded request from being replayed later.
func (s signedRequest) check(signatures []string, want, timestamp, timestampHeader string) error {
	if !slices.ContainsFunc(signatures, func(signature string) bool { return equal(signature, want) }) {
		return fmt.Errorf("the signature in %s was created with a different secret, or the request was modified in transit", s.name)
	}
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || s.now.Sub(time.Unix(seconds, 0)).Abs() > tolerance {
		return fmt.Errorf("the timestamp in %s differs from this node's clock by more than five minutes", timestampHeader)
	}
	return nil
}

func sign(key []byte, prefix string, body []byte) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write([]byte(prefix)) // never fails
	_, _ = mac.Write(body)
	return mac.Sum(nil)
}
