// Package transport connects the nodes of a mesh. Nodes authenticate with the secret of their mesh,
// and one port carries Raft, RPCs and HTTP between them.
package transport

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// maxHandshakes limits the number of handshakes in progress. Above this limit, each new connection
// closes the oldest one. A legitimate handshake takes one round trip, so it finishes long before
// that many others arrive.
const maxHandshakes = 256

// acceptTimeout is how long a connection waits to be accepted. Raft accepts none until it is active
// (see StreamLayer), and its callers time out sooner than this and retry.
const acceptTimeout = 30 * time.Second

// evictInterval is how often the mux checks whether a connected node has been removed from the
// mesh.
const evictInterval = time.Second

// Mux shares one listener among Raft, quorum RPCs and HTTP, for the nodes of one mesh. It owns
// every connection that it has accepted, and Stop closes them.
type Mux struct {
	ln      net.Listener
	creds   *Credentials
	removed func(node string) bool // see SetRemovedFunc; nil = none
	logger  hclog.Logger
	subs    map[string]*subListener
	done    chan struct{} // closed by Stop
	wg      sync.WaitGroup

	mu          sync.Mutex // guards the fields below
	conns       map[*muxConn]struct{}
	handshaking []*muxConn // the conns that are not authenticated yet, oldest first
	started     bool
	stopped     bool
}

// NewMux returns a Mux that takes ownership of ln, the peer port of the node identified by creds.
// It accepts nothing until Start.
func NewMux(ln net.Listener, creds *Credentials, logger hclog.Logger) *Mux {
	m := &Mux{ln: ln, creds: creds, logger: logger.Named("mux"), subs: map[string]*subListener{}, done: make(chan struct{}), conns: map[*muxConn]struct{}{}}
	for _, proto := range []string{protoRaft, protoRPC, protoHTTP} {
		m.subs[proto] = &subListener{addr: ln.Addr(), conns: make(chan net.Conn), done: make(chan struct{})}
	}
	return m
}

// HTTP returns the listener for HTTP between nodes.
func (m *Mux) HTTP() net.Listener { return m.subs[protoHTTP] }

// Addr returns the address on which the mux listens.
func (m *Mux) Addr() net.Addr { return m.ln.Addr() }

// SetRemovedFunc sets the function that reports whether a node has been removed from the mesh. The
// mux refuses such nodes. It must be called before Start.
func (m *Mux) SetRemovedFunc(removed func(node string) bool) { m.removed = removed }

// Dialer returns a Dialer that connects on behalf of this node.
func (m *Mux) Dialer(network Network) Dialer { return Dialer{network, m.creds} }

// Start starts accepting connections.
func (m *Mux) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.started || m.stopped {
		return
	}
	m.started = true
	m.wg.Go(m.accept)
	m.wg.Go(m.evictRemoved)
}

// Stop closes the listener and all connections, and waits for their goroutines to exit. It is
// idempotent.
func (m *Mux) Stop() {
	m.mu.Lock()
	if !m.stopped {
		close(m.done)
	}
	m.stopped = true
	open := make([]*muxConn, 0, len(m.conns))
	for c := range m.conns {
		open = append(open, c)
	}
	m.mu.Unlock()
	m.ln.Close()
	for _, s := range m.subs {
		s.Close()
	}
	for _, c := range open {
		c.Close()
	}
	m.wg.Wait()
}

func (m *Mux) accept() {
	delay := 5 * time.Millisecond
	for {
		conn, err := m.ln.Accept()
		m.mu.Lock()
		if m.stopped {
			m.mu.Unlock()
			if err == nil {
				conn.Close()
			}
			return
		}
		if err != nil {
			// Usually out of file descriptors: back off instead of spinning.
			m.mu.Unlock()
			m.logger.Warn("cannot accept a connection", "error", err)
			select {
			case <-m.done:
			case <-time.After(delay):
			}
			delay = min(2*delay, time.Second)
			continue
		}
		delay = 5 * time.Millisecond
		c := &muxConn{Conn: conn, m: m}
		m.conns[c] = struct{}{}
		m.handshaking = append(m.handshaking, c)
		var oldest *muxConn
		if len(m.handshaking) > maxHandshakes {
			oldest = m.handshaking[0]
		}
		m.wg.Add(1)
		m.mu.Unlock()
		if oldest != nil {
			oldest.Close()
		}
		go m.route(c)
	}
}

