package trust

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

var secret = bytes.Repeat([]byte{7}, 32)

func mustAuthority(t *testing.T, secret []byte) *Authority {
	t.Helper()
	a, err := NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestSameSecretSameAuthority(t *testing.T) {
	t.Parallel()
	a, b := mustAuthority(t, secret), mustAuthority(t, secret)
	if !bytes.Equal(a.PEM(), b.PEM()) {
		t.Error("two nodes derived different certificates from one secret")
	}
	if other := mustAuthority(t, bytes.Repeat([]byte{8}, 32)); other.Fingerprint() == a.Fingerprint() {
		t.Error("two secrets produced the same authority")
	}
}

// handshake connects a client and a server in memory and returns their errors.
func handshake(client, server *tls.Config) (clientErr, serverErr error) {
	a, b := net.Pipe()
	defer a.Close()
	s := tls.Server(b, server)
	done := make(chan error, 1)
	go func() {
		defer b.Close()
		done <- s.Handshake()
	}()
	c := tls.Client(a, client)
	clientErr = c.Handshake()
	a.Close()
	return clientErr, <-done
}

func TestPinned(t *testing.T) {
	t.Parallel()
	a := mustAuthority(t, secret)
	for name, tt := range map[string]struct {
		server *Authority
		at     time.Time
		ok     bool
	}{
		"the mesh":        {a, time.Now(), true},
		"another mesh":    {mustAuthority(t, bytes.Repeat([]byte{8}, 32)), time.Now(), false},
		"expired":         {a, time.Now().Add(-CertLifetime - time.Hour), false},
		"not yet valid":   {a, time.Now().Add(maxClockSkew + time.Hour), false},
		"clock is behind": {a, time.Now().Add(-maxClockSkew + time.Hour), true},
	} {
		cert, err := tt.server.Issue("n1", []string{"127.0.0.1", "host1"}, tt.at)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := handshake(Pinned(a.Fingerprint()), &tls.Config{Certificates: []tls.Certificate{*cert}})
		if strict, _ := handshake(PinnedNode(a.Fingerprint()), &tls.Config{Certificates: []tls.Certificate{*cert}}); (got == nil) != tt.ok || (strict == nil) != tt.ok {
			t.Errorf("%s: the client got %v, and the joining node got %v", name, got, strict)
		}
		if tt.server != a && !errors.Is(got, ErrOtherMesh) {
			t.Errorf("%s: the client got %v, want ErrOtherMesh", name, got)
		}
		if tt.server == a && !tt.ok && !errors.Is(got, ErrClock) {
			t.Errorf("%s: the client got %v, want ErrClock", name, got)
		}
	}
}

func TestCertManagerRenewsCertificate(t *testing.T) {
	t.Parallel()
	h := mustAuthority(t, secret).NewCertManager("n1", nil)
	now, renewed := time.Now(), 0
	var last *tls.Certificate
	for day := range 60 {
		at := now.Add(time.Duration(day) * 24 * time.Hour)
		cert, err := h.Certificate(at)
		if err != nil {
			t.Fatal(err)
		}
		if cert.Leaf.NotAfter.Sub(at) < CertLifetime/3 {
			t.Errorf("day %d: the certificate expires at %v", day, cert.Leaf.NotAfter)
		}
		if cert != last {
			renewed++
		}
		last = cert
	}
	if renewed != 3 {
		t.Errorf("%d certificates in 60 days", renewed)
	}
	if cert, err := h.Certificate(now.Add(-10 * 24 * time.Hour)); err != nil || cert == last {
		t.Errorf("the certificate was not reissued after the clock was set back: %v", err)
	}
}

func TestVerifyNode(t *testing.T) {
	t.Parallel()
	a := mustAuthority(t, secret)
	state := func(issuer *Authority, at time.Time) tls.ConnectionState {
		cert, err := issuer.Issue("n1", nil, at)
		if err != nil {
			t.Fatal(err)
		}
		return tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert.Leaf, issuer.cert}}
	}
	if id, err := a.VerifyNode(state(a, time.Now()), time.Now()); err != nil || id != "n1" {
		t.Errorf("VerifyNode() = %q, %v", id, err)
	}
	for name, s := range map[string]tls.ConnectionState{
		"no certificate":              {},
		"another mesh":                state(mustAuthority(t, bytes.Repeat([]byte{8}, 32)), time.Now()),
		"expired":                     state(a, time.Now().Add(-CertLifetime-time.Hour)),
		"the authority's certificate": {PeerCertificates: state(a, time.Now()).PeerCertificates[1:]},
	} {
		if id, err := a.VerifyNode(s, time.Now()); err == nil {
			t.Errorf("%s was accepted as %q", name, id)
		}
	}
}

func TestSignedTokens(t *testing.T) {
	t.Parallel()
	now := time.Unix(2_000_000_000, 0)
	token := NewSignedToken(secret, Fingerprint{7}, now.Add(time.Hour))
	parsed, err := ParseToken(APIPrefix, token.Text())
	if err != nil || !parsed.SignedBy(secret, now) {
		t.Errorf("the signed token is not recognized: %v", err)
	}
	extended := token
	extended.Secret[7]++
	other := token
	other.Mesh[0]++
	for name, accepted := range map[string]bool{
		"with another key": token.SignedBy([]byte("x"), now), "when it has expired": token.SignedBy(secret, now.Add(time.Hour)), "with a later expiry": extended.SignedBy(secret, now),
		"for another mesh": other.SignedBy(secret, now), "when it is not signed": NewToken(APIPrefix, Fingerprint{7}).SignedBy(secret, now),
	} {
		if accepted {
			t.Errorf("the token was accepted %s", name)
		}
	}
}

func TestTokens(t *testing.T) {
	t.Parallel()
	token := NewToken(APIPrefix, mustAuthority(t, secret).Fingerprint())
	got, err := ParseToken(APIPrefix, " "+token.Text()+"\n")
	if err != nil || got != token || got.Hash() != token.Hash() {
		t.Errorf("ParseToken() = %+v, %v", got, err)
	}
	if len(token.Text()) != len(APIPrefix)+64 {
		t.Errorf("the token has %d characters", len(token.Text()))
	}
	for name, text := range map[string]string{
		"wrong prefix": JoinPrefix + token.Text()[5:], "too short": token.Text()[:40], "too long": token.Text() + "AAAA", "empty": "", "inner newline": token.Text()[:20] + "\n" + token.Text()[20:],
	} {
		if _, err := ParseToken(APIPrefix, text); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
}

// Tokens are untrusted input. A token that parses must round-trip.
func FuzzParseToken(f *testing.F) {
	f.Add(NewToken(APIPrefix, Fingerprint{7}).Text())
	f.Add(NewToken(JoinPrefix, Fingerprint{}).Text())
	f.Add("cflx_" + "\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, prefix := range []string{APIPrefix, JoinPrefix} {
			token, err := ParseToken(prefix, text)
			if err == nil && token.Text() != strings.TrimSpace(text) {
				t.Errorf("%q became %q", text, token.Text())
			}
			if err != nil && len(text) > 20 && strings.Contains(err.Error(), text) {
				t.Errorf("the error contains the input: %v", err)
			}
		}
	})
}
