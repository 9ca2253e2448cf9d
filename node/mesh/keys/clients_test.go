package keys

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
)

func testAuthority(t *testing.T) *trust.Authority {
	t.Helper()
	a, err := transport.NewSecret().Authority()
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func newTestIdentities(a *trust.Authority) *identities {
	return &identities{known: []identity{{a, a.NewCertManager("n1", []string{"127.0.0.1"})}}}
}

// startTLSServer starts a server that responds with the client's apparent address.
func startTLSServer(t *testing.T, certs *clientCertificates, proxies ...string) (addr string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: BehindProxy(proxies, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RemoteAddr) })),
		ErrorLog: hclog.NewNullLogger().StandardLogger(nil)}
	go server.Serve(&tlsListener{Listener: ln, proxies: proxies, config: certs.config()})
	t.Cleanup(func() { server.Close() })
	return ln.Addr().String()
}

func get(t *testing.T, url string, config *tls.Config, header ...string) (string, error) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range header {
		r.Header.Add("X-Forwarded-For", h)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	resp, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

func TestPlainHTTPOnlyFromProxies(t *testing.T) {
	t.Parallel()
	a := testAuthority(t)
	certs := &clientCertificates{mesh: newTestIdentities(a)}
	if got, err := get(t, "http://"+startTLSServer(t, certs, "10.0.0.1"), nil, "1.2.3.4"); err != nil || !strings.Contains(got, "HTTPS server") {
		t.Errorf("plain HTTP was served: %q, %v", got, err)
	}
	if got, err := get(t, "https://"+startTLSServer(t, certs, "10.0.0.1"), trust.Pinned(a.Fingerprint()), "1.2.3.4"); err != nil || !strings.HasPrefix(got, "127.0.0.1:") {
		t.Errorf("a client that is not a proxy: %q, %v", got, err)
	}
	if got, err := get(t, "http://"+startTLSServer(t, certs, "127.0.0.1"), nil, "6.6.6.6, 5.5.5.5", "1.2.3.4"); err != nil || got != "1.2.3.4:0" {
		t.Errorf("a client behind the proxy: %q, %v", got, err)
	}
}

func TestOlderClients(t *testing.T) {
	t.Parallel()
	a := testAuthority(t)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(a.PEM())
	url := "https://" + startTLSServer(t, &clientCertificates{mesh: newTestIdentities(a)})
	for version, served := range map[uint16]bool{tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
		if _, err := get(t, url, &tls.Config{RootCAs: roots, MinVersion: version, MaxVersion: version}); (err == nil) != served {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
	}
}

// TestCustomCertificateReload replaces the certificate files of a running node, first with invalid
// data.
func TestCustomCertificateReload(t *testing.T) {
	t.Parallel()
	dir, mesh := t.TempDir(), testAuthority(t)
	certs := &clientCertificates{mesh: newTestIdentities(mesh), certFile: filepath.Join(dir, "cert"), keyFile: filepath.Join(dir, "key"), log: hclog.NewNullLogger()}
	modTime := time.Now()
	write := func(cert, key []byte) {
		t.Helper()
		modTime = modTime.Add(time.Second) // some file systems store whole seconds
		for file, data := range map[string][]byte{certs.certFile: cert, certs.keyFile: key} {
			if err := os.WriteFile(file, data, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(file, modTime, modTime); err != nil {
				t.Fatal(err)
			}
		}
	}
	var roots []*tls.Config
	var pairs [][2][]byte
	for range 2 {
		a := testAuthority(t)
		cert, err := a.Issue("operator", []string{"127.0.0.1"}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(a.PEM())
		roots = append(roots, &tls.Config{RootCAs: pool})
		pairs = append(pairs, [2][]byte{pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})})
	}
	if err := certs.reload(); err == nil {
		t.Error("missing files were accepted")
	}
	write(pairs[0][0], pairs[0][1])
	url := "https://" + startTLSServer(t, certs)
	for _, step := range []struct {
		name      string
		cert, key []byte
		served    int
	}{{"first certificate", pairs[0][0], pairs[0][1], 0}, {"half written", pairs[1][0], pairs[0][1], 0}, {"second certificate", pairs[1][0], pairs[1][1], 1}} {
		write(step.cert, step.key)
		for i, trusted := range roots {
			if _, err := get(t, url, trusted.Clone()); (err == nil) != (i == step.served) {
				t.Errorf("%s: a client that trusts issuer %d: %v", step.name, i, err)
			}
		}
		if _, err := get(t, url, trust.Pinned(mesh.Fingerprint())); err != nil {
			t.Errorf("%s: a client that pins the mesh: %v", step.name, err)
		}
	}
}
