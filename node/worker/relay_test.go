package worker

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/streams"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// startRelay starts a relay and returns the worker's end, the leader's end, and a channel for the
// relay's result.
func startRelay(t *testing.T, dialErr error) (worker, leader wire.Conn, relayErr chan error) {
	t.Helper()
	worker, relayConn := wire.Pipe()
	upstreamConn, leader := wire.Pipe()
	relayErr = make(chan error, 1)
	go func() {
		relayErr <- Relay(t.Context(), "acme", core.Unlimited("anonymous"), relayConn, func(context.Context) (wire.Conn, error) { return upstreamConn, dialErr }, streams.Source{}, &Reports{})
	}()
	return worker, leader, relayErr
}

func helloFrom(node string) *wire.Frame {
	open := sessions.OpenSession{Session: "S1", Node: node, Project: "other", Schema: state.Baseline}
	return &wire.Frame{Hello: &wire.Hello{Fresh: true, Open: open}}
}

func requestFrame(t *testing.T, r core.Request) *wire.Frame {
	t.Helper()
	body, err := scheduler.EncodeRequest(r)
	if err != nil {
		t.Fatal(err)
	}
	return &wire.Frame{Request: &wire.Request{ID: 1, Body: body}}
}

// The relay forwards frames in both directions, in order, within the project of the connection.
func TestRelay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		worker, leader, relayErr := startRelay(t, nil)
		worker.Send(helloFrom("worker-a"))
		worker.Send(requestFrame(t, &sessions.UpdateSession{Session: "S1"}))
		worker.Send(&wire.Frame{Renew: &wire.Renew{Seq: 7}})
		var got []*wire.Frame
		for len(got) < 3 {
			frames, err := leader.Recv(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, frames...)
		}
		if h := got[0].Hello; h == nil || h.Open.Project != "acme" || h.Open.Session != "S1" {
			t.Errorf("hello was forwarded as %+v", h)
		}
		if got[1].Request == nil || got[2].Renew == nil || got[2].Renew.Seq != 7 {
			t.Errorf("the other frames were forwarded as %+v, %+v", got[1], got[2])
		}
		leader.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 3}})
		if frames, err := worker.Recv(t.Context()); err != nil || frames[0].Welcome == nil {
			t.Errorf("the worker received %v, %v", frames, err)
		}
		leader.Close()
		if _, err := worker.Recv(t.Context()); err == nil {
			t.Error("the worker's stream outlives the leader's")
		}
		<-relayErr
	})
}

// The relay refuses messages that an attached agent is not authorized to send.
func TestRelayRefuses(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		frames  []*wire.Frame
		wantErr string
	}{
		"node":                   {[]*wire.Frame{helloFrom("01M8AHCRJ8KJPWQ5P2YSJGJSAY")}, "identify itself as node"},
		"no hello":               {[]*wire.Frame{{Renew: &wire.Renew{Seq: 1}}}, "must be hello"},
		"two hellos":             {[]*wire.Frame{helloFrom("worker-a"), helloFrom("worker-b")}, "twice"},
		"other session":          {[]*wire.Frame{helloFrom("worker-a"), requestFrame(t, &executions.ReportResult{Session: "S2", Execution: "R1:1:1"})}, "own session"},
		"non-session request":    {[]*wire.Frame{helloFrom("worker-a"), requestFrame(t, &settings.PutSetting{Name: state.SettingVoters, Value: 1})}, "own session"},
		"opens a second session": {[]*wire.Frame{helloFrom("worker-a"), requestFrame(t, &sessions.OpenSession{Session: "S1", Node: "n"})}, "own session"},
		"garbage":                {[]*wire.Frame{helloFrom("worker-a"), {Request: &wire.Request{ID: 1, Body: []byte{1, 2, 3}}}}, "decode"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				worker, leader, relayErr := startRelay(t, nil)
				for _, f := range tt.frames {
					worker.Send(f)
				}
				if err := <-relayErr; err == nil || !strings.Contains(err.Error(), tt.wantErr) {
					t.Errorf("ended with %v", err)
				}
				if _, err := worker.Recv(t.Context()); err == nil {
					t.Error("the stream is still open")
				}
				timeoutCtx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				for { // check that no request was forwarded
					frames, err := leader.Recv(timeoutCtx)
					if err != nil {
						break
					}
					for _, f := range frames {
						if f.Request != nil {
							t.Errorf("the leader received %+v", f.Request)
						}
					}
				}
			})
		})
	}
}

// The node cannot determine on whose behalf a request from a newer version is made, so it does not
// forward such requests.
func TestRelayRefusesNewerRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		worker, leader, relayErr := startRelay(t, nil)
		var body []byte
		request := map[string]any{"k": 250, "b": []byte{}, "s": 1000, "w": "alerts", "r": "9.0.0"}
		if err := codec.NewEncoderBytes(&body, wire.FrameHandle).Encode(request); err != nil {
			t.Fatal(err)
		}
		worker.Send(helloFrom("worker-a"))
		worker.Send(&wire.Frame{Request: &wire.Request{ID: 5, Body: body}})
		frames, err := worker.Recv(t.Context())
		if err != nil || frames[0].Response == nil || frames[0].Response.ID != 5 || frames[0].Response.Reply.Err.Code != core.CodeUpgradeNeeded {
			t.Errorf("got response %+v, %v", frames, err)
		}
		leader.Close()
		<-relayErr
	})
}

