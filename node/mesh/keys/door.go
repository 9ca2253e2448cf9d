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

// Door answers machines that want to join the mesh. Any machine can connect, so a connection takes a place only when its request has arrived.
type Door struct {
	ring   *Ring
	decide func(context.Context, scheduler.Request) (scheduler.Reply, error)
	log    hclog.Logger
	places chan struct{}
	mu     sync.Mutex
	asking []net.Conn // without a request yet, the oldest first
}

func NewDoor(ring *Ring, decide func(context.Context, scheduler.Request) (scheduler.Reply, error), log hclog.Logger) *Door {
	return &Door{ring: ring, decide: decide, log: log, places: make(chan struct{}, maxJoining)}
}

// connected notes a connection until heard is called. If there are too many, it closes the oldest, because a machine that wants to join sends its
// request at once.
func (d *Door) connected(conn net.Conn) (heard func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.asking) == maxAsking {
		d.asking[0].Close()
		d.asking = slices.Delete(d.asking, 0, 1)
	}
	d.asking = append(d.asking, conn)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.asking = slices.DeleteFunc(d.asking, func(c net.Conn) bool { return c == conn })
	}
}

// Welcome answers a machine that wants to join.
func (d *Door) Welcome(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	heard := d.connected(conn)
	_ = conn.SetDeadline(time.Now().Add(askTime))
	secure := tls.Server(conn, &tls.Config{MinVersion: tls.VersionTLS13,
		GetCertificate: d.ring.identities.present})
	var asked joinRequest
	err := json.NewDecoder(io.LimitReader(secure, 4<<10)).Decode(&asked)
	heard()
	if err != nil {
		d.log.Debug("a machine did not ask to join", "remote", conn.RemoteAddr().String(), "error", err)
		return
	}
	select {
	case d.places <- struct{}{}:
		defer func() { <-d.places }()
	default:
		return // it tries again
	}
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	_ = conn.SetDeadline(time.Now().Add(joinTime))
	answer := d.answer(ctx, asked)
	if answer.Secret != "" {
		d.log.Info("a machine that showed a join token gets the secret of the mesh", "remote", conn.RemoteAddr().String())
	} else {
		d.log.Warn("a machine cannot join", "remote", conn.RemoteAddr().String(), "reason", answer.Refused+answer.Later)
	}
	_ = json.NewEncoder(secure).Encode(answer) // it asks again if it does not get this
	_ = secure.Close()
}

func (d *Door) answer(ctx context.Context, asked joinRequest) joinAnswer {
	token, err := trust.ParseToken(trust.JoinPrefix, asked.Token)
	machine, bad := transport.ParseSecret(asked.Machine)
	if err != nil || bad != nil {
		return joinAnswer{Refused: "it did not show a join token"}
	}
	secrets := d.ring.Secrets()
	switch {
	case secrets.Also != (transport.Secret{}):
		return joinAnswer{Later: "the mesh is getting a new secret; if that takes longer than a minute, run 'coflux rotate-secret' again"}
	case token.Mesh != d.ring.identities.mesh():
		return joinAnswer{Refused: "it has got a new secret since the join token was made"}
	}
	known := sha256.Sum256(machine[:])
	reply, err := d.decide(ctx, &scheduler.UseJoinToken{Hash: token.Hash(), Machine: hex.EncodeToString(known[:])})
	switch {
	case err != nil:
		return joinAnswer{Later: err.Error()}
	case reply.Err != nil && (reply.Err.Code == scheduler.CodeNotFound || reply.Err.Code == scheduler.CodeExpired):
		return joinAnswer{Refused: reply.Err.Message}
	case reply.Err != nil:
		return joinAnswer{Later: reply.Err.Message}
	}
	return joinAnswer{Secret: secrets.Text()}
}
