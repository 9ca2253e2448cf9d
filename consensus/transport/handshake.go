package transport

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/oklog/ulid/v2"
)

// Nodes communicate over TLS 1.3. Both sides present a certificate of their mesh that identifies
// their node, and the negotiated protocol (ALPN) determines what the connection carries.
const (
	protoRaft = "coflux-raft"      // Raft's own RPC
	protoRPC  = "coflux-questions" // small RPCs with one response each: rpcclient.go
	protoHTTP = "coflux-http"      // HTTP between nodes
)

// tlsHandshakeByte is the first byte of a TLS handshake.
const tlsHandshakeByte byte = 0x16

// handshakeTimeout bounds a handshake, on both sides.
const handshakeTimeout = 5 * time.Second

// Credentials authenticate a node to the other nodes of its mesh, and verify their identities.
type Credentials struct {
	node string

	mu        sync.Mutex       // guards the fields below
	accepted  []acceptedSecret // the first one is presented to peers
	connected map[*peerConn]struct{}
}

// acceptedSecret is a secret that proves that a node belongs to the mesh.
type acceptedSecret struct {
	Secret
	authority   *trust.Authority
	certManager *trust.CertManager
}

// Authority returns the certificate authority of the mesh with this secret.
func (s Secret) Authority() (*trust.Authority, error) { return trust.NewAuthority(s.Key("authority")) }

// Credentials returns the credentials of the node with the given ID.
func (s Secrets) Credentials(node string) (*Credentials, error) {
	c := &Credentials{node: node, connected: map[*peerConn]struct{}{}}
	return c, c.SetSecrets(s)
}

// closeGrace is the grace period in which a connection can finish its in-flight requests before it
// is closed.
const closeGrace = 3 * time.Second

// SetSecrets replaces the secrets. After a grace period, it closes the connections of nodes that
// authenticated with a secret that is no longer accepted.
func (c *Credentials) SetSecrets(s Secrets) error {
	var current []acceptedSecret
	for _, secret := range s.Accepted() {
		authority, err := secret.Authority()
		if err != nil {
			return err
		}
		current = append(current, acceptedSecret{secret, authority, authority.NewCertManager(c.node, nil)})
	}
	c.mu.Lock()
	c.accepted = current
	var stale []*peerConn
	for conn := range c.connected {
		if !slices.ContainsFunc(current, func(a acceptedSecret) bool { return a.Secret == conn.secret }) {
			stale = append(stale, conn)
		}
	}
	c.mu.Unlock()
	time.AfterFunc(closeGrace, func() {
		for _, conn := range stale {
			conn.Close()
		}
	})
	return nil
}

func (c *Credentials) acceptedSecrets() []acceptedSecret {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.accepted
}

func (c *Credentials) certificate() (*tls.Certificate, error) {
	return c.acceptedSecrets()[0].certManager.Certificate(time.Now())
}

// identify returns the peer's node ID, and the secret that authenticates it.
func identify(state tls.ConnectionState, secrets []acceptedSecret) (node string, secret Secret, err error) {
	for _, a := range secrets {
		if node, err = a.authority.VerifyNode(state, time.Now()); err == nil {
			return node, a.Secret, nil
		}
	}
	return "", secret, err
}

// newPeerConn turns a TLS connection that has completed its handshake into a peerConn. It verifies
// the certificate again, because the secrets may have been replaced in the meantime.
func (c *Credentials) newPeerConn(conn *tls.Conn, raw *coalescingConn) (*peerConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	node, secret, err := identify(conn.ConnectionState(), c.accepted)
	if err != nil {
		return nil, err
	}
	p := &peerConn{Conn: conn, raw: raw, node: node, secret: secret, creds: c}
	c.connected[p] = struct{}{}
	return p, nil
}

// config returns the TLS configuration common to both sides of a connection. check accepts or
// rejects the peer.
func (c *Credentials) config(check func(node string) error, protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols,
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true, // connections are few and long-lived
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.certificate() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate() },
		ClientAuth:           tls.RequireAnyClientCert,
		InsecureSkipVerify:   true, // VerifyConnection verifies instead: nodes are identified by ID, not host name
		VerifyConnection: func(state tls.ConnectionState) error {
			node, _, err := identify(state, c.acceptedSecrets())
			if err != nil {
				return err
			}
			if state.NegotiatedProtocol == "" {
				return errors.New("the peer did not negotiate an application protocol")
			}
			return check(node)
		},
	}
}

// peerConn is a connection between two nodes after its handshake.
type peerConn struct {
	net.Conn                 // encrypted
	raw      *coalescingConn // the underlying connection
	node     string          // the peer's node ID
	secret   Secret          // the secret that authenticated it
	creds    *Credentials
}

func (c *peerConn) Write(b []byte) (int, error) {
	if len(b) <= maxRecordSize {
		return c.Conn.Write(b)
	}
	return c.raw.coalesce(c.Conn, b)
}

// Close closes the underlying connection. A TLS close would first send an alert, and block on a
// peer that is not reading. All messages between nodes are self-delimiting.
func (c *peerConn) Close() error {
	c.creds.mu.Lock()
	delete(c.creds.connected, c)
	c.creds.mu.Unlock()
	return c.raw.Close()
}

// Caller returns the ID of the node that opened a connection to the peer port. A presigned request
// has no caller.
func Caller(conn net.Conn) string {
	if c, ok := conn.(*peerConn); ok {
		return c.node
	}
	return ""
}

// Dialer opens connections to the peer ports of a mesh on behalf of one node.
type Dialer struct {
	Network Network
	*Credentials
}

// Dialer returns a Dialer with a temporary ID, for a single exchange.
func (s Secrets) Dialer(network Network) (Dialer, error) {
	c, err := s.Credentials(ulid.MustNew(ulid.Now(), rand.Reader).String())
	return Dialer{network, c}, err
}

// DialHTTP opens an HTTP connection to the peer port of a node.
func (d Dialer) DialHTTP(ctx context.Context, node, addr string) (net.Conn, error) {
	return d.dial(ctx, node, addr, protoHTTP)
}

func (d Dialer) dial(ctx context.Context, node, addr, proto string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	dialed, err := d.Network.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("connect to the peer port at %s: %w", addr, err)
	}
	raw := &coalescingConn{Conn: dialed}
	conn := tls.Client(raw, d.config(func(peer string) error {
		if peer != node {
			return fmt.Errorf("node %s responded instead", peer)
		}
		return nil
	}, proto))
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, fmt.Errorf("cannot verify that node %s of this mesh is listening at %s: %w", node, addr, err)
	}
	p, err := d.newPeerConn(conn, raw)
	if err != nil {
		raw.Close()
		return nil, err
	}
	return p, nil
}
