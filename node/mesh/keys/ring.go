package keys

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/secret/vault"
)

// Ring holds the secrets of a node's mesh and what follows from them.
type Ring struct {
	Vault       *vault.Vault // of the secrets that tasks get
	Credentials *transport.Credentials
	// Changed makes the rest of the node use other secrets.
	Changed func(transport.Secrets) error

	identities *identities // for clients, and machines that want to join
	file       string
	secrets    atomic.Pointer[transport.Secrets]
	step       sync.Mutex // of Take, and guards learned
	learned    time.Time  // when the next secret was
}

// Open makes the ring of a node, and keeps the secrets in its data directory. hosts are the names by which clients call the node.
func Open(dataDir, node string, hosts []string, s transport.Secrets) (*Ring, error) {
	r := &Ring{identities: &identities{node: node, hosts: hosts}, file: filepath.Join(dataDir, SecretFile), learned: time.Now()}
	r.secrets.Store(&s)
	err := keep(r.file, s)
	if err == nil {
		r.Vault, err = vault.New(s.Keys("secrets")...)
	}
	if err == nil {
		r.Credentials, err = s.Credentials(node)
	}
	if err == nil {
		err = r.identities.use(s)
	}
	return r, err
}

// Secrets gives the secrets in use.
func (r *Ring) Secrets() transport.Secrets { return *r.secrets.Load() }

// Now is the present secret.
func (r *Ring) Now() transport.Secret { return r.Secrets().Now }

// Mesh is the present fingerprint of the mesh.
func (r *Ring) Mesh() trust.Fingerprint { return r.identities.mesh() }

// Meshes are all fingerprints by which clients know the mesh, the present one first.
func (r *Ring) Meshes() []trust.Fingerprint { return r.identities.meshes() }

// Authority is the certificate of the authority with a fingerprint, or else the present one.
func (r *Ring) Authority(f trust.Fingerprint) []byte { return r.identities.authority(f) }

// GossipKeys are the keys with which gossip is encrypted.
func GossipKeys(s transport.Secrets) (keys [][]byte) {
	for _, one := range s.Accepted() {
		keys = append(keys, one.Key("gossip"))
	}
	return keys
}

// use stores secrets, and makes all parts of the node use them.
func (r *Ring) use(s transport.Secrets) error {
	if err := keep(r.file, s); err != nil {
		return err
	}
	r.secrets.Store(&s)
	if err := errors.Join(r.Vault.Use(s.Keys("secrets")...), r.identities.use(s), r.Credentials.Use(s)); err != nil {
		return err
	}
	return r.Changed(s)
}

// Take does this node's part of a step of a replacement. Repeating it does no harm.
func (r *Ring) Take(s transport.Secrets) error {
	r.step.Lock()
	defer r.step.Unlock()
	have := r.Secrets()
	learning := have.Also != (transport.Secret{}) && !have.Replaced()
	switch {
	case !slices.Contains(have.Accepted(), s.Now):
		return errors.New("it does not know the secret that it is to use")
	case learning && s.Now == have.Now && s.Also != have.Also && time.Since(r.learned) < replaceTime:
		return errors.New("the secret is being replaced by another request: try again in a minute")
	}
	if s.Also != have.Also {
		r.learned = time.Now()
	}
	return r.use(s)
}
