package node

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// TestRotateSecret rotates the secret of three nodes while a client with an older token keeps
// sending requests. Afterwards the old secret and everything derived from it are invalid, even on a
// node that was stopped in the meantime.
func TestRotateSecret(t *testing.T) {
	t.Parallel()
	old := transport.NewSecret()
	withOldSecret := func(c *config.Config) {
		c.Secret = old.Text()
		c.BehindProxy = []string{"10.9.9.9"}
	}
	nodes := []*Node{startNode(t, "a", withOldSecret)}
	for _, name := range []string{"b", "c"} {
		nodes = append(
			nodes,
			startNode(
				t,
				name,
				func(c *config.Config) { withOldSecret(c); c.Join = []string{nodes[0].GossipAddress()} },
			),
		)
	}
	testkit.Eventually(t, 60*time.Second, "all nodes are members", func() bool {
		n := 0
		for range nodes[0].store.View().Members() {
			n++
		}
		return n == 3 && nodes[2].store.View().Index() > 0
	})
	first, err := keys.FirstToken(old)
	if err != nil {
		t.Fatal(err)
	}
	durableToken := trust.NewToken(trust.APIPrefix, first.Mesh)
	if reply, err := decideWithRetry(t.Context(), nodes[0], &auth.CreateToken{Name: "load", Hash: durableToken.Hash(), Role: core.RoleAdmin, Workspaces: []string{"*"}}); err != nil || reply.Err != nil {
		t.Fatal(err, reply.Err)
	}
	clientFor := func(n *Node, token string) *client.Client {
		transport := client.TransportFor(token)
		transport.DisableKeepAlives = true
		return &client.Client{Base: "https://" + n.HTTPAddress(), Token: token, HTTPClient: &http.Client{Transport: transport}}
	}
	join := joinToken(t, nodes[0], 5)

	loadCtx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	requests := make([]int, len(nodes))
	for i, n := range nodes {
		load.Go(func() {
			for loadCtx.Err() == nil || requests[i] < 10 { // a busy machine makes few
				if _, _, err := clientFor(n, durableToken.Text()).CreateToken(t.Context(), client.NewToken{Name: "x"}); err != nil {
					t.Errorf("a request failed during the secret rotation: %v", err)
					return
				}
				requests[i]++
				time.Sleep(20 * time.Millisecond) // each request has its own TLS handshake
			}
		})
	}
	admin, err := clientFor(nodes[1], durableToken.Text()).RotateSecret(t.Context())
	time.Sleep(4 * time.Second) // connections that use the old secret are closed
	stop()
	load.Wait()
	if err != nil || requests[0] < 10 || requests[1] < 10 || requests[2] < 10 {
		t.Fatalf("%v; %v requests were made during the rotation", err, requests)
	}
	current := nodes[0].keys.Current()
	for _, n := range nodes {
		if s := n.keys.Secrets(); s.Primary != current || s.Primary == old || len(s.Accepted()) != 1 {
			t.Errorf("%s has a different secret, or still accepts the old one", n.cfg.Name)
		}
		if _, err := clientFor(n, first.Text()).Discover(t.Context()); !client.IsCode(err, client.CodeUnauthorized) {
			t.Errorf("the first token is still accepted by %s: %v", n.cfg.Name, err)
		}
		if _, err := clientFor(n, admin).Discover(t.Context()); err != nil {
			t.Errorf("the new first token is not accepted by %s: %v", n.cfg.Name, err)
		}
	}
	staleDialer, err := transport.SingleSecret(old).Dialer(transport.TCP())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := staleDialer.DialHTTP(t.Context(), nodes[0].dir.Identity().NodeID, nodes[0].peerLn.Addr().String()); err == nil {
		t.Error("a dialer with the old secret accepts a node")
	}
	staleTokenConfig := config.Config{DataDir: t.TempDir(), Join: []string{nodes[0].GossipAddress()}, JoinToken: join}
	if err := config.Join(
		t.Context(),
		staleTokenConfig,
		hclog.NewNullLogger(),
	); err == nil ||
		!strings.Contains(err.Error(), "has since been rotated") {
		t.Errorf("joining with a token from before the rotation: %v", err)
	}

	nodes[2].shutdown(context.Background())
	restarted := startNode(t, "c", func(c *config.Config) { // its settings still have the old secret
		withOldSecret(c)
		c.DataDir, c.Join = nodes[2].dir.Path(), []string{nodes[0].GossipAddress()}
	})
	if restarted.keys.Current() != current {
		t.Error("a restarted node uses the secret from its settings instead of the current one")
	}
	restarted.shutdown(context.Background())
	testkit.Eventually(t, 30*time.Second, "the other nodes see that the node is down", func() bool { return len(nodes[0].members.LivePeers()) == 1 })
	if _, err := nodes[0].rotator.Rotate(t.Context()); err == nil || !strings.Contains(err.Error(), "these nodes are offline: c") {
		t.Errorf("a node that is down would be locked out: %v", err)
	}
}

// TestInterruptedRotation retries a secret rotation, on the same node and on another, after the
// rotating node has died between two steps.
func TestInterruptedRotation(t *testing.T) {
	t.Parallel()
	secret := transport.NewSecret()
	a := startNode(t, "a", func(c *config.Config) { c.Secret = secret.Text() })
	b := startNode(t, "b", func(c *config.Config) {
		c.Secret = secret.Text()
		c.Join = []string{a.GossipAddress()}
	})
	testkit.Eventually(t, 60*time.Second, "both nodes are members", func() bool {
		return b.store.View().Index() > 0 && len(a.members.LivePeers()) == 1 && len(b.members.LivePeers()) == 1
	})
	for i, rotator := range []*Node{a, b, b, a} {
		initial := a.keys.Secrets()
		next := initial.BeginRotation(transport.NewSecret())
		steps := []transport.Secrets{next, next.Promote(), next.Promote().FinishRotation()}
		if err := errors.Join(a.keys.ApplyStep(steps[0]), b.keys.ApplyStep(steps[0])); err != nil {
			t.Fatal(err)
		}
		if err := a.keys.ApplyStep(steps[1]); err != nil {
			t.Fatal(err)
		}
		if i > 1 {
			if err := errors.Join(b.keys.ApplyStep(steps[1]), a.keys.ApplyStep(steps[2])); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := rotator.rotator.Rotate(t.Context()); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
		if x, y := a.keys.Secrets(), b.keys.Secrets(); x.Text() != y.Text() || len(x.Accepted()) != 1 || x.Primary == initial.Primary {
			t.Errorf("round %d: the nodes have different secrets, or did not finish", i)
		}
	}
}
