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
	// standingFor is how long the last answer is given again.
	standingFor = time.Second
	// Patience is how long the leader may take to answer. After that, a node says what it sees itself.
	Patience = time.Second
	// blinkFor is how long a voter that has answered the leader may be silent and still count as present, because a busy machine is no loss.
	blinkFor = 2 * time.Second
)

// Standings tells how many more nodes the mesh may lose.
type Standings struct {
	*Table
	Peers   *peers.Client
	Load    func() wire.Load         // of this node
	Waiting func() map[string]string // by node that is to go, what its removal waits for

	mu   sync.Mutex // guards the rest; held during a request to the leader, so that all callers share the answer
	last apitype.Standing
	at   time.Time
	of   []consensus.Server // the configuration that the answer was about
}

const pathStanding = "/v1/standing" // GET how many more losses the mesh survives, of the leader

// Routes answers other nodes, on the leader.
func (st *Standings) Routes() peers.Routes {
	return peers.Routes{"GET " + pathStanding: peers.JSON(func(r *http.Request) (any, error) { return st.ofLeader(r.Context()) })}
}

// Now tells how many more nodes the mesh may lose. The leader computes it, because only the leader knows the health of the voters. Without a leader, a
// node says what it sees.
func (st *Standings) Now(ctx context.Context) apitype.Standing {
	st.mu.Lock()
	defer st.mu.Unlock()
	servers := st.Host.Servers()
	if !st.at.IsZero() && time.Since(st.at) < standingFor && slices.Equal(servers, st.of) {
		return st.last
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Patience) // others get this answer, too
	defer cancel()
	leader, _, self := st.Host.Leader()
	var now apitype.Standing
	var err error
	if self {
		now, err = st.ofLeader(ctx)
	} else {
		now, err = st.askLeader(ctx, leader)
	}
	if err != nil {
		now = withoutLeader(Describe(st.seen(), st.Name, Around{}))
	}
	st.last, st.at, st.of = now, time.Now(), servers
	return now
}

// withoutLeader does not promise that the mesh survives a loss: gossip notices a death only after a while, and the dead node may be the leader.
func withoutLeader(s apitype.Standing) apitype.Standing {
	if s.Survives > 0 {
		return apitype.Standing{Text: "may not survive a loss now: no leader has heard from all voters yet; ask again in a few seconds"}
	}
	return s
}

// ofLeader is computed by the leader; a node that does not lead gives an error.
func (st *Standings) ofLeader(ctx context.Context) (apitype.Standing, error) {
	servers, ok := st.Host.Standing()
	if !ok {
		return apitype.Standing{}, leader.ErrNotLeading
	}
	for i, server := range servers.Servers { // gossip hears at once of a node that stops
		if m, ok := st.Gossip.Lookup(server.ID); ok && m.State == gossip.Gone {
			servers.Servers[i].Alive = false
		}
	}
	now := Describe(servers, st.Name, st.around(ctx))
	now.Leaving = st.Waiting()
	return now, nil
}

func (st *Standings) askLeader(ctx context.Context, leader string) (now apitype.Standing, err error) {
	if leader == "" {
		return now, peers.ErrNoQuorum
	}
	return now, st.Peers.JSON(ctx, leader, pathStanding, &now)
}

// seen gives the voters that this node knows, with their state in gossip, for a node without a leader.
func (st *Standings) seen() (s consensus.Standing) {
	for _, server := range st.Host.Servers() {
		m, ok := st.Gossip.Lookup(server.ID)
		s.Servers = append(s.Servers, consensus.ServerStanding{ID: server.ID, Voter: server.Voter, For: time.Hour,
			Alive: true, Healthy: server.ID == st.Self || ok && m.State == gossip.Alive})
	}
	return s
}

// Around is what nodes say of themselves.
type Around struct {
	Copying bool            // a node still has copies of blobs to make because the members have changed
	Full    map[string]bool // ids of nodes whose disks are full
	// Stopping are the ids of nodes that finish their work and then end.
	Stopping map[string]bool
}

// around asks all nodes.
func (st *Standings) around(ctx context.Context) Around {
	self := st.Load()
	a := Around{Copying: self.Copying, Full: map[string]bool{st.Self: self.Full}, Stopping: map[string]bool{st.Self: self.Stopping}}
	ctx, cancel := context.WithTimeout(ctx, Patience/3) // a node that hangs does not hold up the answer
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex // guards a
	for _, id := range st.Others() {
		wg.Go(func() {
			l, err := LoadOf(ctx, st.Peers, id)
			mu.Lock()
			defer mu.Unlock()
			a.Copying, a.Full[id], a.Stopping[id] = a.Copying || err == nil && l.Copying, err == nil && l.Full, err == nil && l.Stopping
		})
	}
	wg.Wait()
	return a
}

