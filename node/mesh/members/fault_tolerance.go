package members

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/wire"
)

const (
	// toleranceTTL is how long the last result is cached.
	toleranceTTL = time.Second
	// LeaderTimeout is how long the leader may take to respond. After that, a node reports its
	// local view.
	LeaderTimeout = time.Second
	// voterGracePeriod is how long a voter that has responded to the leader may be unresponsive and
	// still count as online, so that a busy machine does not count as lost.
	voterGracePeriod = 2 * time.Second
)

// FaultTolerance reports how many more nodes the mesh can lose.
type FaultTolerance struct {
	*Table
	Peers   *peers.Client
	Load    func() wire.Load         // this node's load
	Waiting func() map[string]string // what the removal of each leaving node is waiting for, by node ID

	mu         sync.Mutex // guards the fields below; held while querying the leader, so that callers share the result
	last       apitype.Standing
	computedAt time.Time
	config     []consensus.Server // the Raft configuration for which last was computed
}

const pathFaultTolerance = "/v1/standing" // GET the mesh's fault tolerance from the leader

// Routes returns the routes that the leader serves to other nodes.
func (ft *FaultTolerance) Routes() peers.Routes {
	return peers.Routes{"GET " + pathFaultTolerance: peers.GetJSONHandler(func(r *http.Request) (any, error) { return ft.computeAsLeader(r.Context()) })}
}

// Current returns how many more nodes the mesh can lose. The leader computes the result, because
// only the leader tracks the health of the voters. Without a leader, the node reports its local
// view.
func (ft *FaultTolerance) Current(ctx context.Context) apitype.Standing {
	ft.mu.Lock()
	defer ft.mu.Unlock()
	servers := ft.Host.Servers()
	if !ft.computedAt.IsZero() && time.Since(ft.computedAt) < toleranceTTL && slices.Equal(servers, ft.config) {
		return ft.last
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), LeaderTimeout) // other callers share this result
	defer cancel()
	leader, _, isLeader := ft.Host.Leader()
	var tolerance apitype.Standing
	var err error
	if isLeader {
		tolerance, err = ft.computeAsLeader(ctx)
	} else {
		tolerance, err = ft.fetchFromLeader(ctx, leader)
	}
	if err != nil {
		reports := ft.collectReports(context.WithoutCancel(ctx))
		tolerance = withoutLeader(Describe(ft.localHealth(reports.Full), ft.Name, NodeReports{Full: reports.Full, Answering: reports.Answering}))
	}
	ft.last, ft.computedAt, ft.config = tolerance, time.Now(), servers
	return tolerance
}

// withoutLeader removes from s any claim that the mesh can tolerate a node failure: gossip detects
// a failure only after a delay, and the dead node may be the leader.
func withoutLeader(s apitype.Standing) apitype.Standing {
	if s.Survives > 0 {
		return apitype.Standing{Text: "may not survive a loss right now: no leader has received a response from all voters yet; try again in a few seconds"}
	}
	return s
}

// computeAsLeader computes the fault tolerance. It returns an error if this node is not the leader.
func (ft *FaultTolerance) computeAsLeader(ctx context.Context) (apitype.Standing, error) {
	servers, ok := ft.Host.Health()
	if !ok {
		return apitype.Standing{}, leader.ErrNotLeading
	}
	for i, server := range servers.Servers { // gossip detects a stopping node immediately
		if m, ok := ft.Gossip.Lookup(server.ID); ok && m.State == gossip.Gone {
			servers.Servers[i].Alive = false
		}
	}
	tolerance := Describe(servers, ft.Name, ft.collectReports(ctx))
	tolerance.Leaving = ft.Waiting()
	return tolerance, nil
}

func (ft *FaultTolerance) fetchFromLeader(ctx context.Context, leader string) (tolerance apitype.Standing, err error) {
	if leader == "" {
		return tolerance, peers.ErrNoQuorum
	}
	return tolerance, ft.Peers.GetJSON(ctx, leader, pathFaultTolerance, &tolerance)
}

// localHealth returns the voters known to this node, with their gossip state. It is used when there
// is no leader, so a voter whose disk is full counts as unable to vote.
func (ft *FaultTolerance) localHealth(full map[string]bool) (s consensus.Health) {
	for _, server := range ft.Host.Servers() {
		m, ok := ft.Gossip.Lookup(server.ID)
		s.Servers = append(s.Servers, consensus.ServerHealth{ID: server.ID, Voter: server.Voter, Duration: time.Hour,
			Alive: true, Healthy: !full[server.ID] && (server.ID == ft.Self || ok && m.State == gossip.Alive)})
	}
	return s
}

