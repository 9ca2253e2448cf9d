package keys

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/scheduler"
)

// adminKey is the purpose of the key that signs the tokens of AdminToken.
const adminKey = "administrator"

// AdminToken makes a token that allows everything until a time, for those who can read the data directory of a node. It needs no running
// node, and all nodes of the mesh recognise it by their secret.
func AdminToken(dir string, until time.Time) (string, error) {
	s, err := read(filepath.Join(dir, SecretFile))
	if err != nil {
		return "", fmt.Errorf("%s is not the data directory of a node, or belongs to another user: %w", dir, err)
	}
	return adminToken(s.Now, until)
}

func adminToken(s transport.Secret, until time.Time) (string, error) {
	authority, err := s.Authority()
	if err != nil {
		return "", err
	}
	return trust.Signed(s.Key(adminKey), authority.Fingerprint(), until).Text(), nil
}

// Signed tells whether AdminToken made a token, and its time has not come.
func (r *Ring) Signed(t trust.Token) bool {
	return slices.ContainsFunc(r.Secrets().Accepted(), func(s transport.Secret) bool { return t.SignedBy(s.Key(adminKey), time.Now()) })
}

// FirstToken is the first token of a mesh, which may do everything. It follows from the secret, so every node can make sure that it
// exists, and root on a node can read it again with 'coflux-node init'.
func FirstToken(secret transport.Secret) (trust.Token, error) {
	authority, err := secret.Authority()
	if err != nil {
		return trust.Token{}, err
	}
	return trust.Token{Prefix: trust.APIPrefix, Secret: [32]byte(secret.Key("admin token")), Mesh: authority.Fingerprint()}, nil
}

// CreateFirst is the request that lets clients use the first token.
func CreateFirst(t trust.Token) scheduler.Request {
	return &scheduler.CreateToken{Name: "first", Hash: t.Hash(), Role: scheduler.RoleAdmin, Workspaces: []string{scheduler.Everywhere}}
}
