package machines

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
)

// Rotate responds as if storage had been rotated, for compatibility with Coflux 0.11. History is
// not stored in epochs here, so there is nothing to do.
func Rotate(s *base.Service, w http.ResponseWriter, _ *http.Request) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// ValidTokenHash reports whether text is a hex-encoded SHA-256 hash.
func ValidTokenHash(text string) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && len(raw) == sha256.Size
}
