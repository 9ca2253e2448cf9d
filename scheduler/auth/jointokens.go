package auth

import (
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CreateJoinToken creates a token that lets machines join the mesh. Hash is the hash of a fresh
// random string, so it identifies duplicate requests.
type CreateJoinToken struct {
	Hash string
	// Uses is the number of machines that may join with the token, and For is its lifetime in
	// milliseconds.
	Uses int
	For  int64
}

const (
	maxJoinUses     = 1000
	maxJoinLifetime = 30 * 24 * time.Hour
)

func (r *CreateJoinToken) Decide(d *core.Decision) (core.NoResponse, error) {
	switch {
	case r.Uses < 1 || r.Uses > maxJoinUses:
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest, "a join token must allow 1 to %d machines, not %d",
			maxJoinUses, r.Uses)
	case r.For < time.Second.Milliseconds() || r.For > maxJoinLifetime.Milliseconds():
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest,
			"a join token's lifetime must be between 1 second and 30 days")
	}
	for _, old := range d.JoinTokens() {
		if old.ExpiresAt < d.Now {
			d.Delete(old)
		}
	}
	if d.JoinToken(r.Hash) == nil {
		d.Put(&state.JoinToken{Hash: r.Hash, MaxUses: r.Uses, ExpiresAt: d.Now + r.For})
	}
	return core.NoResponse{}, nil
}

// UseJoinToken records that a machine joins with a token. The machine receives the mesh secret once
// this is committed, and may retry if the response is lost.
type UseJoinToken struct {
	Hash string
	// Machine is the hash of a secret held only by the machine.
	Machine string
}

func (r *UseJoinToken) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.JoinToken(r.Hash)
	switch {
	case old == nil:
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "the join token is unknown or has expired")
	case old.ExpiresAt < d.Now:
		return core.NoResponse{}, core.Refuse(core.CodeExpired, "the join token has expired")
	case slices.Contains(old.Machines, r.Machine):
		return core.NoResponse{}, nil
	case len(old.Machines) >= old.MaxUses:
		return core.NoResponse{}, core.Refuse(core.CodeExpired,
			"the join token has already been used by its maximum number of machines: %d", old.MaxUses)
	}
	t := *old
	t.Machines = append(slices.Clone(old.Machines), r.Machine)
	d.Put(&t)
	return core.NoResponse{}, nil
}
