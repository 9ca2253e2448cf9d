package trust

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Fingerprint is the first half of the SHA-256 of the authority's certificate, and so a prefix of
// what `openssl x509 -fingerprint -sha256` prints.
type Fingerprint [16]byte

// String returns the fingerprint as 32 hexadecimal digits.
func (f Fingerprint) String() string { return hex.EncodeToString(f[:]) }

// Token prefixes, by which secret scanners detect leaked tokens.
const (
	APIPrefix  = "cflx_" // for users and programs
	JoinPrefix = "cflj_" // for machines that are about to join
)

// Token is a secret issued by a mesh. Its string form is the prefix followed by 64 characters of
// base64url, which encode 32 random bytes and the fingerprint of the mesh, so that the holder can
// also authenticate the nodes.
type Token struct {
	Prefix string
	Secret [32]byte
	Mesh   Fingerprint
}

// NewToken returns a random token.
func NewToken(prefix string, mesh Fingerprint) Token {
	t := Token{Prefix: prefix, Mesh: mesh}
	rand.Read(t.Secret[:]) // it never fails
	return t
}

// ContainsToken reports whether text contains something that looks like a token.
func ContainsToken(text string) bool {
	return strings.Contains(text, APIPrefix) || strings.Contains(text, JoinPrefix)
}

// FindTokens returns the tokens that occur in text.
func FindTokens(text []byte) (found []Token) {
	for _, prefix := range []string{APIPrefix, JoinPrefix} {
		length := len(Token{Prefix: prefix}.Text())
		for rest := text; ; rest = rest[len(prefix):] {
			i := bytes.Index(rest, []byte(prefix))
			if i < 0 {
				break
			}
			rest = rest[i:]
			if t, err := ParseToken(prefix, string(rest[:min(len(rest), length)])); err == nil {
				found = append(found, t)
			}
		}
	}
	return found
}

// ParseToken parses a token in the format returned by Text. Its errors do not include the input,
// which may be a secret.
func ParseToken(prefix, text string) (t Token, err error) {
	text = strings.TrimSpace(text)
	rest, ok := strings.CutPrefix(text, prefix)
	switch {
	case text == "":
		return t, errors.New("it is empty")
	case !ok && strings.HasPrefix(text, JoinPrefix):
		return t, fmt.Errorf("it is a join token, which is for adding machines; a token for a user or program starts with %s", prefix)
	case !ok && strings.HasPrefix(text, APIPrefix):
		return t, fmt.Errorf("it is a token for a user or program; a join token starts with %s", prefix)
	case !ok:
		return t, fmt.Errorf("it does not start with %s", prefix)
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(rest)
	if err != nil || len(raw) != len(t.Secret)+len(t.Mesh) || strings.ContainsAny(rest, "\r\n") { // the decoder skips newlines
		return t, fmt.Errorf("it is incomplete: a token consists of %s followed by 64 characters", prefix)
	}
	t.Prefix = prefix
	copy(t.Secret[:], raw)
	copy(t.Mesh[:], raw[len(t.Secret):])
	return t, nil
}

// Text returns the token in the form that users and programs exchange.
func (t Token) Text() string {
	return t.Prefix + base64.RawURLEncoding.EncodeToString(append(t.Secret[:], t.Mesh[:]...))
}

// Hash returns the form in which the mesh stores the token: the SHA-256 of its Text, as 64
// hexadecimal digits. The token is random, so no slow hash is needed.
func (t Token) Hash() string {
	sum := sha256.Sum256([]byte(t.Text()))
	return hex.EncodeToString(sum[:])
}

// NewSignedToken returns a stateless API token that any holder of the key can verify, and that is
// valid until expiresAt.
func NewSignedToken(key []byte, mesh Fingerprint, expiresAt time.Time) Token {
	t := Token{Prefix: APIPrefix, Mesh: mesh}
	binary.BigEndian.PutUint64(t.Secret[:8], uint64(expiresAt.Unix()))
	copy(t.Secret[8:], signature(key, t))
	return t
}

// SignedBy reports whether NewSignedToken created the token with the key, and the token has not
// expired.
func (t Token) SignedBy(key []byte, now time.Time) bool {
	return hmac.Equal(t.Secret[8:], signature(key, t)) && now.Unix() < int64(binary.BigEndian.Uint64(t.Secret[:8]))
}

func signature(key []byte, t Token) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(t.Secret[:8])
	mac.Write(t.Mesh[:])
	return mac.Sum(nil)[:len(t.Secret)-8]
}
