package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// StreamLayer carries Raft over the peer port. A server's Raft address is its ID, and its current
// network address is looked up on each dial, so a whole cluster can move without a configuration
// change. TLS authenticates both nodes. Each connection begins with a hello that names the cluster,
// because several clusters may share a secret.
//
// It starts out passive: Raft gets no connections, in either direction, until Activate.
type StreamLayer struct {
	cluster     func() string
	sub         net.Listener
	dialer      Dialer
	lookup      func(id string) (string, bool)
	isKnownPeer func(id string) bool
	active      chan struct{} // closed by Activate
	done        chan struct{} // closed by Close

	mu     sync.Mutex // guards the fields below
	conns  map[*streamConn]struct{}
	closed bool
}

var _ raft.StreamLayer = (*StreamLayer)(nil)

// Raft returns the StreamLayer of this node. cluster returns the ID of the node's cluster, lookup
// returns the current address of a node's peer port, and isKnownPeer reports whether a node may
// send Raft RPCs to this one.
func (m *Mux) Raft(network Network, cluster func() string, lookup func(id string) (addr string, ok bool), isKnownPeer func(id string) bool) *StreamLayer {
	return &StreamLayer{
		cluster: cluster, sub: m.subs[protoRaft], dialer: m.Dialer(network), lookup: lookup, isKnownPeer: isKnownPeer,
		active: make(chan struct{}), done: make(chan struct{}), conns: map[*streamConn]struct{}{},
	}
}

func (s *StreamLayer) Accept() (net.Conn, error) {
	c, err := s.sub.Accept()
	if err != nil {
		return nil, err
	}
	select {
	case <-s.active:
		return s.track(c, true)
	case <-s.done:
		c.Close()
		return nil, net.ErrClosed
	}
}

// Activate lets Raft connections through. It must be called only once.
func (s *StreamLayer) Activate() { close(s.active) }

// Passive reports whether Activate has not been called yet.
func (s *StreamLayer) Passive() bool {
	select {
	case <-s.active:
		return false
	default:
		return true
	}
}

func (s *StreamLayer) Addr() net.Addr { return idAddr(s.dialer.node) }

func (s *StreamLayer) Dial(id raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.Passive() {
		return nil, errors.New("this node is passive until the other voters have reported the progress they observed for it")
	}
	addr, ok := s.lookup(string(id))
	if !ok {
		return nil, fmt.Errorf("no known address for node %s: gossip has not seen it", id)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := s.dialer.dial(ctx, string(id), addr, protoRaft)
	if err != nil {
		return nil, err
	}
	c.SetWriteDeadline(time.Now().Add(timeout))
	if err := writeFrame(c, hello{Cluster: s.cluster()}); err != nil {
		c.Close()
		return nil, fmt.Errorf("send the cluster ID to node %s: %w", id, err)
	}
	c.SetWriteDeadline(time.Time{})
	return s.track(c, false)
}

// hello is the first frame of a Raft connection.
type hello struct {
	Cluster string `json:"cluster"`
}

// check refuses a caller that belongs to another cluster.
func (s *StreamLayer) check(caller string, h hello) error {
	if local := s.cluster(); h.Cluster != local {
		return fmt.Errorf("node %s belongs to cluster %q, but this node belongs to %q", caller, h.Cluster, local)
	}
	if !s.isKnownPeer(caller) {
		return fmt.Errorf("calling node %s is neither in the configuration nor a gossip member", caller)
	}
	return nil
}

func (s *StreamLayer) track(c net.Conn, helloPending bool) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		c.Close()
		return nil, net.ErrClosed
	}
	t := &streamConn{Conn: c, s: s, helloPending: helloPending}
	s.conns[t] = struct{}{}
	return t, nil
}

// Close closes the listener and all connections. Raft's transport would leave inbound and outbound
// connections open.
func (s *StreamLayer) Close() error {
	s.mu.Lock()
	if !s.closed {
		close(s.done)
	}
	s.closed = true
	open := make([]*streamConn, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	s.sub.Close()
	for _, c := range open {
		c.Close()
	}
	return nil
}

type streamConn struct {
	net.Conn
	s            *StreamLayer
	helloPending bool // the hello has not been read yet; owned by the single reader
}

func (c *streamConn) Read(b []byte) (int, error) {
	if c.helloPending {
		var h hello
		c.Conn.SetReadDeadline(time.Now().Add(handshakeTimeout))
		if err := readFrame(c.Conn, &h); err != nil {
			return 0, fmt.Errorf("read the cluster ID from node %s: %w", Caller(c.Conn), err)
		}
		if err := c.s.check(Caller(c.Conn), h); err != nil {
			return 0, err
		}
		c.Conn.SetReadDeadline(time.Time{})
		c.helloPending = false
	}
	return c.Conn.Read(b)
}

func (c *streamConn) Close() error {
	c.s.mu.Lock()
	delete(c.s.conns, c)
	c.s.mu.Unlock()
	return c.Conn.Close()
}

// idAddr is a node ID used as a net.Addr.
type idAddr string

func (a idAddr) Network() string { return "node" }
func (a idAddr) String() string  { return string(a) }
