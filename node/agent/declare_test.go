package agent

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// leaderEnd is the leader's end of the streams that an agent opens. The test acts as the leader.
type leaderEnd struct {
	t       *testing.T
	streams chan wire.Conn
	conn    wire.Conn
	refusal *core.Error // the reply to all requests, or nil to accept them
}

// hello accepts the next stream and returns its first frame.
func (l *leaderEnd) hello() *wire.Hello {
	l.t.Helper()
	l.conn = <-l.streams
	frames, err := l.conn.Recv(l.t.Context())
	if err != nil || frames[0].Hello == nil {
		l.t.Fatalf("no hello: %v", err)
	}
	return frames[0].Hello
}

// nextRequests returns the next n requests of the stream.
func (l *leaderEnd) nextRequests(n int) (out []core.Request) {
	l.t.Helper()
	for len(out) < n {
		frames, err := l.conn.Recv(l.t.Context())
		if err != nil {
			l.t.Fatal(err)
		}
		for _, f := range frames {
			if f.Renew != nil {
				l.conn.Send(&wire.Frame{Renewed: f.Renew})
			}
			if f.Request == nil {
				continue
			}
			r, err := scheduler.DecodeRequest(f.Request.Body)
			if err != nil {
				l.t.Fatal(err)
			}
			out = append(out, r)
			l.conn.Send(&wire.Frame{Response: &wire.Response{ID: f.Request.ID, Reply: core.Reply{Err: l.refusal}}})
		}
	}
	return out
}

// In each workspace that it starts to serve, the agent registers the manifests before it declares
// the targets. A refused session is retried after a delay, for the previously served workspace.
func TestAgentRegistersBeforeItDeclares(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		l := &leaderEnd{t: t, streams: make(chan wire.Conn)}
		a := New(Config{Runner: &slowRunner{callers: map[string]protocol.Caller{}}, Log: hclog.NewNullLogger(),
			Clock: func() time.Duration { return time.Second + time.Since(start) },
			Dial: func(ctx context.Context) (wire.Conn, error) {
				agentConn, leaderConn := wire.Pipe()
				select {
				case l.streams <- leaderConn:
					return agentConn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}})
		targets := []state.DeclaredTarget{{Module: "m", Name: "f", Type: state.TypeWorkflow}}
		manifests := []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "f", Definition: []byte("{}")}}}}
		a.Declare(targets, manifests)
		a.Start()
		defer a.Stop()
		checkDeclaration := func(session string) {
			t.Helper()
			want := []core.Request{&deployments.RegisterManifests{Session: session, Modules: manifests}, &sessions.UpdateSession{Session: session, Targets: targets}}
			if diff := cmp.Diff(want, l.nextRequests(2)); diff != "" {
				t.Error(diff)
			}
		}

		first := l.hello()
		if len(first.Open.Targets) != 0 || first.Open.WorkspaceID != "" {
			t.Errorf("the first session is opened with %+v", first.Open)
		}
		l.conn.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, Workspace: "W1", LeaseMS: 60_000}})
		checkDeclaration(first.Open.Session)

		a.Declare(targets, manifests)
		update := []core.Request{&sessions.UpdateSession{Session: first.Open.Session, Targets: targets}}
		if diff := cmp.Diff(update, l.nextRequests(1)); diff != "" {
			t.Errorf("without a change: %s", diff)
		}
		targets = targets[:0:0]
		manifests = []core.ModuleManifest{{Module: "m"}}
		a.Declare(targets, manifests)
		checkDeclaration(first.Open.Session)

		l.conn.Send(&wire.Frame{Fenced: &wire.Fenced{Reason: "its workspace was archived"}})
		second := l.hello()
		if second.Open.WorkspaceID != "W1" || second.Open.Session == first.Open.Session {
			t.Errorf("after the agent was fenced, a session is opened with %+v", second.Open)
		}
		l.conn.Send(&wire.Frame{Refused: &wire.Refused{Reason: "it was archived"}})
		refusedAt := time.Now()
		third := l.hello()
		if waited := time.Since(refusedAt); waited < refusedRetryDelay || third.Open.Session != second.Open.Session {
			t.Errorf("after a refusal, session %s was requested after %s; the previous session was %s", third.Open.Session, waited, second.Open.Session)
		}
		l.conn.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, Workspace: "W2", LeaseMS: 60_000}})
		l.refusal = &core.Error{Code: core.CodeUpgradeNeeded}
		checkDeclaration(third.Open.Session)
		l.refusal = nil
		again := []core.Request{&deployments.RegisterManifests{Session: third.Open.Session, Modules: manifests}}
		if diff := cmp.Diff(again, l.nextRequests(1)); diff != "" {
			t.Errorf("after a registration that needed newer nodes: %s", diff)
		}
	})
}
