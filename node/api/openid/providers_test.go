package openid

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const publishedKeys = `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"a","x":"O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik"}]}`

// Discovery accepts an issuer that publishes only its keys. It refuses a URL that does not match
// the provider's issuer URL, and a provider that is unavailable.
func TestDiscovery(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		status int
		body   string // %[1]s is the configured URL
		want   string // a substring of the error; "" for no error
	}{
		"full provider":         {200, `{"issuer":"%[1]s","jwks_uri":"%[1]s/.well-known/jwks.json"}`, ""},
		"only keys":             {404, "not found", ""},
		"keys and an HTML page": {200, "<html>", ""},
		"keys and JSON":         {200, `{"error":"no such page"}`, ""},
		// Auth0's issuer URLs end with a slash.
		"missing trailing slash": {200, `{"issuer":"%[1]s/","jwks_uri":"%[1]s/.well-known/jwks.json"}`, "identifies itself as %[1]s/: use exactly that URL"},
		"issuer mismatch":        {200, `{"issuer":"https://login.example.com","jwks_uri":"%[1]s/.well-known/jwks.json"}`, "identifies itself as https://login.example.com: use"},
		"unavailable":            {503, "come back later", "/.well-known/openid-configuration returned 503 Service Unavailable"},
		"rate limited":           {429, "unavailable", "429 Too Many Requests"},
	} {
		var issuerURL string
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/jwks.json") {
				fmt.Fprint(w, publishedKeys)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(tt.status)
			fmt.Fprint(w, strings.ReplaceAll(tt.body, "%[1]s", issuerURL))
		}))
		defer srv.Close()
		issuerURL = srv.URL
		keys, err := New(t.Context()).Keys(t.Context(), issuerURL)
		switch want := strings.ReplaceAll(tt.want, "%[1]s", issuerURL); {
		case want == "" && (err != nil || !json.Valid(keys)):
			t.Errorf("%s: %s, %v", name, keys, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: got error %v, want %q", name, err, want)
		}
	}
}
