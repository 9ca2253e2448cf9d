package node

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/oklog/ulid/v2"
)

// mustDecide sends a request to the leader and fails the test if it is refused.
func mustDecide(t *testing.T, n *Node, r core.Request) {
	t.Helper()
	if reply, err := decideWithRetry(t.Context(), n, r); err != nil || reply.Err != nil {
		t.Fatal(scheduler.Name(r), err, reply.Err)
	}
}

// awaitRemoved waits until observer's state shows that node id has been removed from the mesh.
func awaitRemoved(t *testing.T, observer *Node, id string) {
	t.Helper()
	testkit.Eventually(t, 2*time.Minute, "the node has left", func() bool {
		m := observer.store.View().Member(id)
		for _, s := range observer.host.Servers() {
			if s.ID == id {
				return false
			}
		}
		return m != nil && m.Removed
	})
}

// When the first machine of a two-node mesh is removed, the other has all its data and becomes the
// only voter.
func TestRemoveTheOnlyVoter(t *testing.T) {
	t.Parallel()
	fastPromotion := func(c *config.Config) { c.StableFor = time.Second }
	first := startNode(t, "a", fastPromotion)
	var keys []string
	for i := range 20 {
		key, _, err := first.blobs.Put(t.Context(), bytes.NewReader([]byte{byte(i)}))
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	text := "logged before the second node joined"
	if err := first.logs.Append("", []journal.Entry{{RunID: "R1", ExecutionID: "R1:1:1", WorkspaceID: "W", Template: &text}}); err != nil {
		t.Fatal(err)
	}
	second := startNode(t, "b", func(c *config.Config) { fastPromotion(c); c.Join = []string{first.GossipAddress()} })
	id := first.dir.Identity().NodeID
	testkit.Eventually(t, time.Minute, "both are members", func() bool {
		return second.store.View().Member(id) != nil && second.store.View().Member(second.dir.Identity().NodeID) != nil
	})
	mustDecide(t, second, &membership.RetireMember{ID: id})
	awaitRemoved(t, second, id)
	var removed *consensus.RemovedError
	if err := first.Wait(); !errors.As(err, &removed) {
		t.Errorf("the removed node stopped with %v", err)
	}
	for _, key := range keys {
		if has, err := second.local.Has(t.Context(), key); err != nil || !has {
			t.Errorf("%s: %v %v", key, has, err)
		}
	}
	page, err := second.logs.QueryLocal(t.Context(), journal.Query{RunID: "R1"})
	if err != nil || len(page.Entries) != 1 || *page.Entries[0].Template != text {
		t.Errorf("log lines of the removed node: %+v %v", page.Entries, err)
	}
	testkit.Eventually(t, time.Minute, "the remaining node serves linearizable reads", func() bool {
		_, err := second.router.LinearizableView(t.Context())
		return err == nil
	})
}

// A dead node that had the only copy of a value stays a member until an operator declares its disk
// lost.
func TestRemoveADeadNodeWithTheOnlyCopy(t *testing.T) {
	t.Parallel()
	fastPromotion := func(c *config.Config) { c.StableFor = time.Second }
	first := startNode(t, "a", fastPromotion)
	joinFirst := func(c *config.Config) { fastPromotion(c); c.Join = []string{first.GossipAddress()} }
	second := startNode(t, "b", joinFirst)
	last := startNode(t, "c", joinFirst)
	id := last.dir.Identity().NodeID
	testkit.Eventually(t, time.Minute, "the mesh has three voters", func() bool { return first.health.Current(t.Context()).Survives == 1 })
	key, size, err := last.local.Put(t.Context(), strings.NewReader("the only copy"))
	if err != nil {
		t.Fatal(err)
	}
	ws := first.store.View().WorkspaceByName("default", "default").ID
	mustDecide(t, first, &core.SubmitRun{RequestID: ulid.Make().String(), Workspace: ws, Module: "m", Target: "t",
		Arguments: []state.Value{{BlobKey: key, Size: size}}})
	last.shutdown(context.Background())
	testkit.Eventually(t, time.Minute, "the node is gone", func() bool { return len(first.members.LivePeers()) == 1 })
	mustDecide(t, first, &membership.RetireMember{ID: id, Off: true})
	blockers := func() string { return first.removal.Waiting()[id] + second.removal.Waiting()[id] } // either node may be the leader
	testkit.Eventually(t, 3*time.Minute, "the removal waits for the only copy", func() bool {
		return strings.Contains(blockers(), "no live node has a copy of 1 value") && strings.Contains(blockers(), "--destroyed")
	})
	if first.store.View().Member(id).Removed {
		t.Fatal("the node was removed although it has the only copy")
	}
	mustDecide(t, first, &membership.RetireMember{ID: id, Destroyed: true})
	awaitRemoved(t, first, id)
}

// A pending removal can be cancelled. The node continues as before, and the next removal starts
// from the beginning.
func TestRemovalIsCancelled(t *testing.T) {
	t.Parallel()
	n := startNode(t, "a", func(*config.Config) {})
	id := n.dir.Identity().NodeID
	testkit.Eventually(t, time.Minute, "the node is a member", func() bool { return n.store.View().Member(id) != nil })
	for range 2 {
		mustDecide(t, n, &membership.RetireMember{ID: id}) // the only voter can never be removed
		testkit.Eventually(t, time.Minute, "the node is ready to leave", func() bool {
			return n.removal.Ready() && n.removal.Waiting()[id] != ""
		})
		mustDecide(t, n, &membership.KeepMember{ID: id})
		testkit.Eventually(t, time.Minute, "the removal is cancelled", func() bool { return !n.removal.Ready() && n.removal.Waiting()[id] == "" })
	}
}
