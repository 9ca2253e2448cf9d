package simulation

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// A node that has lost its majority stops promptly. It keeps results that no leader accepts on
// disk, and waits only for executions that are still running.
func TestDrainWithoutLeader(t *testing.T) {
	for name, c := range map[string]struct{ lease, duration, wantMin, wantMax time.Duration }{
		"a result that no leader accepts": {time.Hour, 0, 0, 10 * time.Second},
		"a process that is still running": {time.Hour, time.Minute, 39 * time.Second, 50 * time.Second},
		"a process that is paused":        {10 * time.Second, time.Minute, 0, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
				s := <-streams
				testkit.Next(t, s, wire.IsHello)
				s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: c.lease.Milliseconds()}})
				a.Runner.(*simRunner).node.c.programs["work"] = func(p *simProcess, _ string) (string, error) {
					p.sleep(c.duration)
					return "done", nil
				}
				s.Send(&wire.Frame{Assign: &wire.Assign{Execution: "R:1:1", Target: "work", Pausable: true}})
				synctest.Wait()
				s.Close()
				time.Sleep(20 * time.Second)
				start := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				a.Drain(ctx, true)
				if elapsed := time.Since(start); elapsed < c.wantMin || elapsed > c.wantMax {
					t.Errorf("the drain took %s, want %s to %s", elapsed, c.wantMin, c.wantMax)
				}
			})
		})
	}
}

// When several nodes stop together, the last one does not wait for replies, because the others have
// already stopped.
func TestLastNodeStopsImmediately(t *testing.T) {
	for name, c := range map[string]struct {
		othersAlive      bool
		wantMin, wantMax time.Duration
	}{
		"the last node":             {false, 0, time.Second},
		"others elect a new leader": {true, 3 * time.Second, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
				a.NoLeaderPossible = func() bool { return !c.othersAlive }
				s := <-streams
				testkit.Next(t, s, wire.IsHello)
				s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 10_000}})
				synctest.Wait()
				time.AfterFunc(500*time.Millisecond, s.Close) // the leader loses its majority and closes the stream
				start := time.Now()
				a.Drain(t.Context(), true)
				if elapsed := time.Since(start); elapsed < c.wantMin || elapsed > c.wantMax {
					t.Errorf("the drain took %s, want %s to %s", elapsed, c.wantMin, c.wantMax)
				}
			})
		})
	}
}

// acceptAll acts as a leader that accepts every request, and returns the requests on a channel.
func acceptAll(t *testing.T, s wire.Conn) <-chan core.Request {
	requests := make(chan core.Request, 10)
	go func() {
		for {
			frames, err := s.Recv(context.Background())
			if err != nil {
				return
			}
			for _, f := range frames {
				switch {
				case f.Renew != nil:
					s.Send(&wire.Frame{Renewed: f.Renew})
				case f.Request != nil:
					r, err := scheduler.DecodeRequest(f.Request.Body)
					if err != nil {
						t.Error(err)
					}
					requests <- r
					s.Send(&wire.Frame{Response: &wire.Response{ID: f.Request.ID}})
				}
			}
		}
	}()
	return requests
}

// A second signal kills the executions still running on a stopping node, and their results record
// the reason.
func TestDrainIsInterrupted(t *testing.T) {
	withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
		s := <-streams
		testkit.Next(t, s, wire.IsHello)
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 3_600_000}})
		a.Runner.(*simRunner).node.c.programs["work"] = func(p *simProcess, _ string) (string, error) {
			p.sleep(time.Hour)
			return "done", nil
		}
		s.Send(&wire.Frame{Assign: &wire.Assign{Execution: "R:1:1", Target: "work"}})
		synctest.Wait()
		requests := acceptAll(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		a.Drain(ctx, true)
		s.Close()
		want := "node " + a.Open.NodeName + " was stopped and killed this attempt"
		for len(requests) > 0 {
			if r, ok := (<-requests).(*executions.ReportResult); ok {
				if r.Result.Reason != want {
					t.Errorf("the reported reason is %q, want %q", r.Result.Reason, want)
				}
				return
			}
		}
		t.Error("no result was reported")
	})
}

