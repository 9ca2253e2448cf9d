package transport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Secrets holds all the secrets of its mesh that a node has. There is only one until it is rotated.
// In a rotation, the nodes first receive the new secret, then use it, and then refuse the old one.
// A node in one of these phases interoperates with nodes in the adjacent phases.
type Secrets struct {
	// Now is the secret with which the node authenticates and encrypts.
	Now Secret
	// Also is accepted from other nodes during a rotation. It is the next or the previous secret.
	// The zero value means none.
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
	for _, one := range append(s.Accepted(), s.Past...) {
		if !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return all
}

// Keys derives keys for one purpose. The first encrypts, and the others only decrypt.
func (s Secrets) Keys(purpose string) (keys [][]byte) {
	for _, one := range s.All() {
		keys = append(keys, one.Key(purpose))
	}
	return keys
}

// With is the first step of a rotation: the node accepts the next secret. After Using it uses that
// secret, and after Done it refuses the previous one.
func (s Secrets) With(next Secret) Secrets { return Secrets{Now: s.Now, Also: next, Past: s.Past} }

// Using is the second step of a rotation. It applies to the result of With.
func (s Secrets) Using() Secrets {
	return Secrets{Now: s.Also, Also: s.Now, Past: append([]Secret{s.Now}, s.Past...)}
}

// Done is the last step of a rotation. It applies to the result of Using.
func (s Secrets) Done() Secrets { return Secrets{Now: s.Now, Past: s.Past} }

// Replaced reports whether the most recent step was Using.
func (s Secrets) Replaced() bool { return slices.Contains(s.Past, s.Also) }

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
		kind, one, _ := strings.Cut(strings.TrimSpace(line), " ")
		secret, err := ParseSecret(one)
		switch {
		case err != nil:
			return s, fmt.Errorf("a line after the first one has no secret: %w", err)
		case kind == "also" && s.Also == (Secret{}):
			s.Also = secret
		case kind == "past":
			s.Past = append(s.Past, secret)
		default:
			return s, errors.New("a line after the first one begins with neither 'also' nor 'past', or there are two with 'also'")
		}
	}
	return s, nil
}
