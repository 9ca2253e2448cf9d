package transport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Secrets holds all of a node's mesh secrets. There is only one until it is rotated. In a rotation,
// the nodes first receive the new secret, then use it, and then refuse the old one. A node in one
// of these phases interoperates with nodes in the adjacent phases.
type Secrets struct {
	// Now is the primary secret, which the node uses to authenticate and encrypt.
	Now Secret
	// Also is the secondary secret, which is accepted from other nodes during a rotation. It is the
	// next or the previous secret. The zero value means none.
	Also Secret
	// Past are earlier secrets, newest first. They decrypt older data, and let clients from that
	// time recognize the mesh.
	Past []Secret
}

// Only returns the secrets of a mesh whose secret has never been rotated.
func Only(s Secret) Secrets { return Secrets{Now: s} }

// Accepted returns the secrets with which other nodes may authenticate.
func (s Secrets) Accepted() []Secret {
	if s.Also == (Secret{}) {
		return []Secret{s.Now}
	}
	return []Secret{s.Now, s.Also}
}

// All returns the accepted and past secrets, without duplicates.
func (s Secrets) All() (all []Secret) {
	for _, secret := range append(s.Accepted(), s.Past...) {
		if !slices.Contains(all, secret) {
			all = append(all, secret)
		}
	}
	return all
}

// Keys derives keys for one purpose. The first encrypts, and the others only decrypt.
func (s Secrets) Keys(purpose string) (keys [][]byte) {
	for _, secret := range s.All() {
		keys = append(keys, secret.Key(purpose))
	}
	return keys
}

// BeginRotation is the first step of a rotation: the node accepts the next secret. After Promote it
// uses that secret, and after FinishRotation it refuses the previous one.
func (s Secrets) BeginRotation(next Secret) Secrets {
	return Secrets{Now: s.Now, Also: next, Past: s.Past}
}

// Promote is the second step of a rotation. It applies to the result of BeginRotation.
func (s Secrets) Promote() Secrets {
	return Secrets{Now: s.Also, Also: s.Now, Past: append([]Secret{s.Now}, s.Past...)}
}

// FinishRotation is the last step of a rotation. It applies to the result of Promote.
func (s Secrets) FinishRotation() Secrets { return Secrets{Now: s.Now, Past: s.Past} }

// Promoted reports whether the most recent step was Promote.
func (s Secrets) Promoted() bool { return slices.Contains(s.Past, s.Also) }

// Text returns the secrets in their file format: one per line, the current one first.
func (s Secrets) Text() string {
	lines := s.Now.Text() + "\n"
	if s.Also != (Secret{}) {
		lines += "also " + s.Also.Text() + "\n"
	}
	for _, old := range s.Past {
		lines += "past " + old.Text() + "\n"
	}
	return lines
}

// ParseSecrets parses the format returned by Text. A single secret is also valid input.
func ParseSecrets(text string) (s Secrets, err error) {
	first, rest, _ := strings.Cut(strings.TrimSpace(text), "\n")
	if s.Now, err = ParseSecret(first); err != nil {
		return s, err
	}
	for line := range strings.Lines(rest) {
		kind, encoded, _ := strings.Cut(strings.TrimSpace(line), " ")
		secret, err := ParseSecret(encoded)
		switch {
		case err != nil:
			return s, fmt.Errorf("invalid secret on a line after the first: %w", err)
		case kind == "also" && s.Also == (Secret{}):
			s.Also = secret
		case kind == "past":
			s.Past = append(s.Past, secret)
		default:
			return s, errors.New("each line after the first must start with 'also' or 'past', and only one may start with 'also'")
		}
	}
	return s, nil
}
