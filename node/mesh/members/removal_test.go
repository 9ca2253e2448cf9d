package members

import (
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

// The scan for values that only a dead node has does not run on every iteration. Its result
// survives a leader change.
func TestLostValueScanSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	removal := &Removal{}
	removal.removals.scans = map[string]lostScan{"N": {"a value is missing", time.Now()}}
	removal.removals.waitReasons = map[string]string{} // this node briefly lost leadership
	if reason := removal.checkLostValues(t.Context(), "N"); reason != "a value is missing" {
		t.Errorf("the node may be removed: %q", reason)
	}
}

// The member table determines which nodes hold data. Blobs that a node's logs may refer to are kept
// until the node returns, is removed, or has been down for a day.
func TestAwaitedMembers(t *testing.T) {
	t.Parallel()
	store := state.New()
	now, since := time.UnixMilli(1_800_000_000_000), map[string]time.Time{}
	update := func(alive ...string) []string {
		t.Helper()
		var members []gossip.Member
		for _, id := range alive {
			members = append(members, gossip.Member{ID: id, Name: "name of " + id})
		}
		testkit.Decide(t, store, now, append(memberUpdates(store.View(), members), offlineUpdates(store.View(), alive, since, now)...)...)
		return awaitedMembers(store.View(), alive, now.UnixMilli())
	}
	check := func(step string, got []string, ids ...string) {
		t.Helper()
		if !slices.Equal(got, ids) {
			t.Errorf("%s: waiting for %v, want %v", step, got, ids)
		}
	}
	check("all are up", update("a", "b", "c"))
	check("one node has just gone down", update("a", "b"), "c")
	now = now.Add(unreachableAfter)
	check("the absence is recorded", update("a", "b"), "c")
	if unreachableSince := store.View().Member("c").UnreachableSince; unreachableSince != now.UnixMilli() {
		t.Errorf("unexpected UnreachableSince %d", unreachableSince)
	}
	now = now.Add(offlineRetention - time.Second)
	clear(since) // a new leader
	check("down for less than a day", update("a", "b"), "c")
	now = now.Add(time.Second)
	check("down for a day", update("a", "b"))
	check("the node reconnects", update("a", "b", "c"))
	check("the node has gone down again", update("a", "b"), "c")
	now = now.Add(unreachableAfter)
	update("a", "b")
	testkit.Decide(t, store, now, &membership.RemoveMember{ID: "c"})
	check("node was removed", update("a", "b"))
}
