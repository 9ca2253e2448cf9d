// Package vault encrypts workspace secrets, so that they cannot be read from the replicated state
// or from a backup without the mesh secret.
package vault

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

// Vault encrypts with AES-256-GCM and a random nonce.
//
//	sealed = key id (4 bytes) | nonce (12) | encrypted value | tag (16)
//
// Workspace and name are authenticated too, so that a value cannot be moved to another secret.
type Vault struct {
	keys atomic.Pointer[[]key] // the first key encrypts
}

type key struct {
	aead cipher.AEAD
	raw  []byte
	id   [4]byte
}

// ErrUnknownKey is returned by Open if the value was sealed with a different key, which means that
// the mesh was restored without its old secret.
var ErrUnknownKey = errors.New("it was encrypted with a different mesh's secret")

// New returns a Vault with the given 32-byte keys. The first key encrypts, and any of them
// decrypts; the others are derived from earlier mesh secrets.
func New(keys ...[]byte) (*Vault, error) {
	v := &Vault{}
	return v, v.Use(keys...)
}

// Use replaces the keys.
func (v *Vault) Use(keys ...[]byte) error {
	var newKeys []key
	for _, raw := range keys {
		block, err := aes.NewCipher(raw)
		if err != nil {
			return fmt.Errorf("encrypt secrets: %w", err)
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return fmt.Errorf("encrypt secrets: %w", err)
		}
		k := key{aead: aead, raw: raw}
		sum := sha256.Sum256(append([]byte("key id of a vault\x00"), raw...))
		copy(k.id[:], sum[:])
		newKeys = append(newKeys, k)
	}
	v.keys.Store(&newKeys)
	return nil
}

// Seal encrypts the value of a secret.
func (v *Vault) Seal(workspace, name, value string) []byte {
	k := (*v.keys.Load())[0]
	return k.aead.Seal(k.id[:len(k.id):len(k.id)], nil, []byte(value), additionalData(workspace, name))
}

// Open decrypts the value that was sealed for the given workspace and name.
func (v *Vault) Open(workspace, name string, sealed []byte) (string, error) {
	for _, k := range *v.keys.Load() {
		if !bytes.HasPrefix(sealed, k.id[:]) {
			continue
		}
		value, err := k.aead.Open(nil, nil, sealed[len(k.id):], additionalData(workspace, name))
		if err != nil {
			return "", errors.New("its encrypted value is corrupt")
		}
		return string(value), nil
	}
	return "", ErrUnknownKey
}

// CanOpen reports whether a value was sealed with one of v's keys.
func (v *Vault) CanOpen(sealed []byte) bool {
	return slices.ContainsFunc(*v.keys.Load(), func(k key) bool { return bytes.HasPrefix(sealed, k.id[:]) })
}

// Digest returns a keyed hash of text that is stable across rotations of the mesh secret. Without
// the keys, it reveals nothing about text.
func (v *Vault) Digest(text string) string {
	keys := *v.keys.Load()
	h := hmac.New(sha256.New, keys[len(keys)-1].raw)
	_, _ = h.Write([]byte(text)) // never fails
	return hex.EncodeToString(h.Sum(nil))
}

func additionalData(workspace, name string) []byte { return []byte(workspace + "\x00" + name) }