// route performs the handshake and passes the connection to the listener for its protocol.
func (m *Mux) route(c *muxConn) {
	defer m.wg.Done()
	c.SetDeadline(time.Now().Add(handshakeTimeout))
	conn, proto, err := m.handshake(c)
	if err != nil {
		m.logger.Debug("a connection was refused", "remote", c.RemoteAddr().String(), "error", err)
		c.Close()
		return
	}
	c.SetDeadline(time.Time{})
	m.mu.Lock()
	m.endHandshake(c)
	if proto != protoRPC { // RPCs are refused individually, so that the node can detect its removal
		c.node = Caller(conn)
	}
	m.mu.Unlock()
	sub := m.subs[proto]
	select {
	case sub.conns <- conn:
	case <-sub.done:
		conn.Close()
	case <-time.After(acceptTimeout):
		conn.Close()
	}
}

var errUnknownCaller = errors.New("the caller sent neither a TLS handshake nor a presigned request from this mesh")

// handshake authenticates a connection, and returns it with the protocol that it carries.
func (m *Mux) handshake(c net.Conn) (net.Conn, string, error) {
	var first [1]byte
	if _, err := io.ReadFull(c, first[:]); err != nil {
		return nil, "", err
	}
	switch first[0] {
	case presignedMagic:
		request, err := m.creds.readPresigned(c)
		return &presignedConn{Conn: c, request: bytes.NewReader(request)}, protoHTTP, err
	case tlsHandshakeByte:
		node := ""
		raw := &coalescingConn{Conn: &peekedConn{Conn: c, first: first[:]}}
		conn := tls.Server(raw, m.creds.config(func(caller string) error { node = caller; return nil }, protoRaft, protoRPC, protoHTTP))
		if err := conn.Handshake(); err != nil {
			return nil, "", err
		}
		proto := conn.ConnectionState().NegotiatedProtocol
		if proto != protoRPC && m.isRemoved(node) {
			return nil, "", fmt.Errorf("node %s was removed from the mesh", node)
		}
		peer, err := m.creds.newPeerConn(conn, raw)
		return peer, proto, err
	}
	return nil, "", errUnknownCaller
}

func (m *Mux) isRemoved(node string) bool { return m.removed != nil && m.removed(node) }

// evictRemoved closes the connections of nodes that are removed while they are connected.
func (m *Mux) evictRemoved() {
	ticker := time.NewTicker(evictInterval)
	defer ticker.Stop()
	for {
		select {
		case <-m.done:
			return
		case <-ticker.C:
		}
		callers := map[string][]*muxConn{}
		m.mu.Lock()
		for c := range m.conns {
			if c.node != "" {
				callers[c.node] = append(callers[c.node], c)
			}
		}
		m.mu.Unlock()
		for node, conns := range callers {
			if !m.isRemoved(node) {
				continue
			}
			for _, c := range conns {
				c.Close()
			}
		}
	}
}

// endHandshake removes c from the list of unauthenticated connections. The caller must hold mu.
func (m *Mux) endHandshake(c *muxConn) {
	if i := slices.Index(m.handshaking, c); i >= 0 {
		m.handshaking = slices.Delete(m.handshaking, i, i+1)
	}
}

type muxConn struct {
	net.Conn
	m    *Mux
	node string // the caller, once authenticated; guarded by m.mu
}

func (c *muxConn) Close() error {
	c.m.mu.Lock()
	delete(c.m.conns, c)
	c.m.endHandshake(c)
	c.m.mu.Unlock()
	return c.Conn.Close()
}

// peekedConn replays the bytes that were already read from a connection.
type peekedConn struct {
	net.Conn
	first []byte
}

func (c *peekedConn) Read(b []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// subListener is the listener for one protocol.
type subListener struct {
	addr  net.Addr
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

var _ net.Listener = (*subListener)(nil)

func (s *subListener) Accept() (net.Conn, error) {
	select {
	case <-s.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

func (s *subListener) Close() error {
	s.once.Do(func() { close(s.done) })
	return nil
}

func (s *subListener) Addr() net.Addr { return s.addr }
