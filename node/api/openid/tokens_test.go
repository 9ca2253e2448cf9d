package openid

import (
	"encoding/json"
	"strings"
	"testing"
)

// An unsupported or malformed key does not affect the other keys of its set.
func TestParseKeysSkipsUnusableKeys(t *testing.T) {
	t.Parallel()
	const x = `"O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik"`
	want, err := ParseKeys([]byte(publishedKeys))
	if err != nil {
		t.Fatal(err)
	}
	for name, key := range map[string]string{
		"X25519":        `{"kty":"OKP","crv":"X25519","x":` + x + `}`,
		"secp256k1":     `{"kty":"EC","crv":"secp256k1","x":` + x + `,"y":` + x + `}`,
		"unknown type":  `{"kty":"AKP","alg":"ML-DSA-44","pub":` + x + `}`,
		"missing field": `{"kty":"RSA","e":"AQAB"}`,
		"not an object": `7`,
		"null":          `null`,
	} {
		got, err := ParseKeys([]byte(strings.Replace(publishedKeys, "[", "["+key+",", 1)))
		if err != nil || string(got) != string(want) {
			t.Errorf("%s next to a valid key: %s, %v; want %s", name, got, err, want)
		}
		if _, err := ParseKeys([]byte(`{"keys":[` + key + `]}`)); err == nil || !strings.Contains(err.Error(), "no public signing key: key 1 was skipped: ") {
			t.Errorf("%s as the only key: %v", name, err)
		}
	}
}

// An email address is accepted only if neither the token nor the provider's additional claims mark
// it as unverified.
func TestUnverifiedEmail(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		token, extra Claims
		want         string
	}{
		"verified":                        {Claims{}, Claims{"email": "a@b.c", "email_verified": true}, "a@b.c"},
		"no verification claim":           {Claims{"email": "a@b.c"}, Claims{}, "a@b.c"},
		"unverified by Entra ID":          {Claims{"email": "a@b.c", "xms_edov": json.Number("0")}, Claims{}, ""},
		"verified by Entra ID":            {Claims{"email": "a@b.c", "xms_edov": true}, Claims{}, "a@b.c"},
		"unverified, all in extra claims": {Claims{}, Claims{"email": "a@b.c", "email_verified": false}, ""},
		"unverified by the token":         {Claims{"email_verified": false}, Claims{"email": "a@b.c"}, ""},
		"unverified by extra claims only": {Claims{"email": "a@b.c"}, Claims{"email_verified": "false"}, ""},
	} {
		tt.token["sub"], tt.extra["sub"] = "u", "u"
		if tt.token.Add(tt.extra); tt.token.Value("email") != tt.want {
			t.Errorf("%s: %q, want %q", name, tt.token.Value("email"), tt.want)
		}
	}
}
