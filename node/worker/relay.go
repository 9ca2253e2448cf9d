package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/storage/streams"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Relay forwards frames between an agent that is attached to this node and the leader, until either
// connection ends. The agent then reconnects. The agent is not a node: it may act only for its own
// session, in the project of its connection, and with the permissions of its token.
func Relay(ctx context.Context, project string, principal core.Principal, agent wire.Conn, dial func(context.Context) (wire.Conn, error), source streams.Source, reports *Reports) error {
	defer agent.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	helloCtx, cancelHello := context.WithTimeout(ctx, leader.HelloTimeout)
	defer cancelHello()
	frames, err := agent.Recv(helloCtx)
	if err != nil {
		return fmt.Errorf("wait for hello: %w", err)
	}
	hello := frames[0].Hello
	switch {
	case hello == nil:
		return errors.New("the first frame of a stream must be hello")
	case !strings.HasPrefix(hello.Open.Node, core.WorkerPrefix):
		return fmt.Errorf("a worker must not identify itself as node %q", hello.Open.Node)
	case state.IsUnsupported(hello.Open.Schema): // a leader of the previous release may admit it
		refusal := hello.Open.RefuseUnsupported()
		agent.Send(&wire.Frame{Refused: &wire.Refused{Reason: refusal.Message}})
		_, _ = agent.Recv(helloCtx) // the agent closes the connection once it has read this
		return refusal
	}
	hello.Open.Project, hello.Principal = project, &principal
	session := hello.Open.Session
	defer reports.remove(hello)
	leader, err := dial(ctx)
	if err != nil {
		return err
	}
	defer leader.Close()
	go func() {
		defer cancel()
		for {
			fromLeader, err := leader.Recv(ctx)
			if err != nil {
				return
			}
			for _, f := range fromLeader {
				agent.Send(f)
			}
		}
	}()
	go func() { // a full queue ends the connection, even while neither side reads
		select {
		case <-agent.Done():
		case <-leader.Done():
		case <-ctx.Done():
		}
		cancel()
	}()
	leader.Send(frames[0])
	reads := streams.ReadHandler{Source: source, Workspace: func(ctx context.Context) string { return source.Workspace(ctx, session) }, Send: agent.Send, Open: map[uint64]context.CancelFunc{}}
	for batch := frames[1:]; ; {
		for _, f := range batch {
			if f.ReadStream != nil {
				reads.Read(ctx, f.ReadStream)
				continue
			}
			refusal, err := authorizeFrame(f, session)
			if err != nil {
				return err
			}
			if refusal != nil {
				agent.Send(refusal)
				continue
			}
			reports.take(hello, f)
			leader.Send(f)
		}
		if batch, err = agent.Recv(ctx); err != nil {
			return err
		}
	}
}

// authorizeFrame returns an error for a frame that an attached agent is not allowed to send. If
// this node is too old to recognize a request, it returns an error response to that request.
func authorizeFrame(f *wire.Frame, session string) (response *wire.Frame, err error) {
	switch {
	case f.Hello != nil:
		return nil, errors.New("hello was sent twice on one stream")
	case f.Request != nil:
		r, err := scheduler.DecodeRequest(f.Request.Body)
		if err != nil {
			return nil, err
		}
		if unknown, ok := r.(*scheduler.Unknown); ok {
			return &wire.Frame{Response: &wire.Response{ID: f.Request.ID, Reply: core.Reply{Err: unknown.Refuse("the node to which this worker is attached")}}}, nil
		}
		if requestSession := core.SessionField(r); requestSession == nil || *requestSession != session {
			return nil, fmt.Errorf("a worker may request %s only in its own session", scheduler.Name(r))
		}
	}
	return nil, nil
}
