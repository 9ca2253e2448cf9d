// Package trust creates the certificates and tokens of a mesh.
//
// A mesh has one secret, which every node has. The key of its certificate authority is derived from
// that secret, so each node issues its own certificate in memory: apart from the secret, there is
// nothing to distribute, renew manually or lose. Clients and machines that are about to join do not
// have the secret. They recognize the mesh by the fingerprint of the authority, which is part of
// every token.
package trust

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/url"
	"slices"
	"time"
)

// CertLifetime is the lifetime of a node's certificate. Nodes issue a new one after two thirds of
// it.
const CertLifetime = 30 * 24 * time.Hour

// maxClockSkew is the tolerated clock skew between two nodes.
const maxClockSkew = 48 * time.Hour

// Authority is the certificate authority of a mesh.
type Authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// NewAuthority derives the authority from the secret of a mesh. The same secret yields the same
// certificate, byte for byte.
func NewAuthority(secret []byte) (*Authority, error) {
	key, err := deriveKey(secret)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "coflux mesh"},
		NotBefore: time.Unix(0, 0).UTC(), NotAfter: time.Date(2120, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), deterministicSigner{key})
	if err != nil {
		return nil, fmt.Errorf("create the mesh certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	return &Authority{key, cert}, err
}

// deriveKey derives the authority's key. It retries if a candidate is outside the curve's order,
// which happens for one in 2^32 secrets.
func deriveKey(secret []byte) (key *ecdsa.PrivateKey, err error) {
	for attempt := range 8 {
		raw, err := hkdf.Key(sha256.New, secret, nil, fmt.Sprintf("coflux certificate authority %d", attempt), 32)
		if err != nil {
			return nil, err
		}
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), raw); err == nil {
			return key, nil
		}
	}
	return nil, errors.New("no key can be derived from this secret")
}

// deterministicSigner always produces the same signature for the same bytes (RFC 6979).
type deterministicSigner struct{ *ecdsa.PrivateKey }

func (s deterministicSigner) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	return s.PrivateKey.Sign(nil, digest, opts)
}

// PEM returns the authority's PEM-encoded certificate, for clients.
func (a *Authority) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

// Fingerprint returns the fingerprint that clients use to recognize the mesh.
func (a *Authority) Fingerprint() Fingerprint { return certFingerprint(a.cert) }

// Issue creates a certificate for a node. hosts are the names and addresses at which others reach
// it.
func (a *Authority) Issue(node string, hosts []string, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "coflux node"}, URIs: []*url.URL{nodeURI(node)},
		NotBefore: now.Add(-maxClockSkew), NotAfter: now.Add(CertLifetime), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, fmt.Errorf("create a certificate for node %s: %w", node, err)
	}
	leaf, err := x509.ParseCertificate(der)
	// Include the authority's certificate, so that a client that has only its fingerprint can
	// verify the chain.
	return &tls.Certificate{Certificate: [][]byte{der, a.cert.Raw}, PrivateKey: key, Leaf: leaf}, err
}

func nodeURI(node string) *url.URL {
	return &url.URL{Scheme: "coflux", Host: "node", Path: "/" + node}
}

// VerifyNode verifies that the peer of a connection holds a valid certificate of this mesh, and
// returns its node ID.
func (a *Authority) VerifyNode(state tls.ConnectionState, now time.Time) (string, error) {
	if len(state.PeerCertificates) == 0 {
		return "", errors.New("the peer has no certificate")
	}
	leaf := state.PeerCertificates[0]
	if err := verifyIssuedBy(leaf, a.cert, now); err != nil {
		return "", err
	}
	if len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != "coflux" || leaf.URIs[0].Host != "node" || len(leaf.URIs[0].Path) < 2 {
		return "", errors.New("the peer's certificate contains no node ID")
	}
	return leaf.URIs[0].Path[1:], nil
}

func verifyIssuedBy(leaf, issuer *x509.Certificate, now time.Time) error {
	roots := x509.NewCertPool()
	roots.AddCert(issuer)
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("%w: the time on this machine is %s, but the peer's certificate is valid from %s to %s", ErrClock,
			now.UTC().Format(time.RFC3339), leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
	case err != nil:
		return fmt.Errorf("the peer's certificate was not issued by this mesh: %w", err)
	}
	return nil
}

// ErrClock is returned for a certificate of the mesh that is not currently valid. Nodes renew their
// certificates in time, so a clock must be wrong.
var ErrClock = errors.New("the clock on this machine or on the peer is wrong")

// ClientProtocol is the ALPN protocol offered by clients that pin the mesh's fingerprint. A node
// that has a certificate from its operator presents the mesh's certificate to these clients.
const ClientProtocol = "coflux-client"

// meshProtocol is the prefix of the protocol with which clients name the mesh that they pin. After
// the mesh's secret has been rotated, a node presents the old authority's certificate to them.
const meshProtocol = "coflux-mesh-"

// RequestedFingerprint returns the candidate fingerprint that is named in a client's offered
// protocols, if any.
func RequestedFingerprint(protocols []string, candidates []Fingerprint) (f Fingerprint, ok bool) {
	for _, f := range candidates {
		if slices.Contains(protocols, meshProtocol+f.String()) {
			return f, true
		}
	}
	return f, false
}

// Pinned returns the TLS configuration of a client that pins the mesh's fingerprint. The host name
// is not verified: only nodes of the mesh have its certificates, and any node may respond. A proxy
// in front of the mesh has a different certificate, which this machine must trust for the host
// name.
func Pinned(f Fingerprint) *tls.Config {
	return pinned(f, func(state tls.ConnectionState) error {
		if state.ServerName == "" {
			return ErrOtherMesh
		}
		intermediates := x509.NewCertPool()
		for _, cert := range state.PeerCertificates[1:] {
			intermediates.AddCert(cert)
		}
		if _, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{DNSName: state.ServerName, Intermediates: intermediates}); err != nil {
			return fmt.Errorf("%w, and this machine does not trust it as %s: %w", ErrOtherMesh, state.ServerName, err)
		}
		return nil
	})
}

// PinnedNode returns the TLS configuration of a client that connects only to nodes of the mesh.
func PinnedNode(f Fingerprint) *tls.Config {
	c := pinned(f, func(tls.ConnectionState) error { return ErrOtherMesh })
	c.MinVersion = tls.VersionTLS13
	return c
}

func pinned(f Fingerprint, fallback func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		NextProtos: []string{ClientProtocol, meshProtocol + f.String(), "http/1.1"}, InsecureSkipVerify: true, // VerifyConnection does a stricter check instead
		VerifyConnection: func(state tls.ConnectionState) error {
			for _, cert := range state.PeerCertificates {
				if got := certFingerprint(cert); bytes.Equal(got[:], f[:]) {
					return verifyIssuedBy(state.PeerCertificates[0], cert, time.Now())
				}
			}
			return fallback(state)
		},
	}
}

// ErrOtherMesh is returned by a pinned client for a server that does not belong to the mesh.
var ErrOtherMesh = errors.New("the server does not belong to the mesh that this token is for")

func certFingerprint(cert *x509.Certificate) (f Fingerprint) {
	sum := sha256.Sum256(cert.Raw)
	copy(f[:], sum[:])
	return f
}
