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
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
)

// JoinServer serves machines that request to join the mesh. Any machine can connect, so a
// connection takes a slot only once its request has arrived.
type JoinServer struct {
	ring    *Ring
	decide  func(context.Context, core.Request) (core.Reply, error)
	log     hclog.Logger
	slots   chan struct{}
	mu      sync.Mutex
	waiting []net.Conn // connections without a request yet, oldest first
}

func NewJoinServer(ring *Ring, decide func(context.Context, core.Request) (core.Reply, error), log hclog.Logger) *JoinServer {
	return &JoinServer{ring: ring, decide: decide, log: log, slots: make(chan struct{}, maxConcurrentJoins)}
}

// track registers a connection until done is called. If there are too many, it closes the oldest,
// because a machine that is joining sends its request immediately.
func (s *JoinServer) track(conn net.Conn) (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == maxPendingJoinConns {
		s.waiting[0].Close()
		s.waiting = slices.Delete(s.waiting, 0, 1)
	}
	s.waiting = append(s.waiting, conn)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.waiting = slices.DeleteFunc(s.waiting, func(c net.Conn) bool { return c == conn })
	}
}

// ServeConn serves a machine's request to join.
func (s *JoinServer) ServeConn(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	done := s.track(conn)
	_ = conn.SetDeadline(time.Now().Add(joinReadTimeout))
	tlsConn := tls.Server(conn, &tls.Config{MinVersion: tls.VersionTLS13,
		GetCertificate: s.ring.identities.currentCert})
	var request joinRequest
	err := json.NewDecoder(io.LimitReader(tlsConn, 4<<10)).Decode(&request)
	done()
	if err != nil {
		s.log.Debug("connection did not send a join request", "remote", conn.RemoteAddr().String(), "error", err)
		return
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		return // the machine retries
	}
	ctx, cancel := context.WithTimeout(ctx, joinExchangeTimeout)
	defer cancel()
	_ = conn.SetDeadline(time.Now().Add(joinExchangeTimeout))
	response := s.handleJoin(ctx, request)
	if response.Secret != "" {
		s.log.Info("sending the mesh secret to a machine that presented a join token", "remote", conn.RemoteAddr().String())
	} else {
		s.log.Warn("join request rejected", "remote", conn.RemoteAddr().String(), "reason", response.Refused+response.RetryReason)
	}
	_ = json.NewEncoder(tlsConn).Encode(response) // the machine retries if this is lost
	_ = tlsConn.Close()
}

func (s *JoinServer) handleJoin(ctx context.Context, request joinRequest) joinResponse {
	token, err := trust.ParseToken(trust.JoinPrefix, request.Token)
	machine, machineErr := transport.ParseSecret(request.Machine)
	if err != nil || machineErr != nil {
		return joinResponse{Refused: "no join token was presented"}
	}
	secrets := s.ring.Secrets()
	switch {
	case secrets.Secondary != (transport.Secret{}):
		return joinResponse{RetryReason: "the mesh secret is being rotated; if that takes longer than a minute, run 'coflux rotate-secret' again"}
	case token.Mesh != s.ring.identities.fingerprint():
		return joinResponse{Refused: "the mesh secret has been rotated since the join token was created"}
	}
	machineHash := sha256.Sum256(machine[:])
	reply, err := s.decide(ctx, &auth.UseJoinToken{Hash: token.Hash(), Machine: hex.EncodeToString(machineHash[:])})
	switch {
	case err != nil:
		return joinResponse{RetryReason: err.Error()}
	case reply.Err != nil && (reply.Err.Code == core.CodeNotFound || reply.Err.Code == core.CodeExpired):
		return joinResponse{Refused: reply.Err.Message}
	case reply.Err != nil:
		return joinResponse{RetryReason: reply.Err.Message}
	}
	return joinResponse{Secret: secrets.Text()}
}
