package trust

import (
	"crypto/tls"
	"sync"
	"time"
)

// CertManager keeps the certificate of one node valid for the lifetime of its process.
type CertManager struct {
	authority *Authority
	node      string
	hosts     []string

	mu   sync.Mutex // guards the fields below
	cert *tls.Certificate
}

// NewCertManager returns a CertManager that issues certificates for a node on demand. hosts has the
// same meaning as in Issue.
func (a *Authority) NewCertManager(node string, hosts []string) *CertManager {
	return &CertManager{authority: a, node: node, hosts: hosts}
}

// Certificate returns a certificate that is valid at now and for at least another third of its
// lifetime.
func (m *CertManager) Certificate(now time.Time) (*tls.Certificate, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cert == nil || now.Before(m.cert.Leaf.NotBefore) || m.cert.Leaf.NotAfter.Sub(now) < CertLifetime/3 {
		cert, err := m.authority.Issue(m.node, m.hosts, now)
		if err != nil {
			return nil, err
		}
		m.cert = cert
	}
	return m.cert, nil
}