// Describe says how many more losses the mesh survives, and why. Nothing else computes this.
func Describe(s consensus.Standing, name func(id string) string, around Around) apitype.Standing {
	voters, there, spare := 0, 0, 0
	var stopping []string
	var missing []consensus.ServerStanding
	for _, srv := range s.Servers {
		switch {
		case !srv.Voter:
			if srv.Healthy && !srv.Leaving {
				spare++
			}
		case srv.Alive && (srv.Healthy || srv.Heard && srv.For < blinkFor): // a node that has stopped says goodbye to gossip
			voters, there = voters+1, there+1
			if around.Stopping[srv.ID] {
				stopping = append(stopping, name(srv.ID))
			}
		default:
			voters, missing = voters+1, append(missing, srv)
		}
	}
	out := apitype.Standing{Survives: there - (voters/2 + 1)}
	spared := out.Survives
	if spared > 0 {
		out.Survives = max(0, spared-len(stopping))
	}
	count := fmt.Sprintf("%d of %d voters are there", there, voters)
	if there == 1 {
		count = fmt.Sprintf("1 of %d voters is there", voters)
	}
	switch {
	case voters == 0:
		out.Text = "has not begun: this node still looks for the others"
	case out.Survives < 0:
		out.Text = fmt.Sprintf("has no majority: %s; %s, or if they are lost for good see 'coflux-node recover --help'", count, back(missing, name, around.Full, " or "))
	case out.Survives > 0:
		out.Text = "survives the loss of any " + losses(out.Survives)
		if len(missing) > 0 {
			out.Text += ": " + count
		}
	case spared > 0:
		verb := " is"
		if len(stopping) > 1 {
			verb = " are"
		}
		out.Text = "does not survive the loss of a voter: " + strings.Join(stopping, " and ") + verb + " being stopped; start another node with --join"
	case voters == 1:
		out.Text = aloneText(s, name, spare)
	default:
		if len(missing) == 0 {
			count = "all " + fmt.Sprint(voters) + " voters are needed"
		}
		out.Text = fmt.Sprintf("does not survive the loss of a voter: %s; %s", count, remedy(s, missing, name, around.Full))
	}
	if around.Copying && out.Survives >= 0 {
		out.Text += "; copies of values are still being made, so wait before you take a node away"
	}
	out.Survives = max(out.Survives, 0)
	return out
}

func losses(n int) string {
	if words := []string{"", "one node", "two nodes", "three nodes"}; n < len(words) {
		return words[n]
	}
	return fmt.Sprint(n, " nodes")
}

// aloneText describes a mesh with one voter.
func aloneText(s consensus.Standing, name func(id string) string, spare int) string {
	if len(s.Servers) == 1 {
		return "does not survive the loss of its only node; start two more with --join"
	}
	i := slices.IndexFunc(s.Servers, func(srv consensus.ServerStanding) bool { return srv.Voter })
	text := fmt.Sprintf("does not survive the loss of %s, the only voter; ", name(s.Servers[i].ID))
	if spare < 2 && s.Target >= 3 && len(s.Servers) >= 3 {
		return text + "two more nodes will vote once they are in contact and have caught up"
	}
	if spare < 2 || s.Target < 3 {
		return text + "with a third node it survives the loss of any one"
	}
	return text + "wait until two more vote (" + about(nextVote(s, 2)) + ")"
}

// remedy says what to do to have a voter to spare again.
func remedy(s consensus.Standing, missing []consensus.ServerStanding, name func(id string) string, full map[string]bool) string {
	if in := nextVote(s, 1); in >= 0 {
		return "wait until a replacement votes (" + about(in) + ")"
	}
	missing = slices.DeleteFunc(missing, func(srv consensus.ServerStanding) bool { return srv.Leaving })
	if len(missing) == 0 {
		return "start another node with --join"
	}
	return back(missing, name, full, " and ") + ", or start another node with --join"
}

// back says how missing voters come back.
func back(missing []consensus.ServerStanding, name func(id string) string, full map[string]bool, word string) string {
	var off, crowded, parts []string
	for _, srv := range missing {
		if full[srv.ID] {
			crowded = append(crowded, name(srv.ID))
		} else {
			off = append(off, name(srv.ID))
		}
	}
	if len(off) > 0 {
		parts = append(parts, "start "+strings.Join(off, word)+" again or check the network")
	}
	if len(crowded) > 0 {
		parts = append(parts, "make room on the disk of "+strings.Join(crowded, word))
	}
	return strings.Join(parts, word)
}

// nextVote is how long it takes until so many replicas may vote, -1 if there are not as many.
func nextVote(s consensus.Standing, count int) time.Duration {
	var replicas []time.Duration
	replaced := time.Duration(-1) // until the first missing voter may be replaced
	for _, srv := range s.Servers {
		switch {
		case !srv.Voter && srv.Healthy && !srv.Leaving:
			replicas = append(replicas, srv.Due)
		case srv.Voter && !srv.Healthy && (replaced < 0 || srv.Due < replaced):
			replaced = srv.Due
		}
	}
	if len(replicas) < count {
		return -1
	}
	slices.Sort(replicas)
	return max(replicas[count-1], replaced)
}

// about rounds a duration up, as a person would say it.
func about(d time.Duration) string {
	seconds := int((d + time.Second - 1) / time.Second)
	if seconds > 10 {
		seconds = (seconds + 4) / 5 * 5
	}
	return fmt.Sprintf("about %d s", max(seconds, 1))
}
