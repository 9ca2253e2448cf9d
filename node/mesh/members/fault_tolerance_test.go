package members

import (
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
)

func TestFaultToleranceSummary(t *testing.T) {
	t.Parallel()
	// Capitals are voters; ! is unhealthy, # has a full disk, - is being removed, ~ is being
	// stopped. A number is the seconds until a replica may vote or a voter may be replaced.
	for _, c := range []struct {
		servers  string
		copying  bool
		survives int
		want     string
	}{
		{"", false, 0, "has not started: this node is still looking for the other nodes"},
		{"A", false, 0, "does not survive the loss of its only node; start two more with --join"},
		{"A b", false, 0, "does not survive the loss of a, the only voter; with a third node it survives the loss of any one node"},
		{"A b1 c2", false, 0, "does not survive the loss of a, the only voter; wait until two more nodes become voters (about 2 s)"},
		{"A B C", false, 1, "survives the loss of any one node"},
		{"A B C d", true, 1, "survives the loss of any one node; values are still being replicated, so wait before removing a node"},
		{"A B C D", false, 1, "survives the loss of any one node"},
		{"A B C D E", false, 2, "survives the loss of any two nodes"},
		{"A B C~", false, 0, "does not survive the loss of a voter: c is being stopped; start another node with --join"},
		{"A B C D E~", false, 1, "survives the loss of any one node"},
		{"A~ B~ C~", false, 0, "does not survive the loss of a voter: a and b and c are being stopped; start another node with --join"},
		{"A B C D E!", false, 1, "survives the loss of any one node: 4 of 5 voters are online"},
		{"A B", false, 0, "does not survive the loss of a voter: all 2 voters are needed; start another node with --join"},
		{"A B C!", false, 0, "does not survive the loss of a voter: 2 of 3 voters are online; restart c or check the network, or start another node with --join"},
		{"A B C!38 d", false, 0, "does not survive the loss of a voter: 2 of 3 voters are online; wait until a replacement becomes a voter (about 40 s)"},
		{"A B C!- d7", false, 0, "does not survive the loss of a voter: 2 of 3 voters are online; wait until a replacement becomes a voter (about 7 s)"},
		{"A B C!38 d!", false, 0, "does not survive the loss of a voter: 2 of 3 voters are online; restart c or check the network, or start another node with --join"},
		{"A B C!38 d-", false, 0, "does not survive the loss of a voter: 2 of 3 voters are online; restart c or check the network, or start another node with --join"},
		{"A B C!-", false, 0, "does not survive the loss of a voter: 2 of 3 voters are online; start another node with --join"},
		{"A B C!#", false, 0, "does not survive the loss of a voter: 3 of 3 voters are online, 1 with a full disk; free up disk space on c, or start another node with --join"},
		{"A B!# C!", false, 0, "cannot start runs: 2 of 3 voters are online, 1 with a full disk; restart c or check the network and free up disk space on b"},
		{"A B C#", false, 1, "survives the loss of any one node"},
		{"A B# C#", false, 0, "cannot start runs: 3 of 3 voters are online, 2 with a full disk; free up disk space on b and c"},
		{"A!# B!# C!#", false, 0, "cannot start runs: 3 of 3 voters are online, 3 with a full disk; free up disk space on a and b and c"},
		{"A B! C! d", true, 0, "has no majority: 1 of 3 voters is online; restart b or c or check the network, or if they are permanently lost, see 'coflux-node recover --help'"},
	} {
		health, reports := consensus.Health{Target: 5}, NodeReports{Copying: c.copying, Full: map[string]bool{}, Stopping: map[string]bool{}}
		for _, word := range strings.Fields(c.servers) {
			remaining, _ := time.ParseDuration("0" + strings.Trim(word[1:], "!#-~") + "s")
			health.Servers = append(health.Servers, consensus.ServerHealth{ID: strings.ToLower(word[:1]), Voter: word[0] < 'a', Duration: time.Minute,
				Leaving: strings.Contains(word, "-"), Alive: true, Healthy: !strings.Contains(word, "!"), Remaining: remaining})
			reports.Stopping[strings.ToLower(word[:1])] = strings.Contains(word, "~")
			reports.Full[strings.ToLower(word[:1])] = strings.Contains(word, "#")
		}
		got := Describe(health, func(id string) string { return id }, reports)
		if got.Text != c.want || got.Survives != c.survives {
			t.Errorf("%s: survives %d, want %d\n got %s\nwant %s", c.servers, got.Survives, c.survives, got.Text, c.want)
		}
	}
}

// Just after the leader has died, the new leader has received no response from it. The old leader
// is counted as missing immediately, although it has been unresponsive only briefly.
func TestFaultToleranceJustAfterLeaderDeath(t *testing.T) {
	t.Parallel()
	voter := func(id string, healthy, responded bool) consensus.ServerHealth {
		return consensus.ServerHealth{ID: id, Voter: true, Alive: true, Healthy: healthy, Responded: responded}
	}
	name := func(id string) string { return id }
	for _, c := range []struct {
		responded bool
		survives  int
	}{{false, 0}, {true, 1}} {
		health := consensus.Health{Target: 5, Servers: []consensus.ServerHealth{voter("a", true, true), voter("b", true, true), voter("c", false, c.responded)}}
		if got := Describe(health, name, NodeReports{}); got.Survives != c.survives {
			t.Errorf("responded %v: %+v", c.responded, got)
		}
	}
	stopped := voter("c", true, true)
	stopped.Alive = false
	if got := Describe(consensus.Health{Servers: []consensus.ServerHealth{voter("a", true, true), voter("b", true, true), stopped}}, name, NodeReports{}); got.Survives != 0 {
		t.Errorf("after a graceful leave: %+v", got)
	}
	localHealth := consensus.Health{Servers: []consensus.ServerHealth{voter("a", true, false), voter("b", true, false), voter("c", true, false)}}
	if got := withoutLeader(Describe(localHealth, name, NodeReports{})); got.Survives != 0 || strings.Contains(got.Text, "survives the loss") {
		t.Errorf("without a leader: %+v", got)
	}
}
