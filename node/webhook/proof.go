// Package webhook reads the requests that other programs send to webhooks: their proof of the secret, their id, and their body.
package webhook

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// keyPrefix begins the secrets of Standard Webhooks (https://www.standardwebhooks.com), which GitLab's signatures follow. The rest is the key in base64.
	keyPrefix = "whsec_"
	// tolerance is how far the time of such a signature may be from ours.
	tolerance = 5 * time.Minute

	gitHubSignature   = "X-Hub-Signature-256"
	gitLabToken       = "X-Gitlab-Token"
	standardSignature = "Webhook-Signature"
	standardID        = "Webhook-Id"
)

// NewSecret makes a secret that fits all senders: it has the form that GitLab demands of a signing token, and can stand in an address as it is.
func NewSecret() string {
	for {
		key := make([]byte, 32)
		_, _ = rand.Read(key) // never fails
		if text := base64.StdEncoding.EncodeToString(key); !strings.ContainsAny(text, "+/") {
			return keyPrefix + text
		}
	}
}

// IsCredential tells whether a header may carry a secret, or something that stands for one.
func IsCredential(header string) bool {
	return slices.Contains([]string{"Authorization", "Proxy-Authorization", "Cookie", gitLabToken, gitHubSignature, "X-Hub-Signature", standardSignature}, http.CanonicalHeaderKey(header))
}

// Prove checks that the sender of a request knows the secret. It calls body only for a request with a signature. The
// error is that of body, or a sentence that repeats nothing of the request.
func Prove(r *http.Request, secret string, now time.Time, body func() ([]byte, error)) error {
	if r.Header.Get(gitHubSignature) == "" && r.Header.Get(standardSignature) == "" {
		return shown(r, secret)
	}
	data, err := body()
	if err != nil {
		return err
	}
	if r.Header.Get(standardSignature) != "" {
		err = signedByStandard(r.Header, secret, now, data)
	} else if !equal(r.Header.Get(gitHubSignature), "sha256="+hex.EncodeToString(sign([]byte(secret), "", data))) {
		err = errors.New("the signature in X-Hub-Signature-256 was made with another secret, or the body was changed on its way")
	}
	if err != nil && shown(r, secret) == nil { // some senders always sign, with a key of their own
		return nil
	}
	return err
}

// shown checks a request that has the secret itself.
func shown(r *http.Request, secret string) error {
	bearer, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	err := errors.New("the request has neither the secret nor a signature")
	for _, place := range [][2]string{{"the header Authorization", bearer}, {"the header " + gitLabToken, r.Header.Get(gitLabToken)}, {"the address", r.URL.Query().Get("secret")}} {
		switch {
		case place[1] == "":
		case equal(place[1], secret):
			return nil
		default:
			err = fmt.Errorf("the secret in %s is wrong", place[0])
		}
	}
	return err
}

func signedByStandard(h http.Header, secret string, now time.Time, body []byte) error {
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, keyPrefix))
	if err != nil {
		return errors.New("the request is signed in Webhook-Signature, which needs a secret that is whsec_ and a key in base64")
	}
	stamp := h.Get("Webhook-Timestamp")
	want := "v1," + base64.StdEncoding.EncodeToString(sign(key, h.Get(standardID)+"."+stamp+".", body))
	if !slices.ContainsFunc(strings.Fields(h.Get(standardSignature)), func(given string) bool { return equal(given, want) }) {
		return errors.New("the signature in Webhook-Signature was made with another secret, or the request was changed on its way")
	}
	seconds, err := strconv.ParseInt(stamp, 10, 64)
	if err != nil || now.Sub(time.Unix(seconds, 0)).Abs() > tolerance {
		return errors.New("the time in Webhook-Timestamp is more than five minutes from the clock of this node")
	}
	return nil
}

func sign(key []byte, before string, body []byte) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write([]byte(before)) // never fails
	_, _ = mac.Write(body)
	return mac.Sum(nil)
}

// equal compares in a time that tells nothing of the texts, not even their lengths.
func equal(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return hmac.Equal(x[:], y[:])
}

// Delivery is a short text that stays the same when a sender repeats a request; "" if the sender gives no id. The id that a signature covers comes first.
func Delivery(h http.Header) string {
	id := cmp.Or(h.Get(standardID), h.Get("Idempotency-Key"), h.Get("X-GitHub-Delivery"))
	if id == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// IsPing tells whether GitHub only tries the address, as it does when a webhook is saved.
func IsPing(h http.Header) bool { return h.Get("X-GitHub-Event") == "ping" }