// NodeReports is the status that nodes report about themselves.
type NodeReports struct {
	Copying bool            // a node still has blobs to replicate after a membership change
	Full    map[string]bool // IDs of nodes whose disks are full
	// Stopping holds the IDs of nodes that are finishing their work before they exit.
	Stopping map[string]bool
	// Answering holds the IDs of nodes that have sent their report.
	Answering map[string]bool
}

// collectReports fetches the status of all nodes.
func (ft *FaultTolerance) collectReports(ctx context.Context) NodeReports {
	self := ft.Load()
	reports := NodeReports{Copying: self.Copying, Full: map[string]bool{ft.Self: self.Full}, Stopping: map[string]bool{ft.Self: self.Stopping},
		Answering: map[string]bool{ft.Self: true}}
	ctx, cancel := context.WithTimeout(ctx, LeaderTimeout/3) // a hung node must not delay the result
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex // guards reports
	for _, id := range ft.LivePeers() {
		wg.Go(func() {
			l, err := FetchLoad(ctx, ft.Peers, id)
			mu.Lock()
			defer mu.Unlock()
			reports.Answering[id] = err == nil
			reports.Copying, reports.Full[id], reports.Stopping[id] = reports.Copying || err == nil && l.Copying, err == nil && l.Full, err == nil && l.Stopping
		})
	}
	wg.Wait()
	return reports
}

// Describe returns how many more node failures the mesh can tolerate, and why. It is the only place
// where this is computed.
func Describe(s consensus.Health, name func(id string) string, reports NodeReports) apitype.Standing {
	voters, online, spare, full, answering := 0, 0, 0, 0, 0
	var stopping []string
	var missing []consensus.ServerHealth
	outOfSpace := lacksSpace(s, reports.Full)
	for _, srv := range s.Servers {
		if srv.Voter && reports.Answering[srv.ID] {
			answering++
		}
		switch {
		case !srv.Voter:
			if srv.Healthy && !srv.Leaving {
				spare++
			}
		case outOfSpace && reports.Full[srv.ID]: // it responds to heartbeats even if it cannot append
			voters, full, missing = voters+1, full+1, append(missing, srv)
		case srv.Alive && (srv.Healthy || srv.Responded && srv.Duration < voterGracePeriod): // a node that stops announces it through gossip
			voters, online = voters+1, online+1
			if reports.Stopping[srv.ID] {
				stopping = append(stopping, name(srv.ID))
			}
		default:
			voters, missing = voters+1, append(missing, srv)
			if reports.Full[srv.ID] {
				full++
			}
		}
	}
	out := apitype.Standing{Survives: online - (voters/2 + 1)}
	margin := out.Survives
	if margin > 0 {
		out.Survives = max(0, margin-len(stopping))
	}
	count := fmt.Sprintf("%d of %d voters are online", online+full, voters)
	if online+full == 1 {
		count = fmt.Sprintf("1 of %d voters is online", voters)
	}
	if full > 0 {
		count += fmt.Sprintf(", %d with a full disk", full)
	}
	switch {
	case voters == 0:
		out.Text = "has not started: this node is still looking for the other nodes"
	case out.Survives < 0 && out.Survives+full >= 0: // nothing is lost, and a recovery could discard changes
		out.Text = fmt.Sprintf("cannot start runs: %s; %s", count, restoreAdvice(missing, name, reports.Full, " and "))
	case out.Survives < 0 && answering > voters/2:
		out.Text = fmt.Sprintf("has no working majority, although %d of %d voters answer; see 'coflux doctor'", answering, voters)
	case out.Survives < 0:
		out.Text = fmt.Sprintf("has no majority: %s; %s, or if they are permanently lost, see 'coflux-node recover --help'", count, restoreAdvice(missing, name, reports.Full, " or "))
	case out.Survives > 0:
		out.Text = "survives the loss of any " + formatNodeCount(out.Survives)
		if len(missing) > 0 {
			out.Text += ": " + count
		}
	case margin > 0:
		verb := " is"
		if len(stopping) > 1 {
			verb = " are"
		}
		out.Text = "does not survive the loss of a voter: " + strings.Join(stopping, " and ") + verb + " being stopped; start another node with --join"
	case voters == 1:
		out.Text = describeSingleVoter(s, name, spare)
	default:
		if len(missing) == 0 {
			count = "all " + fmt.Sprint(voters) + " voters are needed"
		}
		out.Text = fmt.Sprintf("does not survive the loss of a voter: %s; %s", count, remedy(s, missing, name, reports.Full))
	}
	if reports.Copying && out.Survives >= 0 {
		out.Text += "; values are still being replicated, so wait before removing a node"
	}
	out.Survives = max(out.Survives, 0)
	return out
}

