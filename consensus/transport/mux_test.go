package transport

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/memnet"
)

var testSecret = NewSecret()

func credentials(t testing.TB, node string) *Credentials {
	t.Helper()
	c, err := SingleSecret(testSecret).Credentials(node)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newTestMux(t *testing.T, n Network) *Mux {
	t.Helper()
	ln, err := n.Listen("")
	if err != nil {
		t.Fatal(err)
	}
	m := NewMux(ln, credentials(t, "a"), hclog.NewNullLogger())
	m.Start()
	return m
}

func TestHTTPThroughTheMux(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "here") })}
		done := make(chan struct{})
		go func() { defer close(done); srv.Serve(m.HTTP()) }()
		client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return Dialer{n.Host("b"), credentials(t, "b")}.DialHTTP(ctx, "a", m.Addr().String())
		}}}
		for range 2 {
			resp, err := client.Get("http://a/")
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || string(body) != "here" {
				t.Fatalf("%q, %v", body, err)
			}
		}
		client.CloseIdleConnections()
		srv.Close()
		m.Stop()
		m.Stop()
		<-done
	})
}

func TestMuxClosesUnrecognizedConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		for name, greeting := range map[string]string{"unrecognized byte": "G", "no data": ""} {
			c, err := n.Host("b").Dial(t.Context(), m.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(c, greeting); err != nil {
				t.Fatal(err)
			}
			begin := time.Now()
			if _, err := c.Read(make([]byte, 1)); err != io.EOF {
				t.Fatalf("%s: %v, want EOF", name, err)
			}
			if waited := time.Since(begin); waited > handshakeTimeout || (greeting == "" && waited < handshakeTimeout) {
				t.Fatalf("%s: closed after %v", name, waited)
			}
			c.Close()
		}
	})
}

// Connections that are never accepted, such as Raft's connections to a passive voter, do not leak.
func TestUnacceptedConnectionsDoNotLeak(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		m := newTestMux(t, n.Host("a"))
		defer m.Stop()
		conn, err := Dialer{n.Host("b"), credentials(t, "b")}.dial(t.Context(), "a", m.Addr().String(), protoRaft)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		time.Sleep(acceptTimeout + time.Second)
		m.creds.mu.Lock()
		defer m.creds.mu.Unlock()
		if n := len(m.creds.connected); n > 0 {
			t.Errorf("%d closed connections are still tracked", n)
		}
	})
}
