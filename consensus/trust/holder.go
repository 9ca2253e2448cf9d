package trust

import (
	"crypto/tls"
	"sync"
	"time"
)

// Holder keeps the certificate of one node valid for the lifetime of its process.
type Holder struct {
	authority *Authority
	node      string
	hosts     []string

	mu   sync.Mutex // guards the rest
	cert *tls.Certificate
}

// Holder returns a Holder that issues certificates for a node on demand. hosts are as in Issue.
func (a *Authority) Holder(node string, hosts []string) *Holder {
	return &Holder{authority: a, node: node, hosts: hosts}
}

// Certificate returns a certificate that is valid at now and for at least another third of its
// lifetime.
func (h *Holder) Certificate(now time.Time) (*tls.Certificate, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.cert == nil || now.Before(h.cert.Leaf.NotBefore) || h.cert.Leaf.NotAfter.Sub(now) < CertLifetime/3 {
		cert, err := h.authority.Issue(h.node, h.hosts, now)
		if err != nil {
			return nil, err
		}
		h.cert = cert
	}
	return h.cert, nil
}
