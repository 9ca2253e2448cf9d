package peers

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// askTimeout is how long a request of a client may take to find a leader that decides it.
const askTimeout = 10 * time.Second

// leaderless is how long there may be no leader before a request is given up. An election takes well below a second, so by then there is no majority.
const leaderless = 3 * time.Second

// ErrNoQuorum means that no leader with a majority could be reached in time. The request may have been decided or not. If it is repeated with the same
// id, it is done once.
var ErrNoQuorum error = apitype.NoQuorum()

// Router sends requests and questions for a read index to the leader, whichever node that is.
type Router struct {
	Host   leader.RaftHost
	Local  *leader.Coordinator
	Client *Client
	Store  *state.Store
	Log    hclog.Logger
	// Lag is the error of a read when this node is behind.
	Lag func() error
	// late is an index that this node did not reach in time. Until it does, reads do not wait for it.
	late atomic.Uint64
	open sync.WaitGroup // connections that Open gave
}

// Decide submits a request and waits for the answer. It repeats the request until a leader answers; the scheduler recognises repeats.
func (r *Router) Decide(ctx context.Context, q scheduler.Request) (scheduler.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	body, err := scheduler.EncodeRequest(q)
	if err != nil {
		return scheduler.Reply{}, err
	}
	var reply scheduler.Reply
	err = r.untilLed(ctx, func(ctx context.Context, id string, self bool) (err error) {
		reply = scheduler.Reply{}
		if self {
			reply, err = r.Local.Decide(ctx, q)
			return err
		}
		return r.Client.Call(ctx, id, pathRequest, body, &reply)
	})
	return reply, err
}

// ReadIndex gives an index. A read at that index or later sees everything that was answered before the call.
func (r *Router) ReadIndex(ctx context.Context) (index uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	err = r.untilLed(ctx, func(ctx context.Context, id string, self bool) (err error) {
		if self {
			index, err = r.Local.ReadIndex(ctx)
			return err
		}
		return r.Client.Call(ctx, id, pathReadIndex, nil, &index)
	})
	return index, err
}

// catchUp is how long a read waits for this node to apply what the leader has. An entry takes milliseconds.
const catchUp = time.Second

// Linear gives a view that contains everything that was answered before the call. It fails soon when this node is behind.
func (r *Router) Linear(ctx context.Context) (*state.View, error) {
	index, err := r.ReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	patience := catchUp
	if r.late.Load() > r.Store.Index() {
		patience = 0
	}
	wait, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := r.Store.WaitIndex(wait, index); err != nil {
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil, ctx.Err()
		}
		r.late.Store(index)
		return nil, r.Lag()
	}
	return r.Store.View(), nil
}

// untilLed calls try with the id of the leader until it succeeds. It repeats errors that another leader or a later try may not have, and returns the
// others. A try ends when another node leads, so a leader that hangs does not hold up the caller.
func (r *Router) untilLed(ctx context.Context, try func(ctx context.Context, id string, self bool) error) error {
	wait := 5 * time.Millisecond
	led := time.Now()
	for {
		id, _, self := r.Host.Leader()
		if id == "" && time.Since(led) > leaderless {
			return ErrNoQuorum
		}
		if id != "" {
			led = time.Now()
			attempt, cancel := context.WithCancel(ctx)
			stop := context.AfterFunc(r.Host.LedBy(id), cancel)
			err := try(attempt, id, self)
			stop()
			cancel()
			if err == nil || ctx.Err() == nil && final(err, self) {
				return err
			}
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		if ctx.Err() != nil {
			return ErrNoQuorum
		}
		wait = min(2*wait, 100*time.Millisecond)
	}
}

// final tells whether another try would give the same error.
func final(err error, self bool) bool {
	var refused *peerError
	if errors.Is(err, leader.ErrOverloaded) || errors.As(err, &refused) {
		return true
	}
	return self && !leader.NoQuorum(err) && !errors.Is(err, consensus.ErrStopped) && !errors.Is(err, context.Canceled)
}

// Open opens the connection of an agent to the leader, over memory if this node leads.
func (r *Router) Open(ctx context.Context) (wire.Conn, error) {
	id, _, self := r.Host.Leader()
	if id == "" {
		return nil, ErrNoQuorum
	}
	if !self {
		s, err := wire.Dial(ctx, &http.Client{Transport: r.Client.client.Transport}, urlOf(id, pathStream, nil))
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(r.Host.LedBy(id), s.Cut) // a leader that hangs does not end its connections
		r.open.Go(func() { <-s.Done(); stop() })
		return s, nil
	}
	if r.Local.Leader() == nil {
		return nil, leader.ErrNotLeading
	}
	mine, theirs := wire.Pipe()
	r.open.Go(func() {
		if err := r.Local.ServeConn(context.WithoutCancel(ctx), theirs); err != nil {
			r.Log.Debug("stream of the own agent ended", "error", err)
		}
	})
	return mine, nil
}

// Wait returns when all connections that Open gave have ended.
func (r *Router) Wait() { r.open.Wait() }
