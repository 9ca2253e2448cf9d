package cli_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

func TestBaseURL(t *testing.T) {
	t.Parallel()
	yes, no := true, false
	for _, tt := range []struct {
		host   string
		secure *bool
		want   string // "" = refused
	}{
		{"localhost:7777", nil, "http://localhost:7777"},
		{"localhost", nil, "http://localhost:7777"},
		{"acme.localhost:80", nil, "http://acme.localhost:80"},
		{"[::1]:7777", nil, "http://[::1]:7777"},
		{"::1", nil, "http://[::1]:7777"},
		{"127.0.0.1", &yes, "https://127.0.0.1:443"},
		{"mesh.example.com", nil, "http://mesh.example.com:7777"}, {"mesh.example.com", &yes, "https://mesh.example.com:443"},
		{"mesh.example.com:7777", &no, "http://mesh.example.com:7777"},
		{"http://10.0.0.5", nil, "http://10.0.0.5:7777"},
		{"https://x:8443/", nil, "https://x:8443"},
		{"https://intranet/flows/", nil, "https://intranet:443/flows"}, {"http://intranet/a/b", nil, "http://intranet:80/a/b"},
		{"ftp://x", nil, ""}, {"", nil, ""}, {"a b", nil, ""}, {"x:0", nil, ""}, {"x:y", nil, ""}, {"x/y", nil, ""}, {":7777", nil, ""},
	} {
		got, err := cli.BaseURL(tt.host, tt.secure)
		if got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("baseURL(%q) = %q, %v; want %q", tt.host, got, err, tt.want)
		}
	}
}
