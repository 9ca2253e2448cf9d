package transport

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"strings"
)

// A presigned request can be given to a process that does not have the secret. It needs no TLS:
// 0xC8 | length (2 bytes, big endian) | proof (32 bytes) | an HTTP request of that length.
const (
	presignedMagic   byte = 0xC8
	maxPresignedSize      = 4 << 10
)

// Secret is shared by all nodes of a mesh, and by nothing else.
type Secret [32]byte

// NewSecret generates the secret of a new mesh.
func NewSecret() Secret { return random() }

func random() (b [32]byte) {
	rand.Read(b[:]) // it never fails
	return b
}

// ParseSecret parses a secret in the format returned by Text.
func ParseSecret(text string) (s Secret, err error) {
	b, err := hex.DecodeString(strings.TrimSpace(text))
	if err != nil || len(b) != len(s) {
		return s, errors.New("not a valid mesh secret: expected 64 hexadecimal digits")
	}
	return Secret(b), nil
}

// Text returns the secret in the form in which it is shown to users and stored in files.
func (s Secret) Text() string { return hex.EncodeToString(s[:]) }

// Key derives a key for one purpose.
func (s Secret) Key(purpose string) []byte { return s.sign("key", purpose) }

// sign returns an HMAC of all its arguments, which proves possession of the secret.
func (s Secret) sign(domain, node string, extra ...[]byte) []byte {
	mac := hmac.New(sha256.New, s[:])
	for _, part := range append([][]byte{[]byte(domain), []byte(node)}, extra...) {
		mac.Write(binary.BigEndian.AppendUint32(nil, uint32(len(part))))
		mac.Write(part)
	}
	return mac.Sum(nil)
}

// Presign returns a presigned request to the HTTP server on a node's peer port, which a process can
// send without having the secret. Anyone who reads it can replay it, so it must state only facts
// that remain true.
func (s Secret) Presign(node string, request []byte) []byte {
	head := binary.BigEndian.AppendUint16([]byte{presignedMagic}, uint16(len(request)))
	return append(append(head, s.sign("notice", node, request)...), request...)
}

var errInvalidPresigned = errors.New("the presigned request was not signed by a node of this mesh")

// readPresigned reads and verifies the part of a presigned request after presignedMagic.
func (c *Credentials) readPresigned(conn net.Conn) ([]byte, error) {
	var head [2 + sha256.Size]byte
	if _, err := io.ReadFull(conn, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint16(head[:])
	if n > maxPresignedSize {
		return nil, errInvalidPresigned
	}
	request := make([]byte, n)
	if _, err := io.ReadFull(conn, request); err != nil {
		return nil, err
	}
	for _, a := range c.acceptedSecrets() {
		if hmac.Equal(head[2:], a.sign("notice", c.node, request)) {
			return request, nil
		}
	}
	return nil, errInvalidPresigned
}

// presignedConn provides a server with the one verified request. Any further bytes are an error.
type presignedConn struct {
	net.Conn
	request *bytes.Reader
}

func (c *presignedConn) Read(b []byte) (int, error) {
	if c.request.Len() > 0 {
		return c.request.Read(b)
	}
	n, err := c.Conn.Read(b[:min(len(b), 1)])
	if n > 0 {
		err = errInvalidPresigned
	}
	return 0, err
}
