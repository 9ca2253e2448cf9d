package gossip

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestRealSockets covers start, reload and death on loopback, and a port that is in use.
func TestRealSockets(t *testing.T) {
	t.Parallel()
	nodes := map[string]*Gossip{}
	fetch := func(_ context.Context, from Member, hash string) ([]byte, error) {
		content, ok := nodes[from.ID].Manifest(hash)
		if !ok {
			return nil, errUnreachable
		}
		return content, nil
	}
	var list []*Gossip
	for i := range 3 {
		g, err := New(Config{NodeID: fmt.Sprint("n", i), Label: "sockets", BindAddr: "127.0.0.1", Logger: testLogger(t), Fetch: fetch})
		if err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			g.cfg.Join = []string{fmt.Sprint("localhost:", list[0].BoundPort())}
		} else if err := g.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		nodes[g.cfg.NodeID], list = g, append(list, g)
		defer g.Stop()
	}
	for _, g := range list[1:] {
		if err := g.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	waitForAll(t, "start", list, func(g *Gossip) bool { return len(g.Alive()) == 3 })
	if err := list[1].SetManifest([]byte("code")); err != nil {
		t.Fatal(err)
	}
	waitForAll(t, "reload", list, hasManifest("n1", "code"))

	conflicting, err := New(Config{NodeID: "late", BindAddr: "127.0.0.1", BindPort: list[0].BoundPort(), Logger: testLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer conflicting.Stop()
	if err := conflicting.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "--gossip-port") {
		t.Errorf("start on a port that is in use: %v", err)
	}

	list[2].Stop()
	list[2].Stop() // a second Stop is harmless
	waitForAll(t, "death", list[:2], memberInState("n2", Gone))
}

// waitForAll polls with a deadline that leaves room for a busy machine.
func waitForAll(t *testing.T, description string, nodes []*Gossip, ok func(*Gossip) bool) {
	t.Helper()
	start := time.Now()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for range tick.C {
		all := true
		for _, g := range nodes {
			all = all && ok(g)
		}
		if all {
			t.Logf("%s seen by all nodes after %s", description, time.Since(start).Round(time.Millisecond))
			return
		}
		if time.Since(start) > 8*time.Second {
			t.Fatalf("%s: not seen by all nodes within 8 s", description)
		}
	}
}
