//go:build e2e

package servers

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// nginxConfig takes the port and the location block.
const nginxConfig = `daemon off;
pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    server {
        listen 127.0.0.1:%d ssl;
        ssl_certificate cert.pem;
        ssl_certificate_key key.pem;
        %s
    }
}
`

// TestRealNginx runs the nginx example in security.md on a port other than 443.
func TestRealNginx(t *testing.T) {
	nginx := realProgram(t, "nginx")
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--behind-proxy", "127.0.0.1", "--new-mesh")
	m.UseHTTPS(n.AwaitLog(`admin token: +(\S+)`))
	n.Client.Base = "http://" + n.Host()
	m.Ready()

	s := newRealServer(t)
	page, err := os.ReadFile(e2e.Source("node/docs/security.md"))
	s.must(err)
	example := regexp.MustCompile("(?s)```nginx\n(.*?)```").FindStringSubmatch(string(page))
	const upstream = "10.0.0.1:7777"
	if example == nil || !strings.Contains(example[1], upstream) {
		t.Fatalf("security.md has no nginx example that forwards to %s", upstream)
	}
	config := s.write("nginx.conf", fmt.Sprintf(nginxConfig, s.port, strings.ReplaceAll(example[1], upstream, n.Host())))
	s.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "key.pem", "-out", "cert.pem",
		"-subj", "/CN=proxy", "-addext", "subjectAltName=DNS:localhost")
	s.start(syscall.SIGTERM, nginx, "-p", s.dir, "-e", "stderr", "-c", config)
	base, certFile := fmt.Sprintf("https://localhost:%d/flows/", s.port), filepath.Join(s.dir, "cert.pem")

	// A worker connects over WebSocket, and runs what the CLI submits.
	env := []string{"COFLUX_HOST=" + base, "COFLUX_TOKEN=" + m.Token, "SSL_CERT_FILE=" + certFile, "TMPDIR=" + t.TempDir()}
	log := filepath.Join(m.Dir, "worker.log")
	worker := e2e.Launch(t, log, m.Dir, []string{filepath.Join(e2e.Bin, "coflux"), "worker", "--path", m.Code, "flows"}, env...)
	t.Cleanup(func() { worker.Kill(t) })
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if logged, _ := os.ReadFile(log); !worker.Running() {
			t.Fatalf("the worker has exited:\n%s", logged)
		}
		if o := e2e.RunBinary(t, m.Dir, env, e2e.WaitTimeout, "coflux", "submit", "flows/hello", `"Joe"`, "--result"); !strings.Contains(o.Stdout, "Hello, Joe!") {
			return o.String()
		}
		return ""
	})

	// This client connects from a different address than the proxy, and claims a third address in
	// X-Forwarded-For.
	cert, err := os.ReadFile(certFile)
	s.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	transport := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	get := func(path string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+path, nil)
		s.must(err)
		r.Header.Set("X-Forwarded-For", "127.0.0.3")
		res, err := transport.RoundTrip(r)
		s.must(err)
		t.Cleanup(func() { res.Body.Close() })
		return res
	}
	if res := get("api/backup"); res.StatusCode != http.StatusUnauthorized {
		t.Errorf("a request without a token returned %s", res.Status)
	}
	audit, err := n.Client.Audit(t.Context(), client.AuditQuery{Limit: 100})
	s.must(err)
	if !slices.ContainsFunc(audit.Value.Entries, func(e client.AuditEntry) bool { return e.Outcome == "unauthorized" && e.From == "127.0.0.2" }) {
		t.Errorf("the audit log has no refusal for 127.0.0.2: %+v", audit.Value.Entries)
	}

	// The redirect URL of a login keeps the port and the path prefix.
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json") // both the discovery document and the key set
		fmt.Fprintf(w, `{"issuer":"http://%[1]s","jwks_uri":"http://%[1]s/keys","authorization_endpoint":"http://%[1]s/login",
			"keys":[{"kty":"OKP","crv":"Ed25519","x":"O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik"}]}`, r.Host)
	}))
	t.Cleanup(issuer.Close)
	if o := e2e.RunBinary(t, m.Dir, env, e2e.WaitTimeout, "coflux", "issuers", "add", issuer.URL, "--client-id", "web", "--grant", "submit if sub=ann"); o.Status != 0 {
		t.Fatal(o)
	}
	var logins []struct{ ID string }
	s.must(json.NewDecoder(get("api/logins").Body).Decode(&logins))
	if len(logins) != 1 {
		t.Fatalf("login providers: %v", logins)
	}
	location, err := get("login/start?at=/flows/&issuer=" + url.QueryEscape(logins[0].ID)).Location()
	s.must(err)
	if got := location.Query().Get("redirect_uri"); got != base+"login/done" {
		t.Errorf("the redirect URL is %s, want %slogin/done", got, base)
	}
}
