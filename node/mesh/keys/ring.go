package keys

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/hashicorp/go-hclog"
)

// Ring holds the secrets of a node's mesh and everything derived from them.
type Ring struct {
	Vault       *vault.Vault // encrypts the secrets passed to tasks
	Credentials *transport.Credentials
	// Changed is called to switch the rest of the node to new secrets.
	Changed func(transport.Secrets) error

	identities  *identities // for clients and joining machines
	file        string
	secrets     atomic.Pointer[transport.Secrets]
	stepMu      sync.Mutex // serializes ApplyStep and guards installedAt
	installedAt time.Time  // when the next secret was installed
}

// Open creates a node's Ring and saves the secrets in its data directory. hosts are the names by
// which clients reach the node.
func Open(dataDir, node string, hosts []string, s transport.Secrets) (*Ring, error) {
	r := &Ring{identities: &identities{node: node, hosts: hosts}, file: filepath.Join(dataDir, SecretFile), installedAt: time.Now()}
	r.secrets.Store(&s)
	err := saveSecrets(r.file, s)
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

// Secrets returns the secrets in use.
func (r *Ring) Secrets() transport.Secrets { return *r.secrets.Load() }

// Current returns the current secret.
func (r *Ring) Current() transport.Secret { return r.Secrets().Primary }

// Fingerprint returns the current fingerprint of the mesh.
func (r *Ring) Fingerprint() trust.Fingerprint { return r.identities.fingerprint() }

// Fingerprints returns all fingerprints by which clients identify the mesh, the current one first.
func (r *Ring) Fingerprints() []trust.Fingerprint { return r.identities.fingerprints() }

// Authority returns the CA certificate with fingerprint f, or the current one if there is none.
func (r *Ring) Authority(f trust.Fingerprint) []byte { return r.identities.authority(f) }

// GossipKeys returns the keys that encrypt gossip.
func GossipKeys(s transport.Secrets) (keys [][]byte) {
	for _, secret := range s.Accepted() {
		keys = append(keys, secret.Key("gossip"))
	}
	return keys
}

// use saves s and switches all components of the node to it.
func (r *Ring) use(s transport.Secrets) error {
	if err := saveSecrets(r.file, s); err != nil {
		return err
	}
	r.secrets.Store(&s)
	if err := errors.Join(r.Vault.Use(s.Keys("secrets")...), r.identities.use(s), r.Credentials.SetSecrets(s)); err != nil {
		return err
	}
	return r.Changed(s)
}

// ApplyStep applies a rotation step on this node. It is idempotent.
func (r *Ring) ApplyStep(s transport.Secrets) error {
	r.stepMu.Lock()
	defer r.stepMu.Unlock()
	current := r.Secrets()
	awaitingPromotion := current.Secondary != (transport.Secret{}) && !current.Promoted()
	switch {
	case !slices.Contains(current.Accepted(), s.Primary):
		return errors.New("the node has not received the secret that it was asked to use")
	case awaitingPromotion && s.Primary == current.Primary && s.Secondary != current.Secondary && time.Since(r.installedAt) < rotationTimeout:
		return errors.New("another request is already rotating the secret: try again in a minute")
	}
	if s.Secondary != current.Secondary {
		r.installedAt = time.Now()
	}
	return r.use(s)
}

// UnsealValue decrypts a value that an agent has sealed.
func (r *Ring) UnsealValue(sealed []byte) (string, error) {
	v, err := vault.New(r.Secrets().Keys("values")...)
	if err != nil {
		return "", err
	}
	return v.Open("", "value", sealed)
}

// WarnUndecryptableSecrets logs which secrets cannot be decrypted, because the mesh was restored
// without the old mesh's secret.
func (r *Ring) WarnUndecryptableSecrets(view *state.View, log hclog.Logger) {
	var undecryptable []string
	for s := range view.AllSecrets() {
		if w := view.Workspace(s.Workspace); w != nil && !r.Vault.CanOpen(s.Sealed) {
			undecryptable = append(undecryptable, w.Name+"/"+s.Name)
		}
	}
	if len(undecryptable) > 0 {
		log.Warn(
			"secrets cannot be decrypted because they were encrypted with another mesh's secret: set them again, or restore the backup again and start all nodes with that secret",
			"secrets",
			undecryptable,
		)
	}
}