// lacksSpace reports whether a mesh has several voters, and no majority with free disk space.
func lacksSpace(s consensus.Health, full map[string]bool) bool {
	voters, free := 0, 0
	for _, srv := range s.Servers {
		if !srv.Voter {
			continue
		}
		if voters++; !full[srv.ID] {
			free++
		}
	}
	return voters > 1 && free <= voters/2
}

func formatNodeCount(n int) string {
	if words := []string{"", "one node", "two nodes", "three nodes"}; n < len(words) {
		return words[n]
	}
	return fmt.Sprint(n, " nodes")
}

// describeSingleVoter describes a mesh with one voter.
func describeSingleVoter(s consensus.Health, name func(id string) string, spare int) string {
	if len(s.Servers) == 1 {
		return "does not survive the loss of its only node; start two more with --join"
	}
	i := slices.IndexFunc(s.Servers, func(srv consensus.ServerHealth) bool { return srv.Voter })
	text := fmt.Sprintf("does not survive the loss of %s, the only voter; ", name(s.Servers[i].ID))
	if spare < 2 && s.Target >= 3 && len(s.Servers) >= 3 {
		return text + "two more nodes will become voters once they are reachable and have caught up"
	}
	if spare < 2 || s.Target < 3 {
		return text + "with a third node it survives the loss of any one node"
	}
	return text + "wait until two more nodes become voters (" + formatETA(timeUntilPromotion(s, 2)) + ")"
}

// remedy returns advice on how to restore fault tolerance.
func remedy(s consensus.Health, missing []consensus.ServerHealth, name func(id string) string, full map[string]bool) string {
	if eta := timeUntilPromotion(s, 1); eta >= 0 {
		return "wait until a replacement becomes a voter (" + formatETA(eta) + ")"
	}
	missing = slices.DeleteFunc(missing, func(srv consensus.ServerHealth) bool { return srv.Leaving })
	if len(missing) == 0 {
		return "start another node with --join"
	}
	return restoreAdvice(missing, name, full, " and ") + ", or start another node with --join"
}

// restoreAdvice returns advice on how to bring back the missing voters.
func restoreAdvice(missing []consensus.ServerHealth, name func(id string) string, full map[string]bool, conjunction string) string {
	var offline, diskFull, parts []string
	for _, srv := range missing {
		if full[srv.ID] {
			diskFull = append(diskFull, name(srv.ID))
		} else {
			offline = append(offline, name(srv.ID))
		}
	}
	if len(offline) > 0 {
		parts = append(parts, "restart "+strings.Join(offline, conjunction)+" or check the network")
	}
	if len(diskFull) > 0 {
		parts = append(parts, "free up disk space on "+strings.Join(diskFull, conjunction))
	}
	return strings.Join(parts, conjunction)
}

// timeUntilPromotion returns the time until count replicas can become voters, or -1 if there are
// fewer replicas than that.
func timeUntilPromotion(s consensus.Health, count int) time.Duration {
	var replicas []time.Duration
	untilReplaced := time.Duration(-1) // until the first missing voter may be replaced
	for _, srv := range s.Servers {
		switch {
		case !srv.Voter && srv.Healthy && !srv.Leaving:
			replicas = append(replicas, srv.Remaining)
		case srv.Voter && !srv.Healthy && (untilReplaced < 0 || srv.Remaining < untilReplaced):
			untilReplaced = srv.Remaining
		}
	}
	if len(replicas) < count {
		return -1
	}
	slices.Sort(replicas)
	return max(replicas[count-1], untilReplaced)
}

// formatETA formats d as a human-readable estimate, rounded up.
func formatETA(d time.Duration) string {
	seconds := int((d + time.Second - 1) / time.Second)
	if seconds > 10 {
		seconds = (seconds + 4) / 5 * 5
	}
	return fmt.Sprintf("about %d s", max(seconds, 1))
}