// Without a leader, the relay closes the worker's stream, so that the worker reconnects.
func TestRelayWithoutLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		worker, leader, relayErr := startRelay(t, peers.ErrNoQuorum)
		worker.Send(helloFrom("worker-a"))
		if err := <-relayErr; !errors.Is(err, peers.ErrNoQuorum) {
			t.Errorf("ended with %v", err)
		}
		if _, err := worker.Recv(t.Context()); err == nil {
			t.Error("the stream is still open")
		}
		leader.Close()
	})
}

// A client may send anything. A message without a frame closes the connection and has no other
// effect.
func TestMessagesWithoutFrames(t *testing.T) {
	t.Parallel()
	for name, data := range map[string][]byte{
		"empty": {}, "not a list": {0x01}, "an empty list": {0x90}, "a list of nil": {0x91, 0xc0}, "nil": {0xc0}, "truncated": {0x92, 0x80},
	} {
		if frames, err := wire.DecodeFrames(data); err == nil {
			t.Errorf("%s returned %v", name, frames)
		}
	}
	if frames, err := wire.DecodeFrames([]byte{0x91, 0x80}); err != nil || len(frames) != 1 {
		t.Errorf("a frame from a newer version returned %v, %v", frames, err)
	}
}

// idleRunner is the runner of an agent that gets no executions.
type idleRunner struct{ agent.Runner }

func (idleRunner) AliveUntil(int64) {}
func (idleRunner) Paused() []string { return nil }

func (idleRunner) KillAll() {}

// The node serves a worker's stream queries. All other stream messages go to the leader.
func TestWorkerReadsStreamsFromItsNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := state.New()
		put := func(rows ...state.Row) {
			scratch := store.Scratch()
			if err := scratch.Try(func(tx *state.Tx) error {
				for _, r := range rows {
					tx.Put(r)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			data, err := scratch.Entry(1).Encode()
			if err == nil {
				err = store.Apply(data)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		put(&state.Workspace{ID: "W", Project: "p"}, &state.Workspace{ID: "V", Project: "q"}, &state.Session{ID: "S", Workspace: "W"},
			&state.Run{ID: "R", Workspace: "W"}, &state.Run{ID: "Q", Workspace: "V"},
			&state.Stream{Run: "R", Step: 1, Workspace: "W"}, &state.Stream{Run: "Q", Step: 1, Workspace: "V"},
			&state.Stream{Run: "P", Step: 1, Workspace: "W", End: &state.StreamEnd{Reason: "complete"}}) // run P is only partially restored
		node := streams.Source{Store: store, LinearizableView: func(context.Context) (*state.View, error) { return store.View(), nil }}
		agentEnd, nodeEnd := wire.Pipe()
		reads := streams.ReadHandler{Source: node, Workspace: func(ctx context.Context) string { return node.Workspace(ctx, "S") }, Open: map[uint64]context.CancelFunc{}, Send: nodeEnd.Send}
		go func() {
			for {
				frames, err := nodeEnd.Recv(t.Context())
				if err != nil {
					return
				}
				for _, f := range frames {
					switch {
					case f.Hello != nil:
						nodeEnd.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: time.Hour.Milliseconds()}})
					case f.ReadStream != nil:
						reads.Read(t.Context(), f.ReadStream)
					}
				}
			}
		}()
		start := time.Now()
		a := agent.New(agent.Config{Log: hclog.NewNullLogger(), Runner: idleRunner{}, Clock: func() time.Duration { return time.Since(start) },
			Dial: func(context.Context) (wire.Conn, error) { return agentEnd, nil }})
		a.Start()
		defer a.Stop()
		synctest.Wait()
		var writer sync.WaitGroup
		writer.Go(func() {
			time.Sleep(time.Second)
			put(&state.Chunk{Stream: "R:1_0", Items: []state.Value{{Data: []byte("0")}, {Data: []byte("1")}, {Data: []byte("2")}}})
			time.Sleep(time.Second)
			put(&state.Stream{Run: "R", Step: 1, Workspace: "W", End: &state.StreamEnd{Reason: "complete"}})
		})
		readStart := time.Now()
		for _, c := range []struct {
			stream string
			item   int64
			want   string
			after  time.Duration
		}{
			{"R:1_0", 1, "1 2", time.Second}, {"R:1_0", 0, "0 1", time.Second}, {"R:1_0", -1, "0 1", time.Second}, {"R:1_0", 3, "complete", 2 * time.Second}, {"R:1_1", 0, "not_found", 2 * time.Second},
			{"Q:1_0", 0, "not_found", 2 * time.Second}, {"P:1_0", 0, "not_found", 2 * time.Second}, {"nonsense", 0, "not_found", 2 * time.Second},
		} {
			items, ending, err := a.Streams.Next(t.Context(), "", c.stream, c.item, 2)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, item := range items {
				got = append(got, string(item.Data))
			}
			if ending != nil {
				got = append(got, ending.Reason)
			}
			if text := strings.Join(got, " "); text != c.want || time.Since(readStart) != c.after {
				t.Errorf("item %d of %s: %q after %v, want %q after %v", c.item, c.stream, text, time.Since(readStart), c.want, c.after)
			}
		}
		writer.Wait()
		put(&state.Stream{Run: "R", Step: 2, Workspace: "W"})
		timeoutCtx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := a.Streams.Next(timeoutCtx, "", "R:2_0", 0, 1); err == nil {
			t.Error("got an item that was never written")
		}
		synctest.Wait()
		if len(reads.Open) != 0 {
			t.Errorf("%d reads are still open on the node", len(reads.Open))
		}
	})
}
