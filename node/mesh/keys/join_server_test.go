package keys

import (
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/hashicorp/go-hclog"
)

// startJoinServer starts a mesh's join server on a loopback port, and returns it with a single-use
// join token.
func startJoinServer(t *testing.T, secret transport.Secret) (server *JoinServer, addr string, token trust.Token) {
	t.Helper()
	ring, err := Open(t.TempDir(), "n1", []string{"127.0.0.1"}, transport.SingleSecret(secret))
	if err != nil {
		t.Fatal(err)
	}
	store, _ := testkit.Store(t)
	token = trust.NewToken(trust.JoinPrefix, ring.Fingerprint())
	testkit.Decide(t, store, time.Now(), &auth.CreateJoinToken{Hash: token.Hash(), Uses: 1, For: 60_000})
	server = NewJoinServer(ring, testkit.Decider(store), hclog.NewNullLogger())
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go server.ServeConn(t.Context(), conn)
		}
	}()
	return server, ln.Addr().String(), token
}

// TestLostJoinResponse drops the connection before the response arrives. The machine retries, and
// is counted once.
func TestLostJoinResponse(t *testing.T) {
	t.Parallel()
	secret := transport.NewSecret()
	_, addr, token := startJoinServer(t, secret)
	dir := t.TempDir()
	for range 2 {
		machine, err := machineSecret(dir)
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := sendJoinRequest(t.Context(), addr, token, machine); err != nil || resp.Secret != transport.SingleSecret(secret).Text() {
			t.Fatalf("%+v, %v", resp, err)
		}
	}
	if resp, err := sendJoinRequest(t.Context(), addr, token, transport.NewSecret()); err != nil || resp.Refused == "" {
		t.Errorf("another machine: %+v, %v", resp, err)
	}
}

// TestMalformedJoinRequests sends malformed requests to the join port.
func TestMalformedJoinRequests(t *testing.T) {
	t.Parallel()
	_, addr, token := startJoinServer(t, transport.NewSecret())
	for _, request := range []string{"{", "[]", `{"token":"cflj_"}`, `{"token":5}`, strings.Repeat("x", 1<<16)} {
		conn, err := tls.Dial("tcp", addr, trust.PinnedNode(token.Mesh))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, request)
		_ = conn.CloseWrite()
		var resp joinResponse
		if err := json.NewDecoder(conn).Decode(&resp); err == nil && (resp.Secret != "" || resp.Refused == "") {
			t.Errorf("%.20q: %+v", request, resp)
		}
		conn.Close()
	}
}

// Connections that start TLS and then send nothing do not keep a machine from joining.
func TestJoinDespiteIdleConnections(t *testing.T) {
	t.Parallel()
	server, addr, token := startJoinServer(t, transport.NewSecret())
	pending := func() int {
		server.mu.Lock()
		defer server.mu.Unlock()
		return len(server.waiting)
	}
	for range maxPendingJoinConns + 1 {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = conn.Write([]byte{0x16})
	}
	testkit.Eventually(t, joinReadTimeout, "pending connections outnumber the slots", func() bool { return pending() > maxConcurrentJoins })
	if resp, err := sendJoinRequest(t.Context(), addr, token, transport.NewSecret()); err != nil || resp.Secret == "" {
		t.Errorf("%+v, %v", resp, err)
	}
}
