package keys

import (
	"crypto/tls"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/consensus/trust"
)

// identities holds the certificates that a node presents to clients and to joining machines. There
// is one certificate for each current or previous mesh secret, because a token names the CA that
// was current when it was created.
type identities struct {
	node  string
	hosts []string

	mu    sync.Mutex // guards known
	known []identity // current identity first
}

type identity struct {
	*trust.Authority
	certManager *trust.CertManager
}

func (i *identities) use(s transport.Secrets) error {
	var known []identity
	for _, secret := range s.All() {
		a, err := secret.Authority()
		if err != nil {
			return err
		}
		known = append(known, identity{a, a.NewCertManager(i.node, i.hosts)})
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

// fingerprint returns the current fingerprint of the mesh.
func (i *identities) fingerprint() trust.Fingerprint { return i.all()[0].Fingerprint() }

// fingerprints returns all fingerprints by which clients identify the mesh, the current one first.
func (i *identities) fingerprints() (all []trust.Fingerprint) {
	for _, id := range i.all() {
		all = append(all, id.Fingerprint())
	}
	return all
}

// byFingerprint returns the identity with fingerprint f, or the current identity if there is none.
func (i *identities) byFingerprint(f trust.Fingerprint) identity {
	all := i.all()
	return all[max(0, slices.IndexFunc(all, func(id identity) bool { return id.Fingerprint() == f }))]
}

// authority returns the CA certificate with fingerprint f, or the current one if there is none.
func (i *identities) authority(f trust.Fingerprint) []byte { return i.byFingerprint(f).PEM() }

// currentCert returns the certificate of the current secret, for joining machines.
func (i *identities) currentCert(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return i.all()[0].certManager.Certificate(time.Now())
}

// requestedCert returns the certificate that the client can verify.
func (i *identities) requestedCert(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	f, _ := trust.RequestedFingerprint(hello.SupportedProtos, i.fingerprints())
	return i.byFingerprint(f).certManager.Certificate(time.Now())
}