// If a node's removal is cancelled while an execution is running on it, the node kills no
// executions and accepts work again.
func TestDrainIsCancelled(t *testing.T) {
	withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
		s := <-streams
		testkit.Next(t, s, wire.IsHello)
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 3_600_000}})
		a.Runner.(*simRunner).node.c.programs["work"] = func(p *simProcess, _ string) (string, error) {
			p.sleep(time.Minute)
			return "done", nil
		}
		s.Send(&wire.Frame{Assign: &wire.Assign{Execution: "R:1:1", Target: "work"}})
		synctest.Wait()
		requests := acceptAll(t, s)
		ctx, cancelRemoval := context.WithCancelCause(t.Context())
		drained := make(chan struct{})
		go func() { a.Drain(ctx, false); close(drained) }()
		if u, ok := (<-requests).(*sessions.UpdateSession); !ok || !u.Draining {
			t.Errorf("the agent is not draining: %+v", u)
		}
		time.Sleep(3 * time.Second)
		cancelRemoval(agent.ErrRemovalCancelled)
		a.Resume()
		if u, ok := (<-requests).(*sessions.UpdateSession); !ok || u.Draining {
			t.Errorf("the agent is still draining: %+v", u)
		}
		r := <-requests
		if _, isLease := r.(*sessions.ExtendLease); isLease {
			r = <-requests
		}
		if result, ok := r.(*executions.ReportResult); !ok || result.Result.Value == nil {
			t.Errorf("the next request is %+v", r)
		}
		<-drained
		time.Sleep(time.Minute) // the process exits
		s.Close()
	})
}

// A node that has closed its session opens a new one when its removal is cancelled.
func TestAgentResumesAfterDrain(t *testing.T) {
	withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
		s := <-streams
		oldSession := testkit.Next(t, s, wire.IsHello).Hello.Open.Session
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 10_000}})
		synctest.Wait()
		go a.Drain(t.Context(), false)
		synctest.Wait()
		s.Send(&wire.Frame{Fenced: &wire.Fenced{Reason: "session closed"}})
		time.Sleep(time.Minute)
		select {
		case <-streams:
			t.Fatal("the agent opened a session while drained")
		default:
		}
		a.Resume()
		s = <-streams
		if h := testkit.Next(t, s, wire.IsHello).Hello; !h.Fresh || h.Open.Session == oldSession {
			t.Errorf("the hello is %+v", h)
		}
		s.Close()
	})
}

// An assignment that arrives after the node has killed everything does not start, because it could
// not finish.
func TestNothingStartsAfterADrain(t *testing.T) {
	withStandaloneAgent(t, func(t *testing.T, a *agent.Agent, streams <-chan wire.Conn) {
		s := <-streams
		testkit.Next(t, s, wire.IsHello)
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 3_600_000}})
		started := 0
		c := a.Runner.(*simRunner).node.c
		c.programs["work"] = func(p *simProcess, _ string) (string, error) {
			started++
			p.sleep(time.Hour)
			return "done", nil
		}
		s.Send(&wire.Frame{Assign: &wire.Assign{Execution: "R:1:1", Target: "work"}})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		var drain sync.WaitGroup
		defer drain.Wait()
		drain.Go(func() { a.Drain(ctx, true) })
		for _, delay := range []time.Duration{time.Second, 2 * time.Second} { // before and after ctx is done
			time.Sleep(delay)
			s.Send(&wire.Frame{Assign: &wire.Assign{Execution: fmt.Sprintf("R:%d:1", 2+started), Target: "work"}})
			synctest.Wait()
		}
		if started != 2 {
			t.Errorf("%d executions were started, want 2", started)
		}
	})
}
