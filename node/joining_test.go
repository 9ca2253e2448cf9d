package node

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/testkit"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// joinToken creates a join token through n.
func joinToken(t *testing.T, n *Node, uses int) string {
	t.Helper()
	token := trust.NewToken(trust.JoinPrefix, n.keys.Fingerprint())
	request := &auth.CreateJoinToken{Hash: token.Hash(), Uses: uses, For: 600_000}
	if reply, err := decideWithRetry(t.Context(), n, request); err != nil || reply.Err != nil {
		t.Fatal(err, reply.Err)
	}
	return token.Text()
}

// TestJoinByToken joins machines that have a token but not the secret.
func TestJoinByToken(t *testing.T) {
	t.Parallel()
	secret := transport.NewSecret()
	secrets := transport.SingleSecret(secret)
	for range 100 { // two years of weekly secret rotation
		secrets.Previous = append(secrets.Previous, transport.NewSecret())
	}
	first := startNode(t, "first", func(c *config.Config) { c.Secret = secrets.Text() })
	joinMachine := func(token string, edit func(*config.Config)) (config.Config, error) {
		c := config.Default()
		c.DataDir, c.Join, c.JoinToken = filepath.Join(t.TempDir(), "data"), []string{first.GossipAddress()}, token
		if edit != nil {
			edit(&c)
		}
		return c, config.Join(t.Context(), c, hclog.NewNullLogger())
	}
	token := joinToken(t, first, 1)
	joined, err := joinMachine(token, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := joined.MeshSecrets(); err != nil || got.Primary != secret {
		t.Fatalf("the secret is %v, %v", got, err)
	}
	if err := config.Join(t.Context(), joined, hclog.NewNullLogger()); err != nil {
		t.Errorf("restarting a joined node with the same token: %v", err)
	}
	second := startNode(t, "second", func(c *config.Config) {
		c.DataDir = joined.DataDir
		c.Join = joined.Join
	})
	testkit.Eventually(t, 30*time.Second, "the second node has the state", func() bool { return second.host.HasState() && second.store.View().Index() > 0 })

	other, err := transport.NewSecret().Authority()
	if err != nil {
		t.Fatal(err)
	}
	foreign := trust.NewToken(trust.JoinPrefix, other.Fingerprint()).Text()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(joinToken(t, first, 1)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, token string
		edit        func(*config.Config)
		want        string
	}{
		{"used up", token, nil, "has already been used by its maximum number of machines"},
		{"unknown", trust.NewToken(trust.JoinPrefix, first.keys.Fingerprint()).Text(), nil, "is unknown or has expired; create a new token with 'coflux join-token'"},
		{"token from another mesh", foreign, nil, "belongs to a different mesh than the join token"},
		{"data directory from another mesh", foreign, func(c *config.Config) { c.DataDir = joined.DataDir }, "is for a different mesh than the one that data directory"},
		{"not a join token", "cflx_abc", nil, "COFLUX_JOIN_TOKEN does not contain a join token: it is a token for a user or program"},
		{"without --join", token, func(c *config.Config) { c.Join = nil }, "requires --join"},
		{"from a file", "", func(c *config.Config) { c.JoinTokenFile = file }, ""},
		{"from a missing file", "", func(c *config.Config) { c.JoinTokenFile = file + "x" }, "no such file"},
	} {
		c, err := joinMachine(tt.token, tt.edit)
		if tt.want == "" {
			if got, secretsErr := (keys.Settings{DataDir: c.DataDir}).Secrets(); err != nil || secretsErr != nil || got.Primary != secret {
				t.Errorf("%s: %v, %v", tt.name, err, secretsErr)
			}
		} else if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %s", tt.name, err, tt.want)
		}
	}
}

// TestPortsRefuseUnauthenticatedClients connects to each port with foreign certificates, with an
// older TLS version and without TLS. HTTP and joining require a token instead of a certificate, so
// an unauthenticated client can connect to those ports but gets no access.
func TestPortsRefuseUnauthenticatedClients(t *testing.T) {
	t.Parallel()
	n := startNode(t, "first", func(c *config.Config) {
		c.Secret = transport.NewSecret().Text()
		c.BehindProxy = []string{"10.9.9.9"}
	})
	other, err := transport.NewSecret().Authority()
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := other.Issue("x", nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own, err := n.keys.Current().Authority()
	if err != nil {
		t.Fatal(err)
	}
	expired, err := own.Issue("x", nil, time.Now().Add(-trust.CertLifetime-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	request := "GET /api/nodes HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
	for port, addr := range map[string]string{"HTTP": n.HTTPAddress(), "peer": n.peerLn.Addr().String(), "gossip": n.GossipAddress()} {
		for clientName, config := range map[string]*tls.Config{
			"no certificate": {}, "another mesh": {Certificates: []tls.Certificate{*foreign}}, "expired": {Certificates: []tls.Certificate{*expired}},
			"TLS 1.2": {MaxVersion: tls.VersionTLS12}, "plain text": nil,
		} {
			conn, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
			if config != nil {
				config.InsecureSkipVerify = true
				secure := tls.Client(conn, config)
				if err := secure.Handshake(); err == nil && clientName == "TLS 1.2" && port != "HTTP" { // clients may be older
					t.Errorf("%s, %s: handshake succeeded, want an error", port, clientName)
				}
				conn = secure
			}
			_, _ = io.WriteString(conn, request)
			response, _ := io.ReadAll(conn)
			if strings.Contains(string(response), "200 OK") || strings.Contains(string(response), n.dir.Identity().NodeID) {
				t.Errorf("%s, %s: %s", port, clientName, response)
			}
			conn.Close()
		}
	}
}

// The first machine loses its disk, including the secret, and restarts with its old command line.
func TestReplacedDiskCreatesNoMesh(t *testing.T) {
	t.Parallel()
	lost := startNode(t, "first", func(c *config.Config) { c.Secret = transport.NewSecret().Text() })
	_, port, err := net.SplitHostPort(lost.GossipAddress())
	if err != nil {
		t.Fatal(err)
	}
	startNode(t, "second", func(c *config.Config) {
		c.Secret = lost.keys.Current().Text()
		c.Join = []string{lost.GossipAddress()}
	})
	testkit.Eventually(t, 30*time.Second, "both nodes see each other", func() bool { return len(lost.gossip.Alive()) == 2 })
	lost.shutdown(context.Background())
	restarted := startNode(t, "first", func(c *config.Config) {
		c.Secret, c.NewMesh, c.Join = transport.NewSecret().Text(), true, []string{"127.0.0.1:1"}
		c.GossipPort, _ = net.LookupPort("tcp", port)
	})
	if err := restarted.Wait(); err == nil || !strings.Contains(err.Error(), "nodes of a mesh with a different secret are contacting this machine's") {
		t.Errorf("the node stopped with %v", err)
	}
}
