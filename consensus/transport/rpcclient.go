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
	maxPending  = 64              // maximum unanswered questions per node
	redialAfter = 3 * time.Second // reconnect to a node that has left questions unanswered this long
	redialPause = 50 * time.Millisecond
)

// RPCClient sends questions (RPCs) to other nodes over persistent connections.
type RPCClient struct {
	dialer Dialer
	lookup func(id string) (string, bool)
	wg     sync.WaitGroup

	mu      sync.Mutex // guards the rest
	targets map[string]*target
	closed  bool
}

// NewRPCClient returns an RPCClient, which must be stopped. lookup returns the current address of a
// node's peer port.
func NewRPCClient(d Dialer, lookup func(id string) (addr string, ok bool)) *RPCClient {
	return &RPCClient{dialer: d, lookup: lookup, targets: map[string]*target{}}
}

// Stop closes the connections and waits for their goroutines to exit.
func (a *RPCClient) Stop() {
	a.mu.Lock()
	a.closed = true
	for _, t := range a.targets {
		t.drop()
	}
	a.mu.Unlock()
	a.wg.Wait()
}

// Call sends a question to one node and decodes the response into answer. Both are JSON objects.
// The response is to this specific question, so it was produced after Call was invoked.
func (a *RPCClient) Call(ctx context.Context, id string, question, answer any) error {
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		return net.ErrClosed
	}
	t, ok := a.targets[id]
	if !ok {
		t = &target{a: a, id: id, dialing: make(chan struct{}, 1)}
		a.targets[id] = t
	}
	a.mu.Unlock()
	l, err := t.connected(ctx)
	if err != nil {
		return err
	}
	body, err := l.roundTrip(ctx, question)
	if err == nil {
		err = json.Unmarshal(body, answer)
	}
	if err != nil {
		return fmt.Errorf("call node %s: %w", id, err)
	}
	return nil
}

// target is a node to which questions are sent.
type target struct {
	a       *RPCClient
	id      string
	dialing chan struct{} // full while a dial is in progress

	mu      sync.Mutex // guards the rest
	conn    *rpcConn
	failed  time.Time
	failure error
}

func (t *target) drop() {
	t.mu.Lock()
	l := t.conn
	t.mu.Unlock()
	if l != nil {
		l.fail(net.ErrClosed)
	}
}

func (t *target) usable() (*rpcConn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.conn != nil && t.conn.alive() {
		return t.conn, nil
	}
	if t.failure != nil && time.Since(t.failed) < redialPause {
		return nil, t.failure
	}
	return nil, nil
}

func (t *target) connected(ctx context.Context) (*rpcConn, error) {
	if l, err := t.usable(); l != nil || err != nil {
		return l, err
	}
	select {
	case t.dialing <- struct{}{}:
		defer func() { <-t.dialing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l, err := t.usable(); l != nil || err != nil {
		return l, err
	}
	l, err := t.dial(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn, t.failure, t.failed = l, err, time.Now()
	return l, err
}

func (t *target) dial(ctx context.Context) (*rpcConn, error) {
	addr, ok := t.a.lookup(t.id)
	if !ok {
		return nil, fmt.Errorf("no known address for node %s: gossip has not seen it", t.id)
	}
	c, err := t.a.dialer.dial(ctx, t.id, addr, protoQuestion)
	if err != nil {
		return nil, err
	}
	l := &rpcConn{conn: c, pending: map[uint64]chan []byte{}}
	t.a.mu.Lock()
	defer t.a.mu.Unlock()
	if t.a.closed {
		c.Close()
		return nil, net.ErrClosed
	}
	t.a.wg.Go(l.read)
	return l, nil
}

// rpcConn is one connection with its pending questions.
type rpcConn struct {
	conn net.Conn
	wmu  sync.Mutex // held while a frame is written

	mu           sync.Mutex // guards the rest
	seq          uint64
	pending      map[uint64]chan []byte
	waitingSince time.Time // start of the wait for the next answer; zero after each answer
	err          error
}

func (l *rpcConn) alive() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err == nil
}

func (l *rpcConn) roundTrip(ctx context.Context, question any) ([]byte, error) {
	ch := make(chan []byte, 1)
	l.mu.Lock()
	if l.err != nil || len(l.pending) >= maxPending {
		defer l.mu.Unlock()
		return nil, errors.Join(l.err, errors.New("the connection is closed or has too many pending requests"))
	}
	if l.waitingSince.IsZero() {
		l.waitingSince = time.Now()
	}
	l.seq++
	seq := l.seq
	l.pending[seq] = ch
	l.mu.Unlock()

	l.wmu.Lock()
	l.conn.SetWriteDeadline(time.Now().Add(time.Second))
	err := writeNumbered(l.conn, seq, question)
	l.wmu.Unlock()
	if err != nil {
		l.fail(err)
		return nil, err
	}
	select {
	case answer, ok := <-ch:
		if !ok {
			return nil, errors.New("the connection closed before the response arrived")
		}
		return answer, nil
	case <-ctx.Done():
		l.forget(seq)
		return nil, ctx.Err()
	}
}

// forget abandons one question. If the node has been silent for too long, it closes the connection,
// so that the next one uses the node's current address.
func (l *rpcConn) forget(seq uint64) {
	l.mu.Lock()
	delete(l.pending, seq)
	silent := !l.waitingSince.IsZero() && time.Since(l.waitingSince) > redialAfter
	l.mu.Unlock()
	if silent {
		l.fail(errors.New("timed out waiting for a response"))
	}
}

func (l *rpcConn) read() {
	r := bufio.NewReader(l.conn)
	for {
		seq, answer, err := readNumbered(r)
		if err != nil {
			l.fail(err)
			return
		}
		l.mu.Lock()
		l.waitingSince = time.Time{}
		ch, ok := l.pending[seq]
		delete(l.pending, seq)
		l.mu.Unlock()
		if ok {
			ch <- answer
		}
	}
}

func (l *rpcConn) fail(err error) {
	l.mu.Lock()
	if l.err == nil {
		l.err = err
		for seq, ch := range l.pending {
			delete(l.pending, seq)
			close(ch)
		}
	}
	l.mu.Unlock()
	l.conn.Close()
}
