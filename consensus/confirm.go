package consensus

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Confirmation is the result of a term check with a majority of the voters.
type Confirmation struct {
	Term uint64 // this node was the leader in Term after ConfirmTerm was called
}

// confirmer verifies with a majority of the voters that a term is still current (DESIGN.md 4). One
// round is in progress at a time. Callers that arrive meanwhile share the next round, so every
// confirmation that counts for a caller was given after its call. A voter that reports term T after
// the call has not yet voted for a later leader, and no later leader can be elected without a
// member of that majority.
type confirmer struct {
	self        string
	leadingTerm func() (term uint64, ok bool)
	voters      func() []string
	query       func(ctx context.Context, id string, term uint64) (rpcResponse, error)
	timeout     time.Duration // per round

	wake chan struct{} // capacity 1
	wg   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	waiters []chan confirmResult
	closed  bool
}

type confirmResult struct {
	Confirmation
	err error
}

// start runs rounds in the background until ctx is done.
func (c *confirmer) start(ctx context.Context) {
	c.wg.Add(1)
	go func() {
		defer c.wg.Done()
		for {
			select {
			case <-c.wake:
				c.serve(ctx)
			case <-ctx.Done():
				c.mu.Lock()
				c.closed = true
				c.mu.Unlock()
				c.notifyAll(confirmResult{err: ErrStopped})
				return
			}
		}
	}()
}

func (c *confirmer) takeWaiters() []chan confirmResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	callers := c.waiters
	c.waiters = nil
	return callers
}

func (c *confirmer) notifyAll(r confirmResult) {
	for _, ch := range c.takeWaiters() {
		ch <- r
	}
}

// serve runs one round for the waiting callers. Correctness depends on taking the callers before
// querying the voters.
func (c *confirmer) serve(ctx context.Context) {
	callers := c.takeWaiters()
	if len(callers) == 0 {
		return
	}
	conf, err := c.round(ctx)
	for _, ch := range callers {
		ch <- confirmResult{conf, err}
	}
}

// confirm waits for a round that begins after it was called.
func (c *confirmer) confirm(ctx context.Context) (Confirmation, error) {
	ch := make(chan confirmResult, 1)
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return Confirmation{}, ErrStopped
	}
	c.waiters = append(c.waiters, ch)
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
	select {
	case r := <-ch:
		return r.Confirmation, r.err
	case <-ctx.Done():
		return Confirmation{}, fmt.Errorf("%w: %w", ErrNoQuorum, ctx.Err())
	}
}

func (c *confirmer) round(ctx context.Context) (Confirmation, error) {
	term, ok := c.leadingTerm()
	if !ok {
		return Confirmation{}, ErrNotLeader
	}
	voters := c.voters()
	quorum := len(voters)/2 + 1
	acks := 0
	responses := make(chan rpcResponse, len(voters))
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pending := 0
	for _, id := range voters {
		if id == c.self {
			acks++
			continue
		}
		pending++
		c.wg.Add(1)
		go func() {
			defer c.wg.Done()
			resp, err := c.query(ctx, id, term)
			if err != nil {
				resp = rpcResponse{}
			}
			responses <- resp
		}()
	}
	for ; acks < quorum && acks+pending >= quorum; pending-- {
		resp := <-responses
		if resp.Term > term {
			return Confirmation{}, ErrNotLeader
		}
		if resp.OK && resp.Term == term {
			acks++
		}
	}
	if acks < quorum {
		return Confirmation{}, ErrNoQuorum
	}
	if current, ok := c.leadingTerm(); !ok || current != term {
		return Confirmation{}, ErrNotLeader
	}
	return Confirmation{Term: term}, nil
}
