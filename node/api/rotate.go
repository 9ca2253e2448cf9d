package api

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
)

// rotate responds as if storage had been rotated, for compatibility with Coflux 0.11. History is
// not stored in epochs here, so there is nothing to do.
func (s *Server) rotate(w http.ResponseWriter, _ *http.Request) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// isSuperToken reports whether token is the super token. It returns false if none is configured.
func (s *Server) isSuperToken(token string) bool {
	want, err := hex.DecodeString(s.SuperTokenHash)
	if token == "" || err != nil || len(want) != sha256.Size {
		return false
	}
	got := sha256.Sum256([]byte(token))
	return subtle.ConstantTimeCompare(got[:], want) == 1
}

// ValidTokenHash reports whether text is a hex-encoded SHA-256 hash.
func ValidTokenHash(text string) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && len(raw) == sha256.Size
}
