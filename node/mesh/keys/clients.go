package keys

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

// ClientListener returns a listener on which clients use HTTPS. Only the proxies at the given
// addresses use plain HTTP. The files contain the operator's certificate; without them, the node
// presents the mesh's certificate.
func (r *Ring) ClientListener(ln net.Listener, proxies []string, certFile, keyFile string, log hclog.Logger) (net.Listener, error) {
	certs := &clientCertificates{mesh: r.identities, certFile: certFile, keyFile: keyFile, log: log}
	if certFile != "" {
		if err := certs.reload(); err != nil {
			return nil, fmt.Errorf("cannot load the certificate for clients: %w; check --tls-cert and --tls-key", err)
		}
	}
	return &tlsListener{Listener: ln, proxies: proxies, config: certs.config()}, nil
}

// tlsListener accepts TLS connections from clients, and plain connections from proxies.
type tlsListener struct {
	net.Listener
	config  *tls.Config
	proxies []string
}

func (l *tlsListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || isProxy(l.proxies, conn.RemoteAddr().String()) {
		return conn, err
	}
	return tls.Server(conn, l.config), nil // the server does the handshake, within its request header timeout
}

func isProxy(proxies []string, remote string) bool {
	addrPort, err := netip.ParseAddrPort(remote)
	return err == nil && slices.ContainsFunc(proxies, func(p string) bool {
		ip, err := netip.ParseAddr(p)
		return err == nil && ip.Unmap() == addrPort.Addr().Unmap().WithZone("")
	})
}

// BehindProxy sets the remote address of a request from a proxy to the original client's address.
// It ignores the X-Forwarded-For header from other senders.
func BehindProxy(proxies []string, next http.Handler) http.Handler {
	if len(proxies) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isProxy(proxies, r.RemoteAddr) {
			forwarded := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
			if ip, err := netip.ParseAddr(strings.TrimSpace(forwarded[len(forwarded)-1])); err == nil { // earlier entries are supplied by the client
				r.RemoteAddr = netip.AddrPortFrom(ip, 0).String()
			}
		}
		next.ServeHTTP(w, r)
	})
}

// clientCertificates selects the certificate that a node presents to clients: the operator's, if
// there is one. Clients that identify the mesh by its fingerprint get the mesh's certificate.
type clientCertificates struct {
	mesh              *identities
	certFile, keyFile string
	log               hclog.Logger

	mu     sync.Mutex // guards the fields below
	loaded *tls.Certificate
	stamp  string // modification times and sizes of the files when last read
}

// config also accepts TLS 1.2, because clients on older systems support nothing newer.
func (c *clientCertificates) config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetCertificate: c.get}
}

func (c *clientCertificates) get(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if c.certFile == "" || slices.Contains(hello.SupportedProtos, trust.ClientProtocol) {
		return c.mesh.requestedCert(hello)
	}
	if err := c.reload(); err != nil {
		c.log.Error("cannot load the updated certificate for clients; keeping the old one", "file", c.certFile, "error", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.loaded, nil
}

// reload reads the files if they have changed. Files that cannot be read are not retried until they
// change.
func (c *clientCertificates) reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	stamp := ""
	for _, file := range []string{c.certFile, c.keyFile} {
		if info, err := os.Stat(file); err == nil {
			stamp += fmt.Sprintln(info.ModTime().UnixNano(), info.Size())
		}
	}
	if c.loaded != nil && stamp == c.stamp {
		return nil
	}
	c.stamp = stamp
	chain, err := os.ReadFile(c.certFile)
	if err != nil {
		return err
	}
	key, err := os.ReadFile(c.keyFile)
	if err != nil {
		return err
	}
	cert, err := tls.X509KeyPair([]byte(decode.TextOrRaw(chain)), []byte(decode.TextOrRaw(key)))
	if err != nil {
		return err
	}
	c.loaded = &cert
	return nil
}
