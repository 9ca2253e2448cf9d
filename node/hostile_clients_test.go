package node

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/config"
)

// TestIdleConnectionsAreClosed opens many connections to each port that send nothing or never
// finish their first message. The node serves clients in the meantime, and closes the idle
// connections.
func TestIdleConnectionsAreClosed(t *testing.T) {
	t.Parallel()
	n := startNode(t, "n", func(c *config.Config) {
		c.Secret = transport.NewSecret().Text()
		c.BehindProxy = []string{"10.9.9.9"}
	})
	ports := map[string]string{"HTTP": n.HTTPAddress(), "peer": n.peerLn.Addr().String(), "gossip": n.GossipAddress()}
	hello := []byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3} // the start of a 512-byte TLS handshake
	var open sync.WaitGroup
	start := time.Now()
	for port, addr := range ports {
		for i := range 200 {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			if i%2 == 1 {
				_, _ = conn.Write(hello)
			}
			open.Go(func() {
				defer conn.Close()
				_ = conn.SetReadDeadline(start.Add(2 * time.Minute))
				if _, err := io.Copy(io.Discard, conn); err != nil && strings.Contains(err.Error(), "timeout") {
					t.Errorf("%s port: an idle connection is still open after %s", port, time.Since(start))
				}
			})
		}
	}
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: trust.Pinned(n.keys.Fingerprint())}}
	for range 5 {
		resp, err := client.Get("https://" + n.HTTPAddress() + "/healthz")
		if err != nil {
			t.Fatalf("a client request failed: %v", err)
		}
		resp.Body.Close()
	}
	open.Wait()
}

// TestForgedWebSocket sends a frame whose declared length exceeds any available memory. Such a
// frame once crashed another project's server.
func TestForgedWebSocket(t *testing.T) {
	t.Parallel()
	n := startNode(t, "n", func(*config.Config) {})
	var closed sync.WaitGroup // the node takes seconds to close each connection
	for _, length := range [][]byte{bytes.Repeat([]byte{0xff}, 8), {0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, {0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0xff}} {
		conn, err := net.Dial("tcp", n.HTTPAddress())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
		fmt.Fprintf(conn, "GET /api/worker HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")
		reader := bufio.NewReader(conn)
		if status, err := reader.ReadString('\n'); err != nil || !strings.Contains(status, "101") {
			t.Fatalf("WebSocket upgrade failed: %q, %v", status, err)
		}
		_, _ = conn.Write(append(append([]byte{0x82, 0xff}, length...), "maskand some bytes"...))
		closed.Go(func() {
			if _, err := io.Copy(io.Discard, reader); err != nil && strings.Contains(err.Error(), "timeout") {
				t.Errorf("%x: the connection is still open", length)
			}
		})
	}
	closed.Wait()
	if resp, err := http.Get("http://" + n.HTTPAddress() + "/healthz"); err != nil {
		t.Error(err)
	} else {
		resp.Body.Close()
	}
}
