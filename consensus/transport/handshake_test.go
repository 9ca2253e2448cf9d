package transport

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/memnet"
	"github.com/coflux-mesh/coflux/consensus/trust"
)

func TestSecretTextRoundTrip(t *testing.T) {
	t.Parallel()
	s := NewSecret()
	if got, err := ParseSecret(s.Text() + "\n"); err != nil || got != s {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"", "password", s.Text()[2:], s.Text() + "00", strings.Repeat("zz", 32)} {
		if _, err := ParseSecret(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

// Only nodes of this mesh are admitted, whatever certificate a client presents. Other clients
// receive no information that would let them connect later.
func TestUnauthenticatedClientsAreRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		m.SetRemovedFunc(func(node string) bool { return node == "removed" })
		ownMesh := credentials(t, "b")
		otherMesh, err := SingleSecret(NewSecret()).Credentials("b")
		if err != nil {
			t.Fatal(err)
		}
		issue := func(issuer *Credentials, at time.Time) *tls.Certificate {
			cert, err := issuer.acceptedSecrets()[0].authority.Issue("b", nil, at)
			if err != nil {
				t.Fatal(err)
			}
			return cert
		}
		good := issue(ownMesh, time.Now())
		for _, c := range []struct {
			name     string
			cert     *tls.Certificate
			change   func(*tls.Config)
			admitted bool
		}{
			{"a node", good, nil, true},
			{"no certificate", nil, nil, false},
			{"self-signed", selfSigned(t), nil, false},
			{"another mesh", issue(otherMesh, time.Now()), nil, false},
			{"expired", issue(ownMesh, time.Now().Add(-trust.CertLifetime-time.Hour)), nil, false},
			{"not yet valid", issue(ownMesh, time.Now().Add(trust.CertLifetime)), nil, false},
			{"a removed node", certificate(t, credentials(t, "removed")), nil, false},
			{"TLS 1.2", good, func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS12 }, false},
			{"no protocol", good, func(c *tls.Config) { c.NextProtos = nil }, false},
			{"another protocol", good, func(c *tls.Config) { c.NextProtos = []string{"h2"} }, false},
		} {
			for _, proto := range []string{protoRaft, protoRPC, protoHTTP} {
				if c.name == "a removed node" && proto == protoRPC {
					continue // a removed node may still query whether it was removed
				}
				config := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, NextProtos: []string{proto}}
				if c.cert != nil {
					config.Certificates = []tls.Certificate{*c.cert}
				}
				if c.change != nil {
					c.change(config)
				}
				if admitted := isAdmitted(t, n, m, proto, config); admitted != c.admitted {
					t.Errorf("%s, %s: admitted: %t", c.name, proto, admitted)
				}
			}
		}
	})
}

// isAdmitted reports whether a connection gets through the mux.
func isAdmitted(t *testing.T, n *memnet.Net, m *Mux, proto string, config *tls.Config) bool {
	t.Helper()
	raw, err := n.Host("b").Dial(t.Context(), m.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	conn := tls.Client(raw, config)
	if conn.Handshake() == nil {
		conn.Write([]byte("let me in"))
	}
	synctest.Wait()
	select {
	case c := <-m.subs[proto].conns:
		c.Close()
		return true
	default:
		return false
	}
}

func certificate(t *testing.T, c *Credentials) *tls.Certificate {
	t.Helper()
	cert, err := c.certificate()
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// selfSigned returns a self-signed certificate that names a node, as the mesh's certificates do.
func selfSigned(t *testing.T) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), URIs: []*url.URL{{Scheme: "coflux", Host: "node", Path: "/b"}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// A caller talks only to the intended node and mesh. A connection that does not use TLS is closed
// without a response.
func TestDialerVerifiesNodeAndMesh(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		addr := m.Addr().String()
		if c, err := (Dialer{n.Host("b"), credentials(t, "b")}).DialHTTP(t.Context(), "a", addr); err != nil {
			t.Fatal(err)
		} else {
			c.Close()
		}
		if _, err := (Dialer{n.Host("b"), credentials(t, "b")}).DialHTTP(t.Context(), "another", addr); err == nil || !strings.Contains(err.Error(), "node a responded instead") {
			t.Errorf("dial with the wrong node ID: %v", err)
		}
		other, err := SingleSecret(NewSecret()).Dialer(n.Host("b"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := other.DialHTTP(t.Context(), "a", addr); err == nil || !strings.Contains(err.Error(), "not issued by this mesh") {
			t.Errorf("another secret: %v", err)
		}
		proof := strings.Repeat("p", 32)
		for _, sent := range []string{
			"HEAD //v1/load HTTP/1.1\r\nHost: a\r\n\r\n", "H", "R", "Q", string([]byte{presignedMagic, 0, 2}) + proof + "hi", string([]byte{presignedMagic, 0xff, 0xff}) + proof,
		} {
			c, err := n.Host("b").Dial(t.Context(), addr)
			if err != nil {
				t.Fatal(err)
			}
			io.WriteString(c, sent)
			if response, err := io.ReadAll(c); err != nil || len(response) != 0 {
				t.Errorf("%q: %q, %v", sent, response, err)
			}
			c.Close()
		}
	})
}

// Idle connections with no handshake are evicted to make room for new ones.
func TestPendingHandshakesAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		var idle []net.Conn
		for range maxHandshakes + 10 {
			c, err := n.Host("x").Dial(t.Context(), m.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			idle = append(idle, c)
		}
		synctest.Wait()
		begin := time.Now()
		if _, err := idle[9].Read(make([]byte, 1)); err != io.EOF || time.Since(begin) > 0 {
			t.Errorf("the oldest connection is still open: %v", err)
		}
		c, err := Dialer{n.Host("b"), credentials(t, "b")}.DialHTTP(t.Context(), "a", m.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	})
}

// A presigned request delivers exactly one request to the server, and none of the data that follows
// it.
func TestPresignedRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		c, err := n.Host("b").Dial(t.Context(), m.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write(append(testSecret.Presign("a", []byte("signed")), "forged"...))
		server, err := m.HTTP().Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		if got, err := io.ReadAll(server); string(got) != "signed" || err == nil {
			t.Errorf("%q, %v", got, err)
		}
	})
}
