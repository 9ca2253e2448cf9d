package keys

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// adminKey is the purpose label of the key that signs the tokens returned by AdminToken.
const adminKey = "administrator"

// AdminToken returns a token that grants all permissions until the given time, for users who can
// read a node's data directory. It needs no running node, and every node of the mesh can verify it
// with the mesh secret.
func AdminToken(dir string, expiresAt time.Time) (string, error) {
	s, err := readSecrets(filepath.Join(dir, SecretFile))
	if err != nil {
		return "", fmt.Errorf("%s is not a node's data directory, or belongs to another user: %w", dir, err)
	}
	return adminToken(s.Primary, expiresAt)
}

func adminToken(s transport.Secret, expiresAt time.Time) (string, error) {
	authority, err := s.Authority()
	if err != nil {
		return "", err
	}
	return trust.NewSignedToken(s.Key(adminKey), authority.Fingerprint(), expiresAt).Text(), nil
}

// IsAdminToken reports whether t was created by AdminToken and has not expired.
func (r *Ring) IsAdminToken(t trust.Token) bool {
	return slices.ContainsFunc(r.Secrets().Accepted(), func(s transport.Secret) bool { return t.SignedBy(s.Key(adminKey), time.Now()) })
}

// FirstToken returns the first token of a mesh, which has all permissions. It is derived from the
// secret, so every node can ensure that it exists, and root on a node can retrieve it with
// 'coflux-node init'.
func FirstToken(secret transport.Secret) (trust.Token, error) {
	authority, err := secret.Authority()
	if err != nil {
		return trust.Token{}, err
	}
	return trust.Token{Prefix: trust.APIPrefix, Secret: [32]byte(secret.Key("admin token")), Mesh: authority.Fingerprint()}, nil
}

// FirstTokenRequest returns the request that registers the first token for use by clients.
func FirstTokenRequest(t trust.Token) core.Request {
	return &auth.CreateToken{Name: "first", Hash: t.Hash(), Role: core.RoleAdmin, Workspaces: []string{query.AllWorkspaces}}
}

// MeshRequiresTokens reports whether the mesh has its first token. It waits until this node's state
// is current, or ctx is done.
func (r *Ring) MeshRequiresTokens(ctx context.Context, router *peers.Router) bool {
	for synced := false; !synced && clock.Sleep(ctx, 100*time.Millisecond); {
		_, err := router.LinearizableView(ctx) // brings the state up to date, even on a node that just joined
		synced = err == nil
		if token, err := FirstToken(r.Current()); err == nil && router.Store.View().TokenByHash(token.Hash()) != nil {
			return true
		}
	}
	return false
}
