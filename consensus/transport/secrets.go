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
	// Primary is the secret that the node uses to authenticate and encrypt.
	Primary Secret `json:"Now"`
	// Secondary is also accepted from other nodes during a rotation. It is the next or the previous
	// secret. The zero value means none.
	Secondary Secret `json:"Also"`
	// Previous holds earlier secrets, newest first. They decrypt older data, and let clients that
	// predate a rotation recognize the mesh.
	Previous []Secret `json:"Past"`
}

// SingleSecret returns the secrets of a mesh whose secret has never been rotated.
func SingleSecret(s Secret) Secrets { return Secrets{Primary: s} }

// Accepted returns the secrets with which other nodes may authenticate.
func (s Secrets) Accepted() []Secret {
	if s.Secondary == (Secret{}) {
		return []Secret{s.Primary}
	}
	return []Secret{s.Primary, s.Secondary}
}

// All returns the accepted and previous secrets, without duplicates.
func (s Secrets) All() (all []Secret) {
	for _, secret := range append(s.Accepted(), s.Previous...) {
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
	return Secrets{Primary: s.Primary, Secondary: next, Previous: s.Previous}
}

// Promote is the second step of a rotation. It applies to the result of BeginRotation.
func (s Secrets) Promote() Secrets {
	return Secrets{Primary: s.Secondary, Secondary: s.Primary, Previous: append([]Secret{s.Primary}, s.Previous...)}
}

// FinishRotation is the last step of a rotation. It applies to the result of Promote.
func (s Secrets) FinishRotation() Secrets { return Secrets{Primary: s.Primary, Previous: s.Previous} }

// Promoted reports whether the most recent step was Promote.
func (s Secrets) Promoted() bool { return slices.Contains(s.Previous, s.Secondary) }

// Text returns the secrets in their file format: one per line, the current one first.
func (s Secrets) Text() string {
	lines := s.Primary.Text() + "\n"
	if s.Secondary != (Secret{}) {
		lines += "also " + s.Secondary.Text() + "\n"
	}
	for _, old := range s.Previous {
		lines += "past " + old.Text() + "\n"
	}
	return lines
}

// ParseSecrets parses the format returned by Text. A single secret is also valid input.
func ParseSecrets(text string) (s Secrets, err error) {
	first, rest, _ := strings.Cut(strings.TrimSpace(text), "\n")
	if s.Primary, err = ParseSecret(first); err != nil {
		return s, err
	}
	for line := range strings.Lines(rest) {
		kind, encoded, _ := strings.Cut(strings.TrimSpace(line), " ")
		secret, err := ParseSecret(encoded)
		switch {
		case err != nil:
			return s, fmt.Errorf("invalid secret on a line after the first: %w", err)
		case kind == "also" && s.Secondary == (Secret{}):
			s.Secondary = secret
		case kind == "past":
			s.Previous = append(s.Previous, secret)
		default:
			return s, errors.New("each line after the first must start with 'also' or 'past', and only one may start with 'also'")
		}
	}
	return s, nil
}
