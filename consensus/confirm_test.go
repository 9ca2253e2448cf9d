package consensus

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A caller that arrives during a round must not be served by that round, because the round's
// responses may predate the call. Here the first round starts in term 1 and ends after the voters
// have moved to a later term.
func TestCallersDuringRoundShareNextRound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		rounds := make(chan int, 10)
		n := 0
		c := &confirmer{
			self: "a", wake: make(chan struct{}, 1), timeout: time.Minute,
			leadingTerm: func() (uint64, bool) { return 1, true },
			voters:      func() []string { n++; rounds <- n; return []string{"a", "b", "c"} },
			query: func(ctx context.Context, id string, term uint64) (rpcResponse, error) {
				if n == 1 {
					<-release // a stale confirmation
					return rpcResponse{OK: true, Term: 1}, nil
				}
				return rpcResponse{Term: 2}, nil
			},
		}
		ctx, cancel := context.WithCancel(t.Context())
		c.start(ctx)
		firstErr := make(chan error, 1)
		go func() { _, err := c.confirm(ctx); firstErr <- err }()
		<-rounds
		laterErrs := make(chan error, 2)
		for range 2 {
			go func() { _, err := c.confirm(ctx); laterErrs <- err }()
		}
		synctest.Wait()
		close(release)
		if err := <-firstErr; err != nil {
			t.Fatalf("the first caller: %v", err)
		}
		for range 2 {
			if err := <-laterErrs; !errors.Is(err, ErrNotLeader) {
				t.Fatalf("a later caller got %v, want ErrNotLeader", err)
			}
		}
		synctest.Wait()
		if len(rounds) != 1 {
			t.Fatalf("two concurrent callers took %d rounds", len(rounds))
		}
		cancel()
		c.wg.Wait()
		if _, err := c.confirm(t.Context()); !errors.Is(err, ErrStopped) {
			t.Fatalf("after stopping: %v", err)
		}
	})
}

func TestConfirmNeedsAMajority(t *testing.T) {
	t.Parallel()
	confirmed := rpcResponse{OK: true, Term: 4}
	for name, tc := range map[string]struct {
		voters    []string
		responses map[string]rpcResponse
		want      error
	}{
		"single voter":    {voters: []string{"a"}},
		"two of two":      {voters: []string{"a", "b"}, responses: map[string]rpcResponse{"b": confirmed}},
		"one of two":      {voters: []string{"a", "b"}, want: ErrNoQuorum},
		"two of three":    {voters: []string{"a", "b", "c"}, responses: map[string]rpcResponse{"c": confirmed}},
		"a later term":    {voters: []string{"a", "b", "c"}, responses: map[string]rpcResponse{"b": {Term: 5}}, want: ErrNotLeader},
		"an earlier term": {voters: []string{"a", "b", "c"}, responses: map[string]rpcResponse{"b": {Term: 3}, "c": {Term: 3}}, want: ErrNoQuorum},
		"not a voter":     {voters: []string{"b", "c", "d"}, responses: map[string]rpcResponse{"b": confirmed}, want: ErrNoQuorum},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &confirmer{
				self: "a", timeout: time.Minute,
				leadingTerm: func() (uint64, bool) { return 4, true },
				voters:      func() []string { return tc.voters },
				query: func(_ context.Context, id string, _ uint64) (rpcResponse, error) {
					if resp, ok := tc.responses[id]; ok {
						return resp, nil
					}
					return rpcResponse{}, errors.New("unreachable")
				},
			}
			_, err := c.round(t.Context())
			c.wg.Wait()
			if !errors.Is(err, tc.want) {
				t.Fatalf("got %v, want %v", err, tc.want)
			}
		})
	}
}

// A frozen leader resumes with its followers' replies in its buffers, although they now follow
// another leader. hashicorp/raft counts such a reply for a VerifyLeader that was called after it
// was sent; ConfirmTerm must not.
func TestBufferedRepliesDoNotConfirmTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// With leases of 6 s, the old leader stays in the leader state for as long as it would in a
		// freeze.
		c := newCluster(t, 0, withConfig(func(cfg *Config) { cfg.Multiplier = 20 }))
		for _, name := range []string{"n0", "n1", "n2"} {
			c.add(name).start()
		}
		if err := c.nodes[0].host.Bootstrap(); err != nil {
			t.Fatal(err)
		}
		old := c.nodes[0].host
		eventually(t, "three voters", 10*time.Minute, func() bool { return len(old.voterIDs()) == 3 })
		time.Sleep(5 * time.Second)
		if _, err := old.ConfirmTerm(t.Context()); err != nil {
			t.Fatalf("on a healthy cluster: %v", err)
		}

		c.net.Cut("n1", "n0", true) // from now on, replies to the old leader are buffered
		c.net.Cut("n2", "n0", true)
		time.Sleep(2 * time.Second) // each follower responds to a heartbeat
		c.net.Cut("n0", "n1", true)
		c.net.Cut("n0", "n2", true)
		forceElection(t, c, c.nodes[1])
		next := c.nodes[1].host
		eventually(t, "another leader", 2*time.Second, func() bool { _, err := next.ConfirmTerm(t.Context()); return err == nil })

		verify := old.raft.VerifyLeader()
		synctest.Wait()
		c.net.Cut("n2", "n0", false) // the old leader resumes
		if err := verify.Error(); err != nil {
			t.Logf("this version of raft ignores the stale reply: %v", err)
		}
		if _, isLeader := old.leadingTerm(); !isLeader {
			t.Fatal("the old leader has already stepped down: the test proves nothing")
		}
		c.net.Cut("n0", "n2", false)
		if _, err := old.ConfirmTerm(t.Context()); !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrNoQuorum) {
			t.Fatalf("ConfirmTerm on the old leader: %v", err)
		}
	})
}

// testerTransport returns a transport that acts as another node of n's cluster.
func testerTransport(c *testCluster, n *testNode) *raft.NetworkTransport {
	from := c.nodes[0].name
	if n == c.nodes[0] {
		from = c.nodes[1].name
	}
	return c.transport(from, n.host.ClusterID, time.Minute)
}

// forceElection makes n a candidate immediately, as if it were the target of a leadership transfer.
func forceElection(t *testing.T, c *testCluster, n *testNode) {
	t.Helper()
	trans := testerTransport(c, n)
	defer trans.Close()
	var resp raft.TimeoutNowResponse
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3}}
	if err := trans.TimeoutNow(raft.ServerID(n.name), raft.ServerAddress(n.name), req, &resp); err != nil {
		t.Fatal(err)
	}
}
