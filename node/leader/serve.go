package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// HelloTimeout is how long a new connection may take to send Hello.
const HelloTimeout = 10 * time.Second

// ServeConn serves one agent until its connection or the leadership ends.
func (c *Coordinator) ServeConn(ctx context.Context, conn wire.Conn) error {
	defer conn.Close()
	l := c.Leader()
	if l == nil {
		return ErrNotLeading
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()
	go func() { // a full queue ends the connection, even if the agent is not reading
		select {
		case <-conn.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	hello, rest, err := l.handshake(ctx, conn)
	if err != nil {
		return err
	}
	session := hello.Open.Session
	defer l.Agents.detach(session, conn)
	for {
		for _, f := range rest {
			if err := panics.Call(l.Log, "a frame from session "+session, func() { l.handleFrame(ctx, session, conn, f) }); err != nil {
				return err
			}
		}
		if rest, err = conn.Recv(ctx); err != nil {
			return err
		}
		l.Agents.confirmHello(session, conn)
	}
}

// handshake admits the session and reconciles it. rest holds the frames that arrived together with
// Hello.
func (l *leader) handshake(ctx context.Context, conn wire.Conn) (h *wire.Hello, rest []*wire.Frame, err error) {
	helloCtx, cancel := context.WithTimeout(ctx, HelloTimeout)
	defer cancel()
	frames, err := conn.Recv(helloCtx)
	if err != nil {
		return nil, nil, fmt.Errorf("wait for hello: %w", err)
	}
	if h = frames[0].Hello; h == nil {
		return nil, nil, errors.New("the first frame of a stream must be hello")
	}
	receivedAt := l.Uptime()
	if err := l.admit(helloCtx, h); err != nil {
		var refused *core.Error
		if errors.As(err, &refused) {
			rejection := &wire.Frame{Refused: &wire.Refused{Reason: refused.Message}}
			if refused.Code == core.CodeFenced {
				rejection = &wire.Frame{Fenced: &wire.Fenced{Reason: refused.Message}}
			}
			conn.Send(rejection)
			_, _ = conn.Recv(helloCtx) // the agent closes the connection once it has read this
		}
		return nil, nil, err
	}
	if err := l.confirmLease(helloCtx); err != nil {
		return nil, nil, err
	}
	if !l.Agents.recordRenewal(h.Open.Session, receivedAt) {
		return nil, nil, fmt.Errorf("session %s is expiring", h.Open.Session)
	}
	view := l.Store.View()
	welcome := &wire.Welcome{Term: l.term}
	if l.HashSeed != nil {
		welcome.HashSeed = l.HashSeed()
	}
	if row := view.Session(h.Open.Session); row != nil {
		welcome.Workspace, welcome.LeaseMS = row.Workspace, row.Lease
	}
	if !l.Agents.attach(h, conn, welcome) {
		return nil, nil, fmt.Errorf("session %s or the leadership ended during the handshake", h.Open.Session)
	}
	l.kick()
	return h, frames[1:], nil
}

// admit creates the session if it is new, and refuses one that was lost.
func (l *leader) admit(ctx context.Context, h *wire.Hello) error {
	view := l.Store.View()
	if err := h.Open.CheckVersion(view); err != nil { // its session may predate the upgrade
		return err
	}
	row := view.Session(h.Open.Session)
	if row == nil && h.Fresh {
		l.Agents.recordRenewal(h.Open.Session, l.Uptime()) // otherwise it would count as unreachable since the start of the term
		var open core.Request = &h.Open
		if h.Principal != nil {
			open = &scheduler.Authenticated{By: *h.Principal, Request: open}
		}
		reply, err := l.decide(ctx, open)
		if err == nil && reply.Err != nil {
			err = reply.Err
		}
		return err
	}
	if row == nil || row.State == state.SessionLost {
		return &core.Error{Code: core.CodeFenced, Message: "session " + h.Open.Session + " was lost"}
	}
	if w := view.Workspace(row.Workspace); h.Principal != nil && w != nil {
		principal, err := h.Principal.Current(view, l.LogTime())
		if err == nil {
			err = principal.CheckWorkspace(w)
		}
		return err
	}
	return nil
}

// handleFrame handles one frame from an agent. It never blocks.
func (l *leader) handleFrame(ctx context.Context, session string, conn wire.Conn, f *wire.Frame) {
	switch {
	case f.Request != nil:
		l.handleRequest(session, conn, f.Request)
	case f.Select != nil:
		l.Agents.handleSelect(session, f.Select)
	case f.Unblock != nil:
		l.Agents.unblock(session, f.Unblock)
	case f.StreamDemand != nil:
		l.Agents.HandleStreamDemand(session, conn, f.StreamDemand)
	case f.Terminated != nil:
		l.Agents.handleTerminated(session, f.Terminated)
	case f.Pong:
		l.Agents.handlePong(session, conn)
	case f.Check != nil:
		l.handleCheck(session, f)
	case f.PollResult != nil:
		l.poller.handleResult(session, f.PollResult)
	case f.ProbeResult != nil:
		l.poller.handleProbeResult(session, f.ProbeResult)
	case f.Renew != nil:
		l.Agents.recordMemoryReport(session, f.Renew.Memory)
		l.Agents.recordPressure(session, f.Renew.UnderPressure)
		receivedAt := l.Uptime()
		go func() {
			if l.confirmLease(ctx) == nil && l.Agents.recordRenewal(session, receivedAt) {
				conn.Send(&wire.Frame{Renewed: &wire.Renew{Seq: f.Renew.Seq, SoleVoter: l.isLeaseFree(session)}})
			}
		}()
	default:
		l.Log.Debug("ignoring a frame from a newer version", "session", session)
	}
}

// handleRequest queues an agent's request and sends the reply once the request is decided.
func (l *leader) handleRequest(session string, conn wire.Conn, req *wire.Request) {
	respond := func(reply core.Reply, err error) {
		if err == nil { // otherwise the leadership is ending; the agent retries with the next leader
			conn.Send(&wire.Frame{Response: &wire.Response{ID: req.ID, Reply: reply}})
		}
	}
	r, err := scheduler.DecodeRequest(req.Body)
	if err != nil {
		respond(core.Reply{Err: &core.Error{Code: core.CodeBadRequest, Message: err.Error()}}, nil)
		return
	}
	if _, ok := r.(*sessions.UpdateSession); ok {
		send := respond
		respond = func(reply core.Reply, err error) {
			send(reply, err)
			l.Agents.refreshTargets(session)
			l.kick()
		}
	}
	if undo, ok := r.(*once.UndoOnceInTask); ok && l.AuditUndo != nil {
		send := respond
		respond = func(reply core.Reply, err error) {
			go func() { // the reply waits for the disk, but the leader must not
				if err == nil && reply.Err == nil {
					l.AuditUndo(undo, reply.To(undo).Response)
				}
				send(reply, err)
			}()
		}
	}
	if err := l.enqueue(&pending{request: r, done: respond, piggybacks: l.canPiggyback(session, r)}, false); err != nil {
		conn.Close()
	}
}
