package transport

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	maxPending    = 64              // maximum pending requests per node
	redialAfter   = 3 * time.Second // reconnect to a node that has not responded for this long
	redialBackoff = 50 * time.Millisecond
)

// RPCClient sends RPCs to other nodes over persistent connections.
type RPCClient struct {
	dialer Dialer
	lookup func(id string) (string, bool)
	wg     sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	targets map[string]*target
	closed  bool
}

// NewRPCClient returns an RPCClient, which must be stopped. lookup returns the current address of a
// node's peer port.
func NewRPCClient(d Dialer, lookup func(id string) (addr string, ok bool)) *RPCClient {
	return &RPCClient{dialer: d, lookup: lookup, targets: map[string]*target{}}
}

// Stop closes the connections and waits for their goroutines to exit.
func (c *RPCClient) Stop() {
	c.mu.Lock()
	c.closed = true
	for _, t := range c.targets {
		t.drop()
	}
	c.mu.Unlock()
	c.wg.Wait()
}

// Call sends a request to one node and decodes the reply into response. Both are JSON objects. The
// response belongs to this specific request, so it was produced after Call was invoked.
func (c *RPCClient) Call(ctx context.Context, id string, request, response any) error {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return net.ErrClosed
	}
	t, ok := c.targets[id]
	if !ok {
		t = &target{client: c, id: id, dialing: make(chan struct{}, 1)}
		c.targets[id] = t
	}
	c.mu.Unlock()
	conn, err := t.connect(ctx)
	if err != nil {
		return err
	}
	body, err := conn.roundTrip(ctx, request)
	if err == nil {
		err = json.Unmarshal(body, response)
	}
	if err != nil {
		return fmt.Errorf("call node %s: %w", id, err)
	}
	return nil
}

// target is a node to which requests are sent.
type target struct {
	client  *RPCClient
	id      string
	dialing chan struct{} // full while a dial is in progress

	mu          sync.Mutex // guards the fields below
	conn        *rpcConn
	lastDialAt  time.Time
	lastDialErr error
}

func (t *target) drop() {
	t.mu.Lock()
	conn := t.conn
	t.mu.Unlock()
	if conn != nil {
		conn.fail(net.ErrClosed)
	}
}

func (t *target) cachedConn() (*rpcConn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.conn != nil && t.conn.alive() {
		return t.conn, nil
	}
	if t.lastDialErr != nil && time.Since(t.lastDialAt) < redialBackoff {
		return nil, t.lastDialErr
	}
	return nil, nil
}

func (t *target) connect(ctx context.Context) (*rpcConn, error) {
	if conn, err := t.cachedConn(); conn != nil || err != nil {
		return conn, err
	}
	select {
	case t.dialing <- struct{}{}:
		defer func() { <-t.dialing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if conn, err := t.cachedConn(); conn != nil || err != nil {
		return conn, err
	}
	conn, err := t.dial(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn, t.lastDialErr, t.lastDialAt = conn, err, time.Now()
	return conn, err
}

func (t *target) dial(ctx context.Context) (*rpcConn, error) {
	addr, ok := t.client.lookup(t.id)
	if !ok {
		return nil, fmt.Errorf("no known address for node %s: gossip has not seen it", t.id)
	}
	c, err := t.client.dialer.dial(ctx, t.id, addr, protoRPC)
	if err != nil {
		return nil, err
	}
	rc := &rpcConn{conn: c, pending: map[uint64]chan []byte{}}
	t.client.mu.Lock()
	defer t.client.mu.Unlock()
	if t.client.closed {
		c.Close()
		return nil, net.ErrClosed
	}
	t.client.wg.Go(rc.read)
	return rc, nil
}

// rpcConn is one connection with its pending requests.
type rpcConn struct {
	conn net.Conn
	wmu  sync.Mutex // held while a frame is written

	mu           sync.Mutex // guards the fields below
	seq          uint64
	pending      map[uint64]chan []byte
	waitingSince time.Time // start of the wait for the next response; zero after each response
	err          error
}

func (c *rpcConn) alive() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err == nil
}

func (c *rpcConn) roundTrip(ctx context.Context, request any) ([]byte, error) {
	ch := make(chan []byte, 1)
	c.mu.Lock()
	if c.err != nil || len(c.pending) >= maxPending {
		defer c.mu.Unlock()
		return nil, errors.Join(c.err, errors.New("the connection is closed or has too many pending requests"))
	}
	if c.waitingSince.IsZero() {
		c.waitingSince = time.Now()
	}
	c.seq++
	seq := c.seq
	c.pending[seq] = ch
	c.mu.Unlock()

	c.wmu.Lock()
	c.conn.SetWriteDeadline(time.Now().Add(time.Second))
	err := writeNumbered(c.conn, seq, request)
	c.wmu.Unlock()
	if err != nil {
		c.fail(err)
		return nil, err
	}
	select {
	case response, ok := <-ch:
		if !ok {
			return nil, errors.New("the connection closed before the response arrived")
		}
		return response, nil
	case <-ctx.Done():
		c.abandon(seq)
		return nil, ctx.Err()
	}
}

// abandon drops one pending request. If the node has been unresponsive for too long, it closes the
// connection, so that the next connection uses the node's current address.
func (c *rpcConn) abandon(seq uint64) {
	c.mu.Lock()
	delete(c.pending, seq)
	unresponsive := !c.waitingSince.IsZero() && time.Since(c.waitingSince) > redialAfter
	c.mu.Unlock()
	if unresponsive {
		c.fail(errors.New("timed out waiting for a response"))
	}
}

func (c *rpcConn) read() {
	r := bufio.NewReader(c.conn)
	for {
		seq, response, err := readNumbered(r)
		if err != nil {
			c.fail(err)
			return
		}
		c.mu.Lock()
		c.waitingSince = time.Time{}
		ch, ok := c.pending[seq]
		delete(c.pending, seq)
		c.mu.Unlock()
		if ok {
			ch <- response
		}
	}
}

func (c *rpcConn) fail(err error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = err
		for seq, ch := range c.pending {
			delete(c.pending, seq)
			close(ch)
		}
	}
	c.mu.Unlock()
	c.conn.Close()
}
