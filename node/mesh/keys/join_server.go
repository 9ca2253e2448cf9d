package keys

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// JoinServer serves machines that request to join the mesh. Any machine can connect, so a
// connection takes a slot only once its request has arrived.
type JoinServer struct {
	ring    *Ring
	decide  func(context.Context, scheduler.Request) (scheduler.Reply, error)
	log     hclog.Logger
	slots   chan struct{}
	mu      sync.Mutex
	waiting []net.Conn // connections without a request yet, oldest first
}

func NewJoinServer(ring *Ring, decide func(context.Context, scheduler.Request) (scheduler.Reply, error), log hclog.Logger) *JoinServer {
	return &JoinServer{ring: ring, decide: decide, log: log, slots: make(chan struct{}, maxConcurrentJoins)}
}

// track registers a connection until done is called. If there are too many, it closes the oldest,
// because a machine that is joining sends its request immediately.
func (d *JoinServer) track(conn net.Conn) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) == maxPendingJoinConns {
		d.waiting[0].Close()
		d.waiting = slices.Delete(d.waiting, 0, 1)
	}
	d.waiting = append(d.waiting, conn)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.waiting = slices.DeleteFunc(d.waiting, func(c net.Conn) bool { return c == conn })
	}
}

// ServeConn serves a machine's request to join.
func (d *JoinServer) ServeConn(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	done := d.track(conn)
	_ = conn.SetDeadline(time.Now().Add(joinReadTimeout))
	tlsConn := tls.Server(conn, &tls.Config{MinVersion: tls.VersionTLS13,
		GetCertificate: d.ring.identities.currentCert})
	var request joinRequest
	err := json.NewDecoder(io.LimitReader(tlsConn, 4<<10)).Decode(&request)
	done()
	if err != nil {
		d.log.Debug("connection did not send a join request", "remote", conn.RemoteAddr().String(), "error", err)
		return
	}
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	default:
		return // the machine retries
	}
	ctx, cancel := context.WithTimeout(ctx, joinExchangeTimeout)
	defer cancel()
	_ = conn.SetDeadline(time.Now().Add(joinExchangeTimeout))
	response := d.handleJoin(ctx, request)
	if response.Secret != "" {
		d.log.Info("sending the mesh secret to a machine that presented a join token", "remote", conn.RemoteAddr().String())
	} else {
		d.log.Warn("join request rejected", "remote", conn.RemoteAddr().String(), "reason", response.Refused+response.Later)
	}
	_ = json.NewEncoder(tlsConn).Encode(response) // the machine retries if this is lost
	_ = tlsConn.Close()
}

func (d *JoinServer) handleJoin(ctx context.Context, request joinRequest) joinResponse {
	token, err := trust.ParseToken(trust.JoinPrefix, request.Token)
	machine, machineErr := transport.ParseSecret(request.Machine)
	if err != nil || machineErr != nil {
		return joinResponse{Refused: "no join token was presented"}
	}
	secrets := d.ring.Secrets()
	switch {
	case secrets.Also != (transport.Secret{}):
		return joinResponse{Later: "the mesh secret is being rotated; if that takes longer than a minute, run 'coflux rotate-secret' again"}
	case token.Mesh != d.ring.identities.mesh():
		return joinResponse{Refused: "the mesh secret has been rotated since the join token was created"}
	}
	machineHash := sha256.Sum256(machine[:])
	reply, err := d.decide(ctx, &scheduler.UseJoinToken{Hash: token.Hash(), Machine: hex.EncodeToString(machineHash[:])})
	switch {
	case err != nil:
		return joinResponse{Later: err.Error()}
	case reply.Err != nil && (reply.Err.Code == scheduler.CodeNotFound || reply.Err.Code == scheduler.CodeExpired):
		return joinResponse{Refused: reply.Err.Message}
	case reply.Err != nil:
		return joinResponse{Later: reply.Err.Message}
	}
	return joinResponse{Secret: secrets.Text()}
}
