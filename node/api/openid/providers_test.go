package openid

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const published = `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik"}]}`

// TestDiscovery: an issuer that publishes nothing but its keys is one, but not an address under
// which no token is made, nor a provider that is out of order.
func TestDiscovery(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		status int
		text   string // %[1]s is the address that was given
		want   string // in the error, "" for none
	}{
		"a provider":      {200, `{"issuer":"%[1]s","jwks_uri":"%[1]s/.well-known/jwks.json"}`, ""},
		"only keys":       {404, "not found", ""},
		"keys and a page": {200, "<html>", ""},
		"keys and JSON":   {200, `{"error":"no such page"}`, ""},
		// The issuers of Auth0 end with a slash.
		"a missing slash": {200, `{"issuer":"%[1]s/","jwks_uri":"%[1]s/.well-known/jwks.json"}`, "calls itself %[1]s/: use exactly that address"},
		"another name":    {200, `{"issuer":"https://login.example.com","jwks_uri":"%[1]s/.well-known/jwks.json"}`, "calls itself https://login.example.com: use"},
		"out of order":    {503, "come back later", "/.well-known/openid-configuration answers 503 Service Unavailable"},
		"too busy":        {429, "come back later", "429 Too Many Requests"},
	} {
		var at string
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/jwks.json") {
				fmt.Fprint(w, published)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(tt.status)
			fmt.Fprint(w, strings.ReplaceAll(tt.text, "%[1]s", at))
		}))
		defer srv.Close()
		at = srv.URL
		keys, err := New(t.Context()).Keys(t.Context(), at)
		switch want := strings.ReplaceAll(tt.want, "%[1]s", at); {
		case want == "" && (err != nil || !json.Valid(keys)):
			t.Errorf("%s: %s, %v", name, keys, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: the error is %v, want %q", name, err, want)
		}
	}
}
