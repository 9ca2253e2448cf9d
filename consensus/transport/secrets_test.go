package transport

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/consensus/memnet"
)

func TestSecretsTextRoundTrip(t *testing.T) {
	t.Parallel()
	a, b := NewSecret(), NewSecret()
	for _, s := range []Secrets{SingleSecret(a), SingleSecret(a).BeginRotation(b), SingleSecret(a).BeginRotation(b).Promote(), SingleSecret(a).BeginRotation(b).Promote().FinishRotation()} {
		if got, err := ParseSecrets(s.Text()); err != nil || !cmp.Equal(got, s) {
			t.Errorf("%v, %v", got, err)
		}
	}
	for _, text := range []string{"", "x", a.Text() + "\n" + b.Text(), a.Text() + "\nalso " + b.Text() + "\nalso " + b.Text(), a.Text() + "\npast x"} {
		if _, err := ParseSecrets(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

// TestSecretRotation takes two nodes through the steps of a secret rotation, one after the other.
// They can communicate throughout, and afterwards the old secret neither opens a connection nor
// keeps one open.
func TestSecretRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, old := memnet.New(), SingleSecret(testSecret)
		m := newTestMux(t, network.Host("a"))
		defer m.Stop()
		other := credentials(t, "b")
		dialAs := func(c *Credentials) (*peerConn, error) {
			conn, err := Dialer{network.Host(c.node), c}.dial(t.Context(), "a", m.Addr().String(), protoHTTP)
			if err != nil {
				return nil, err
			}
			return conn.(*peerConn), nil
		}
		oldConn, err := dialAs(credentials(t, "thief"))
		if err != nil {
			t.Fatal(err)
		}
		rotating := old.BeginRotation(NewSecret())
		for _, step := range []Secrets{rotating, rotating.Promote(), rotating.Promote().FinishRotation()} {
			for _, c := range []*Credentials{m.creds, other} {
				if err := c.SetSecrets(step); err != nil {
					t.Fatal(err)
				}
				if conn, err := dialAs(other); err != nil {
					t.Errorf("the nodes cannot communicate: %v", err)
				} else {
					conn.Close()
				}
			}
		}
		_ = oldConn.SetReadDeadline(time.Now().Add(closeGrace + time.Second))
		if _, err := oldConn.Read(make([]byte, 1)); err == nil || isTimeout(err) {
			t.Errorf("a connection that was authenticated with the old secret is still open: %v", err)
		}
		if conn, err := dialAs(credentials(t, "thief")); err == nil {
			_ = conn.SetReadDeadline(time.Now().Add(time.Second)) // in TLS 1.3 the client sees the refusal after its handshake
			if _, err := conn.Read(make([]byte, 1)); err == nil || isTimeout(err) {
				t.Errorf("the old secret is still accepted: %v", err)
			}
		}
	})
}

func isTimeout(err error) bool {
	timeout, ok := err.(interface{ Timeout() bool })
	return ok && timeout.Timeout()
}

// Anything that can reach the peer port can send a presigned request. Only requests signed by a
// node of the mesh are accepted.
func FuzzReadPresigned(f *testing.F) {
	self := credentials(f, "a")
	good := testSecret.Presign("a", []byte("POST /v1/gone"))
	f.Add(good[1:])
	f.Add(testSecret.Presign("b", []byte("POST /v1/gone"))[1:])
	f.Add([]byte{0xff, 0xff})
	f.Fuzz(func(t *testing.T, sent []byte) {
		caller, conn := net.Pipe()
		go func() {
			_, _ = caller.Write(sent)
			caller.Close()
		}()
		defer conn.Close()
		if request, err := self.readPresigned(conn); err == nil && !bytes.HasPrefix(sent, good[1:]) {
			t.Errorf("%q was accepted, with request %q", sent, request)
		}
	})
}
