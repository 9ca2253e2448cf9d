package keys

import (
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
)

// identities are the certificates that a node shows to clients and to machines that join: one for each secret that the mesh has had, because
// tokens name the authority of the time when they were made.
type identities struct {
	node  string
	hosts []string

	mu    sync.Mutex // guards known
	known []identity // the present one first
}

type identity struct {
	*trust.Authority
	holder *trust.Holder
}

func (i *identities) use(s transport.Secrets) error {
	var known []identity
	for _, secret := range s.All() {
		a, err := secret.Authority()
		if err != nil {
			return err
		}
		known = append(known, identity{a, a.Holder(i.node, i.hosts)})
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.known = known
	return nil
}

func (i *identities) all() []identity {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.known
}

// mesh is the present fingerprint of the mesh.
func (i *identities) mesh() trust.Fingerprint { return i.all()[0].Fingerprint() }

// meshes are all fingerprints by which clients know the mesh, the present one first.
func (i *identities) meshes() (all []trust.Fingerprint) {
	for _, one := range i.all() {
		all = append(all, one.Fingerprint())
	}
	return all
}

// of is the identity with a fingerprint, or else the present one.
func (i *identities) of(f trust.Fingerprint) identity {
	all := i.all()
	return all[max(0, slices.IndexFunc(all, func(one identity) bool { return one.Fingerprint() == f }))]
}

// authority is the certificate of the authority with a fingerprint, or else the present one.
func (i *identities) authority(f trust.Fingerprint) []byte { return i.of(f).PEM() }

// present gives the certificate of the present secret, for machines that join.
func (i *identities) present(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return i.all()[0].holder.Certificate(time.Now())
}

// asked gives the certificate that a client can check.
func (i *identities) asked(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	f, _ := trust.Named(hello.SupportedProtos, i.meshes())
	return i.of(f).holder.Certificate(time.Now())
}
