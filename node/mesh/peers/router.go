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
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// requestTimeout is how long a client's request may take to reach a leader that decides it.
const requestTimeout = 10 * time.Second

// leaderlessTimeout is how long a request waits while there is no leader. An election takes well
// under a second, so exceeding this timeout means that there is no quorum.
const leaderlessTimeout = 3 * time.Second

// ErrNoQuorum is returned when no leader with a majority could be reached in time. The request may
// or may not have been decided. Retrying it with the same ID applies it only once.
var ErrNoQuorum error = apitype.NoQuorum()

// Router sends requests and read index queries to the current leader.
type Router struct {
	Host   leader.RaftHost
	Local  *leader.Coordinator
	Client *Client
	Store  *state.Store
	Log    hclog.Logger
	// LagError returns the error for a read when this node is behind.
	LagError func() error
	// missedIndex is an index that this node did not reach in time. Until the node reaches it,
	// reads do not wait.
	missedIndex atomic.Uint64
	openConns   sync.WaitGroup // connections returned by Open
}

// Decide submits a request and waits for the reply. It retries until a leader responds; the
// scheduler deduplicates retries. Its errors are those of DecideWith.
func (r *Router) Decide(ctx context.Context, req core.Request) (core.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := scheduler.EncodeRequest(req)
	if err != nil {
		return core.Reply{}, err
	}
	return r.DecideWith(ctx, func(ctx context.Context, id string, self bool) (reply core.Reply, err error) {
		if self {
			return r.Local.Decide(ctx, req)
		}
		err = r.Client.Call(ctx, id, pathRequest, body, &reply)
		return reply, err
	})
}

// ReadIndex returns an index such that a read at or after it sees everything that was acknowledged
// before the call.
func (r *Router) ReadIndex(ctx context.Context) (index uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err = r.retryOnLeader(ctx, func(ctx context.Context, id string, self bool) (err error) {
		if self {
			index, err = r.Local.ReadIndex(ctx)
			return err
		}
		return r.Client.Call(ctx, id, pathReadIndex, nil, &index)
	})
	return index, err
}

// catchUpTimeout is how long a read waits for this node to catch up with the leader. Applying an
// entry takes milliseconds.
const catchUpTimeout = time.Second

// LinearizableView returns a view for a linearizable read: it contains everything that was
// acknowledged before the call. It fails fast if this node is behind.
func (r *Router) LinearizableView(ctx context.Context) (*state.View, error) {
	index, err := r.ReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	timeout := catchUpTimeout
	if r.missedIndex.Load() > r.Store.Index() {
		timeout = 0
	}
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := r.Store.WaitIndex(waitCtx, index); err != nil {
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil, ctx.Err()
		}
		r.missedIndex.Store(index)
		return nil, r.LagError()
	}
	return r.Store.View(), nil
}

// retryOnLeader calls try with the leader's ID until it succeeds. It retries transient errors and
// returns permanent ones. An attempt is cancelled when the leader changes, so a hung leader does
// not block the caller.
func (r *Router) retryOnLeader(ctx context.Context, try func(ctx context.Context, id string, self bool) error) error {
	backoff := 5 * time.Millisecond
	leaderSeenAt := time.Now()
	for {
		id, _, self := r.Host.Leader()
		if id == "" && time.Since(leaderSeenAt) > leaderlessTimeout {
			return ErrNoQuorum
		}
		if id != "" {
			leaderSeenAt = time.Now()
			attemptCtx, cancel := context.WithCancel(ctx)
			stop := context.AfterFunc(r.Host.LeaderContext(id), cancel)
			err := try(attemptCtx, id, self)
			stop()
			cancel()
			if err == nil || ctx.Err() == nil && isPermanent(err, self) {
				return err
			}
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		if ctx.Err() != nil {
			return ErrNoQuorum
		}
		backoff = min(2*backoff, 100*time.Millisecond)
	}
}

// isPermanent reports whether a retry would fail with the same error.
func isPermanent(err error, self bool) bool {
	var refused *peerError
	if errors.Is(err, leader.ErrOverloaded) || errors.As(err, &refused) {
		return true
	}
	return self && !leader.IsNoQuorum(err) && !errors.Is(err, consensus.ErrStopped) && !errors.Is(err, context.Canceled)
}

// Open opens an agent's connection to the leader. If this node is the leader, the connection is an
// in-memory pipe.
func (r *Router) Open(ctx context.Context) (wire.Conn, error) {
	id, _, self := r.Host.Leader()
	if id == "" {
		return nil, ErrNoQuorum
	}
	if !self {
		s, err := wire.Dial(ctx, &http.Client{Transport: r.Client.client.Transport}, peerURL(id, pathStream, nil))
		if err != nil {
			return nil, err
		}
		stop := context.AfterFunc(r.Host.LeaderContext(id), s.Close) // a hung leader does not close its connections
		r.openConns.Go(func() { <-s.Done(); stop() })
		return s, nil
	}
	if r.Local.Leader() == nil {
		return nil, leader.ErrNotLeading
	}
	agentConn, leaderConn := wire.Pipe()
	r.openConns.Go(func() {
		if err := r.Local.ServeConn(context.WithoutCancel(ctx), leaderConn); err != nil {
			r.Log.Debug("local agent stream ended", "error", err)
		}
	})
	return agentConn, nil
}

// Wait blocks until all connections returned by Open have ended.
func (r *Router) Wait() { r.openConns.Wait() }
