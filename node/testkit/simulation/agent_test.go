package simulation

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/hashicorp/go-hclog"
)

// withStandaloneAgent runs an agent against fake leaders. Each stream that the agent opens is sent
// on the channel.
func withStandaloneAgent(t *testing.T, test func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		c := newSimCluster(t, 1)
		streams := make(chan wire.Conn)
		n := &simNode{simDisk: &simDisk{name: "a"}, c: c, exited: make(chan struct{})}
		a := agent.New(agent.Config{
			Open:   sessions.OpenSession{Node: "a", Slots: 1},
			Runner: &simRunner{node: n, processes: map[string]*simProcess{}, extensions: map[string]time.Duration{}}, Log: hclog.NewNullLogger(),
			Lines: discardedLines{},
			Clock: func() time.Duration { return time.Since(start) },
			Dial: func(ctx context.Context) (wire.Conn, error) {
				agentConn, leaderConn := wire.Pipe()
				select {
				case streams <- leaderConn:
					return agentConn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			},
		})
		a.Start()
		defer a.Stop()
		test(t, a, streams)
	})
}

// Targets that are declared while the first hello is in flight reach the leader.
func TestAgentDeclaresTargetsChangedDuringHello(t *testing.T) {
	withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
		s := <-streams
		testkit.Next(t, s, wire.IsHello)
		a.Declare([]state.DeclaredTarget{{Module: "m", Name: "new", Type: state.TypeTask}}, nil)
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 10_000}})
		f := testkit.Next(t, s, func(f *wire.Frame) bool { return f.Request != nil })
		if f == nil {
			t.Fatal("nothing was declared")
		}
		r, err := scheduler.DecodeRequest(f.Request.Body)
		if u, ok := r.(*sessions.UpdateSession); err != nil || !ok || len(u.Targets) != 1 {
			t.Errorf("%v %+v", err, r)
		}
	})
}
