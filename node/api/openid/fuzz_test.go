package openid

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

// Whatever the input, only signed tokens are accepted.
func FuzzTokens(f *testing.F) {
	private := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: private.Public(), KeyID: "a"}}})
	if err != nil {
		f.Fatal(err)
	}
	keys, err := ParseKeys(set)
	if err != nil {
		f.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: "a"}}, nil)
	if err != nil {
		f.Fatal(err)
	}
	signed, err := signer.Sign([]byte(`{"iss":"https://login.example.com","sub":"ann","exp":9999999999,"aud":["mesh"]}`))
	if err != nil {
		f.Fatal(err)
	}
	valid, err := signed.CompactSerialize()
	if err != nil {
		f.Fatal(err)
	}
	if claims, err := keys.Verify(f.Context(), "https://login.example.com", valid); err != nil || claims.Value("sub") != "ann" {
		f.Fatal(claims, err)
	}
	parts := strings.Split(valid, ".")
	f.Add(valid)
	f.Add("eyJhbGciOiJub25lIn0." + parts[1] + ".")
	f.Add(parts[0] + ".e30." + parts[2])
	f.Fuzz(func(t *testing.T, token string) {
		issuer := UnverifiedIssuer(token)
		if claims, err := keys.Verify(t.Context(), issuer, token); IsJWT(token) && err == nil && (claims.Value("sub") != "ann" || issuer != "https://login.example.com") {
			t.Errorf("%q was accepted: %v", token, claims)
		}
	})
}

// An accepted key set round-trips and contains no secrets.
func FuzzKeys(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik","d":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}]}`))
	f.Add([]byte(`{"keys":[{"kty":"oct","k":"c2VjcmV0"},{"kty":"RSA","n":"AQAB","e":"AQAB"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := ParseKeys(data)
		if err != nil {
			return
		}
		if reparsed, err := ParseKeys(keys); err != nil || !bytes.Equal(keys, reparsed) || bytes.Contains(keys, []byte(`"d":`)) {
			t.Errorf("%s is parsed as %s and then %s, %v", data, keys, reparsed, err)
		}
	})
}
