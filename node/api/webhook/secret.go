package webhook

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

const (
	// keyPrefix is the prefix of secrets in Standard Webhooks (https://www.standardwebhooks.com),
	// which GitLab's signatures follow. The rest is the key in base64.
	keyPrefix         = "whsec_"
	gitLabTokenHeader = "X-Gitlab-Token"
)

var errNoSecret = errors.New("the request has neither the secret nor a signature")

// NewSecret returns a secret that works with all senders: it has the format that GitLab requires
// for a signing token, and needs no escaping in a URL.
func NewSecret() string {
	for {
		key := make([]byte, 32)
		_, _ = rand.Read(key) // never fails
		if encoded := base64.StdEncoding.EncodeToString(key); !strings.ContainsAny(encoded, "+/") {
			return keyPrefix + encoded
		}
	}
}

// checkSecret authenticates a request that contains the secret itself.
func checkSecret(r *http.Request, secret string) error {
	token := r.Header.Get("Authorization")
	if _, password, ok := r.BasicAuth(); ok && password != "" {
		token = password
	} else if scheme, rest, _ := strings.Cut(token, " "); strings.EqualFold(scheme, "Bearer") {
		token = strings.TrimLeft(rest, " ")
	}
	err := errNoSecret
	for _, candidate := range []struct{ location, value string }{
		{"the Authorization header", token},
		{"the Authorization header", r.Header.Get("Authorization")},
		{"the " + gitLabTokenHeader + " header", r.Header.Get(gitLabTokenHeader)},
		{"the URL", r.URL.Query().Get("secret")},
	} {
		switch {
		case candidate.value == "":
		case equal(candidate.value, secret):
			return nil
		default:
			err = fmt.Errorf("the secret in %s is wrong", candidate.location)
		}
	}
	return err
}

// equal compares in constant time, without revealing the lengths either.
func equal(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return hmac.Equal(x[:], y[:])
}
