// Package openid checks the tokens of OpenID providers, and logs people in with them.
package openid

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

// algorithms are those by which a token may be signed: all of them have public keys.
var algorithms = []jose.SignatureAlgorithm{jose.EdDSA, jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}

// maxToken bounds a token, in bytes.
const maxToken = 16 << 10

// Is tells whether a text looks like a signed token of a provider: three parts with dots between them.
func Is(text string) bool { return strings.Count(text, ".") == 2 && len(text) <= maxToken }

// IssuerOf gives the issuer that a token names, "" for none. Nothing is checked yet.
func IssuerOf(token string) string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return ""
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(text, &claims) != nil {
		return ""
	}
	return claims.Issuer
}

// Keys are the public keys of a provider, as JSON (RFC 7517).
type Keys []byte

// maxKeys bounds Keys, in bytes.
const maxKeys = 32 << 10

// ParseKeys reads a key set, and keeps only what is needed to check signatures.
func ParseKeys(text []byte) (Keys, error) {
	var set, kept jose.JSONWebKeySet
	if err := json.Unmarshal(text, &set); err != nil {
		return nil, fmt.Errorf("this is no set of keys in the form of JWKS: %w", err)
	}
	for _, key := range set.Keys {
		if key = key.Public(); key.Valid() && key.Use != "enc" { // Public gives nothing for symmetric keys
			kept.Keys = append(kept.Keys, jose.JSONWebKey{Key: key.Key, KeyID: key.KeyID, Algorithm: key.Algorithm, Use: key.Use})
		}
	}
	if len(kept.Keys) == 0 {
		return nil, errors.New("there is no public key for signatures in it")
	}
	slices.SortStableFunc(kept.Keys, func(a, b jose.JSONWebKey) int { return strings.Compare(a.KeyID, b.KeyID) })
	out, err := json.Marshal(kept)
	if err == nil && len(out) > maxKeys {
		err = fmt.Errorf("the keys take more than %d KiB", maxKeys>>10)
	}
	return out, err
}

// ErrUnknownKey is the error of Verify if a token was signed with a key that is not in the set, which may be a new one.
var ErrUnknownKey = errors.New("it was signed with a key that the issuer does not have")

// VerifySignature gives the content of a token that one of the keys has signed.
func (k Keys) VerifySignature(_ context.Context, token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, err
	}
	var set jose.JSONWebKeySet
	if len(k) > 0 {
		if err := json.Unmarshal(k, &set); err != nil {
			return nil, fmt.Errorf("the keys of the issuer cannot be read: %w", err)
		}
	}
	failed := ErrUnknownKey
	for _, key := range set.Keys {
		if id := signed.Signatures[0].Header.KeyID; id != "" && id != key.KeyID {
			continue
		}
		content, err := signed.Verify(key.Key)
		if err == nil {
			return content, nil
		}
		failed = errors.New("its signature is wrong")
	}
	return nil, failed
}

// Verify checks that an issuer has signed a token and that it is valid now, and returns its claims. The caller has to check for whom the token is.
func (k Keys) Verify(ctx context.Context, issuer, token string) (Claims, error) {
	config := &oidc.Config{SkipClientIDCheck: true}
	for _, a := range algorithms {
		config.SupportedSigningAlgs = append(config.SupportedSigningAlgs, string(a))
	}
	checked, err := oidc.NewVerifier(issuer, k, config).Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	switch {
	case errors.As(err, &expired):
		return nil, fmt.Errorf("it has expired, at %s", expired.Expiry.UTC().Format(time.RFC3339))
	case err != nil && strings.Contains(err.Error(), ErrUnknownKey.Error()): // the library does not wrap it
		return nil, ErrUnknownKey
	case err != nil:
		return nil, errors.New(strings.TrimPrefix(err.Error(), "oidc: "))
	}
	claims := Claims{}
	if err := checked.Claims(&claims); err != nil {
		return nil, err
	}
	claims.unproven()
	return claims, nil
}

// unproven removes a mail address that the provider has not verified. Entra ID says so in xms_edov, if it is configured to.
func (c Claims) unproven() {
	for _, claim := range []string{"email_verified", "xms_edov"} {
		switch c[claim] {
		case false, "false", "0", 0.0:
			delete(c, "email")
		}
	}
}

// Add adds the claims of another answer about the same person.
func (c Claims) Add(more Claims) {
	if more["sub"] != c["sub"] {
		return
	}
	more.unproven()
	for name, value := range more {
		if _, known := c[name]; !known {
			c[name] = value
		}
	}
	c.unproven() // one side may have the address, and the other say that it is not verified
}

// Claims are the claims of a token.
type Claims map[string]any

// Texts are the values of a claim: itself, or those of a list. there tells whether the token has the claim. A name that the token does not
// have may be a path: realm_access.roles is the claim roles inside of realm_access.
func (c Claims) Texts(name string) (values []string, there bool) {
	value, there := c[name]
	if outer, inner, nested := strings.Cut(name, "."); !there && nested {
		if within, ok := c[outer].(map[string]any); ok {
			return Claims(within).Texts(inner)
		}
	}
	list, ok := value.([]any)
	if !ok {
		list = []any{value}
	}
	for _, item := range list {
		switch item := item.(type) {
		case string:
			values = append(values, item)
		case bool, float64:
			values = append(values, fmt.Sprint(item))
		}
	}
	return values, there
}

// Text is the only value of a claim, "" for none.
func (c Claims) Text(name string) string {
	if values, _ := c.Texts(name); len(values) == 1 {
		return values[0]
	}
	return ""
}

// Expires is when the token ends.
func (c Claims) Expires() time.Time {
	seconds, _ := c["exp"].(float64)
	return time.Unix(int64(seconds), 0)
}
