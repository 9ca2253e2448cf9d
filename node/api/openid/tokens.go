// Package openid verifies tokens from OpenID providers and logs users in with them.
package openid

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
)

// algorithms lists the accepted signature algorithms, all of which use public keys.
var algorithms = []jose.SignatureAlgorithm{jose.EdDSA, jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}

// maxTokenSize is the maximum size of a token, in bytes.
const maxTokenSize = 16 << 10

// IsJWT reports whether a string looks like a provider's signed token: three parts separated by
// dots.
func IsJWT(token string) bool { return strings.Count(token, ".") == 2 && len(token) <= maxTokenSize }

// UnverifiedIssuer returns the issuer named in a token, or "" if there is none. It does not verify
// the token.
func UnverifiedIssuer(token string) string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return ""
	}
	var claims struct {
		Issuer string `json:"iss"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return ""
	}
	return claims.Issuer
}

// Keys are the public keys of a provider, as JSON (RFC 7517).
type Keys []byte

// maxKeysSize is the maximum size of Keys, in bytes.
const maxKeysSize = 32 << 10

// ParseKeys parses a key set and keeps only what is needed to verify signatures. It skips
// unsupported and malformed keys, as RFC 7517, section 5 recommends.
func ParseKeys(data []byte) (Keys, error) {
	type keySet struct {
		Keys []json.RawMessage `json:"keys"`
	}
	var set keySet
	if err := json.Unmarshal(data, &set); err != nil {
		return nil, fmt.Errorf("this is not a valid JWKS key set: %w", err)
	}
	var signingKeys jose.JSONWebKeySet
	var skipErr error
	for i, raw := range set.Keys {
		var key jose.JSONWebKey
		if err := key.UnmarshalJSON(raw); err != nil {
			skipErr = fmt.Errorf("key %d was skipped: %w", i+1, err)
			continue
		}
		if key = key.Public(); key.Valid() && key.Use != "enc" { // Public returns an empty key for symmetric keys
			signingKeys.Keys = append(signingKeys.Keys, jose.JSONWebKey{Key: key.Key, KeyID: key.KeyID, Algorithm: key.Algorithm, Use: key.Use})
		}
	}
	if len(signingKeys.Keys) == 0 && skipErr != nil {
		return nil, fmt.Errorf("the key set contains no public signing key: %w", skipErr)
	}
	if len(signingKeys.Keys) == 0 {
		return nil, errors.New("the key set contains no public signing key")
	}
	slices.SortStableFunc(signingKeys.Keys, func(a, b jose.JSONWebKey) int { return strings.Compare(a.KeyID, b.KeyID) })
	out, err := json.Marshal(signingKeys)
	if err == nil && len(out) > maxKeysSize {
		err = fmt.Errorf("the keys are larger than %d KiB", maxKeysSize>>10)
	}
	return out, err
}

// ErrUnknownKey is returned by Verify if a token was signed with a key that is not in the set. The
// key may be new.
var ErrUnknownKey = errors.New("it was signed with a key that the issuer does not have")

// VerifySignature returns the payload of a token signed by one of the keys.
func (k Keys) VerifySignature(_ context.Context, token string) ([]byte, error) {
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return nil, err
	}
	var set jose.JSONWebKeySet
	if len(k) > 0 {
		if err := json.Unmarshal(k, &set); err != nil {
			return nil, fmt.Errorf("the issuer's keys cannot be read: %w", err)
		}
	}
	verifyErr := ErrUnknownKey
	for _, key := range set.Keys {
		if id := signed.Signatures[0].Header.KeyID; id != "" && id != key.KeyID {
			continue
		}
		payload, err := signed.Verify(key.Key)
		if err == nil {
			return payload, nil
		}
		verifyErr = errors.New("its signature is invalid")
	}
	return nil, verifyErr
}

// Verify checks that a token was signed by the issuer and is currently valid, and returns its
// claims. The caller must check the audience.
func (k Keys) Verify(ctx context.Context, issuer, token string) (Claims, error) {
	config := &oidc.Config{SkipClientIDCheck: true}
	for _, a := range algorithms {
		config.SupportedSigningAlgs = append(config.SupportedSigningAlgs, string(a))
	}
	idToken, err := oidc.NewVerifier(issuer, k, config).Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	switch {
	case errors.As(err, &expired):
		return nil, fmt.Errorf("it expired at %s", expired.Expiry.UTC().Format(time.RFC3339))
	case err != nil && strings.Contains(err.Error(), ErrUnknownKey.Error()): // the library does not wrap it
		return nil, ErrUnknownKey
	case err != nil:
		return nil, errors.New(strings.TrimPrefix(err.Error(), "oidc: "))
	}
	claims := Claims{}
	if err := idToken.Claims(&claims); err != nil {
		return nil, err
	}
	claims.dropUnverifiedEmail()
	return claims, nil
}

// dropUnverifiedEmail removes an email address that the provider has not verified. Entra ID reports
// verification in the xms_edov claim, if it is configured to.
func (c Claims) dropUnverifiedEmail() {
	for _, claim := range []string{"email_verified", "xms_edov"} {
		switch c[claim] {
		case false, "false", "0", json.Number("0"):
			delete(c, "email")
		}
	}
}

// Add merges the claims of another response about the same user.
func (c Claims) Add(other Claims) {
	if other["sub"] != c["sub"] {
		return
	}
	other.dropUnverifiedEmail()
	if withheld, ok := c["_claim_names"].(map[string]any); ok {
		alsoWithheld, _ := other["_claim_names"].(map[string]any)
		maps.Copy(withheld, alsoWithheld)
	}
	for name, value := range other {
		if _, known := c[name]; !known {
			c[name] = value
		}
	}
	c.dropUnverifiedEmail() // one response may have the address while the other marks it as unverified
}

// Claims are the claims of a token.
type Claims map[string]any

// UnmarshalJSON keeps all digits of numbers: a float64 would make two large IDs equal.
func (c *Claims) UnmarshalJSON(data []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder.Decode((*map[string]any)(c))
}

// formatNumber returns a number in decimal notation, without an exponent or trailing zeros.
func formatNumber(n json.Number) string {
	number, ok := new(big.Rat).SetString(n.String())
	if !ok {
		return n.String()
	}
	decimals, _ := number.FloatPrec() // exact for every decimal number
	return number.FloatString(decimals)
}

// Values returns the values of a claim as strings: the value itself, or the elements of a list.
// found reports whether the token has the claim. If no claim has the exact name, the name is
// treated as a path: realm_access.roles is the claim roles inside realm_access.
func (c Claims) Values(name string) (values []string, found bool) {
	value, found := c[name]
	if outer, inner, nested := strings.Cut(name, "."); !found && nested {
		if nestedClaims, ok := c[outer].(map[string]any); ok {
			return Claims(nestedClaims).Values(inner)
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
		case bool:
			values = append(values, fmt.Sprint(item))
		case json.Number:
			values = append(values, formatNumber(item))
		}
	}
	return values, found
}

// Value returns the single value of a claim, or "" if it does not have exactly one.
func (c Claims) Value(name string) string {
	if values, _ := c.Values(name); len(values) == 1 {
		return values[0]
	}
	return ""
}

// Expires returns the token's expiry time.
func (c Claims) Expires() time.Time {
	seconds, _ := strconv.ParseFloat(c.Value("exp"), 64) // Verify has checked it
	return time.Unix(int64(seconds), 0)
}
