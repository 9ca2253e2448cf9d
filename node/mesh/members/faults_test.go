package members

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/google/go-cmp/cmp"
)

func faultMessages(faults []wire.Fault) (messages []string) {
	for _, f := range faults {
		messages = append(messages, f.Text)
	}
	return messages
}

func TestSkewedClocks(t *testing.T) {
	t.Parallel()
	const advice = ": synchronize that machine with a time server"
	for name, tt := range map[string]struct {
		offsets []time.Duration // of b, c, ...
		want    []string
	}{
		"single node":          {},
		"all in sync":          {offsets: []time.Duration{time.Second, -time.Second}},
		"one peer is ahead":    {offsets: []time.Duration{2 * time.Hour, 0}, want: []string{"the clock of b is 2 hours ahead of most other nodes" + advice}},
		"local node is behind": {offsets: []time.Duration{time.Minute, time.Minute}, want: []string{"the clock of a is 60 seconds behind most other nodes" + advice}},
		"two nodes disagree":   {offsets: []time.Duration{-5 * time.Minute}, want: []string{"the clocks of a and b differ by 5 minutes: synchronize both with a time server"}},
		"over a year ahead":    {offsets: []time.Duration{400 * 24 * time.Hour, 0}, want: []string{"the clock of b is 400 days ahead of most other nodes" + advice}},
	} {
		results := []probeResult{{Member: gossip.Member{ID: "z", Name: "z"}, clockOffset: time.Hour}} // did not respond
		for i, offset := range tt.offsets {
			id := string(rune('b' + i))
			results = append(results, probeResult{Member: gossip.Member{ID: id, Name: id}, responded: true, clockOffset: offset})
		}
		if diff := cmp.Diff(tt.want, faultMessages(skewedClocks("a", "a", results))); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestBlockedPorts(t *testing.T) {
	t.Parallel()
	now := time.Now()
	probeResults := func(state gossip.State, responded bool) []probeResult {
		return []probeResult{{responded: responded, Member: gossip.Member{ID: "b", Name: "b", State: state, Since: now.Add(-faultGracePeriod), PeerAddr: "10.0.0.2:7947", GossipAddr: "10.0.0.2:7946"}}}
	}
	if faults := blockedUDP(probeResults(gossip.Suspect, true), now); len(faults) != 1 || !strings.Contains(faults[0].Text, "allow UDP traffic to 10.0.0.2:7946") {
		t.Errorf("suspected, but responding: %v", faults)
	}
	if faults := append(blockedUDP(probeResults(gossip.Suspect, false), now), blockedUDP(probeResults(gossip.Alive, true), now)...); faults != nil {
		t.Errorf("unresponsive or alive: got %v, want no faults", faults)
	}
	f := &Faults{}
	for i, tt := range []struct {
		after     time.Duration
		responded bool
		want      []string
	}{
		{0, false, nil}, {faultGracePeriod, false, []string{"a gets no response from b at 10.0.0.2:7947: allow TCP traffic to that port"}}, {0, true, nil}, {faultGracePeriod, false, nil},
	} {
		now = now.Add(tt.after)
		if diff := cmp.Diff(tt.want, faultMessages(f.unreachablePeers("a", probeResults(gossip.Alive, tt.responded), now))); diff != "" {
			t.Errorf("check %d: %s", i, diff)
		}
	}
}

func TestDuplicateNames(t *testing.T) {
	t.Parallel()
	var members []gossip.Member
	for i, name := range strings.Fields("db db web gone gone") {
		m := gossip.Member{ID: fmt.Sprint("N", i), Name: name, State: gossip.Alive}
		if i == 3 {
			m.State = gossip.Gone
		}
		members = append(members, m)
	}
	faults := duplicateNames(members)
	if len(faults) != 1 || !strings.Contains(faults[0].Text, "2 nodes are named db (N0, N1), so work that requires node:db can run") {
		t.Errorf("%v", faults)
	}
}

func TestOldTimeZones(t *testing.T) {
	t.Parallel()
	node := func(name, version string) probeResult {
		return probeResult{Member: gossip.Member{ID: name, Name: name}, tzVersion: version}
	}
	if faults := oldTimeZones([]probeResult{node("unknown", ""), node("a", "2026f"), node("b", "2026f")}); len(faults) > 0 {
		t.Error(faults)
	}
	faults := oldTimeZones([]probeResult{node("a", "2026f"), node("b", "2027a"), node("unknown", "")})
	if len(faults) != 1 || faults[0].Node != "a" || !strings.Contains(faults[0].Text, "2026f, but b has 2027a") {
		t.Error(faults)
	}
}
