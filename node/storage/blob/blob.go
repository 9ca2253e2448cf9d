// Package blob stores values by the SHA-256 of their content, and replicates them to other nodes.
package blob

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
)

const (
	// largeSize is the size from which avoiding a copy, a hash or a transfer is worth extra system
	// calls or a request.
	largeSize = 1 << 20
	// maxOffset is beyond the end of any file.
	maxOffset = math.MaxInt64
)

// ExpiredKey replaces the key of a blob that retention has removed. It equals state.ExpiredKey.
const ExpiredKey = "6578706972656400000000000000000000000000000000000000000000000000"

var (
	// ErrNotFound means that all nodes responded and none has the blob.
	ErrNotFound = errors.New("blob not found")
	// ErrExpired is the error for reading ExpiredKey.
	ErrExpired = errors.New("the value has expired: it was removed under the retention settings ('coflux history'), and only a new run can compute it again")
	// ErrUnavailable means that no responding node has the blob, and some nodes did not respond.
	ErrUnavailable = errors.New("blob is currently unavailable")
	// ErrBadKey means that a key is not 64 lowercase hexadecimal digits.
	ErrBadKey = errors.New("blob key is malformed: it must be 64 lowercase hexadecimal digits")
	// ErrHashMismatch means that the content does not match the key.
	ErrHashMismatch = errors.New("blob content does not match its key")
	// ErrUnderReplicated means that too few nodes hold a copy.
	ErrUnderReplicated = errors.New("blob has too few copies")
	// ErrFull means that a disk has no space for the blob.
	ErrFull = errors.New("the disk is full")
)

// Store stores blobs. A key is the lowercase hexadecimal SHA-256 of the content.
type Store interface {
	// Put stores the content, and returns once it meets the store's durability guarantee.
	Put(ctx context.Context, r io.Reader) (key string, size int64, err error)
	// PutKey is like Put, but returns ErrHashMismatch unless the content has the given key.
	PutKey(ctx context.Context, key string, r io.Reader) error
	// Open verifies the content against the key before it returns any of it.
	Open(ctx context.Context, key string) (io.ReadCloser, int64, error)
	// Has reports whether Open would find the blob.
	Has(ctx context.Context, key string) (bool, error)
}

var keyPattern = regexp.MustCompile(`\A[0-9a-f]{64}\z`)

// CheckKey returns ErrBadKey for anything that is not a key.
func CheckKey(key string) error {
	if !keyPattern.MatchString(key) {
		return fmt.Errorf("%w: %.80q", ErrBadKey, key)
	}
	return nil
}

// KeyOf returns the key of content.
func KeyOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

func notFound(key string) error { return fmt.Errorf("%w: %s", ErrNotFound, key) }

func hashMismatchError(key, got string) error {
	return fmt.Errorf("%w: the content of %s has hash %s", ErrHashMismatch, key, got)
}
