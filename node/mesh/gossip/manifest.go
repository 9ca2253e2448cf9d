package gossip

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

const (
	// MaxManifest is the maximum compressed size of a node's manifest.
	MaxManifest = 1 << 20
	// maxUncompressed is the maximum size of a manifest after decompression.
	maxUncompressed = 16 << 20
	// maxInlineManifest is the size of the largest manifest that is included in every push/pull.
	// Larger ones are only fetched, so that a state sync stays cheap.
	maxInlineManifest = 64 << 10

	stateMagic   = 'M'
	stateVersion = 1
)

var errState = errors.New("the peer's gossip state is malformed or from a different version")

// Hash returns the name by which a manifest's content is announced and fetched.
func Hash(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])[:hashLen]
}

// manifest is one node's content, as encoded in the push/pull state:
//
//	'M' version | id length (1) id | hash (16) | length (4, big endian) gzip bytes
type manifest struct {
	ID   string
	Hash string
	Gzip []byte
}

func encodeState(m manifest) []byte {
	b := make([]byte, 0, 3+len(m.ID)+hashLen+4+len(m.Gzip))
	b = append(b, stateMagic, stateVersion, byte(len(m.ID)))
	b = append(b, m.ID...)
	b = append(b, m.Hash...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Gzip)))
	return append(b, m.Gzip...)
}

// decodeState decodes untrusted input. Bytes after the manifest are reserved for later versions.
func decodeState(b []byte) (manifest, error) {
	if len(b) < 3 || b[0] != stateMagic || b[1] != stateVersion {
		return manifest{}, errState
	}
	idLen := int(b[2])
	b = b[3:]
	if idLen > maxID || len(b) < idLen+hashLen+4 {
		return manifest{}, errState
	}
	m := manifest{ID: string(b[:idLen]), Hash: string(b[idLen : idLen+hashLen])}
	b = b[idLen+hashLen:]
	size := binary.BigEndian.Uint32(b)
	b = b[4:]
	if size > MaxManifest || uint64(size) > uint64(len(b)) {
		return manifest{}, errState
	}
	m.Gzip = bytes.Clone(b[:size])
	return m, nil
}

func compress(content []byte) ([]byte, error) {
	var buf bytes.Buffer
	w := gzip.NewWriter(&buf)
	if _, err := w.Write(content); err != nil {
		return nil, fmt.Errorf("cannot compress the manifest: %w", err)
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("cannot compress the manifest: %w", err)
	}
	if len(content) > maxUncompressed || buf.Len() > MaxManifest {
		return nil, fmt.Errorf("the manifest is %d bytes compressed, and the limit is %d: declare fewer targets on this node", buf.Len(), MaxManifest)
	}
	return buf.Bytes(), nil
}

// uncompress returns the content only if it matches the hash.
func uncompress(b []byte, hash string) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, fmt.Errorf("cannot decompress manifest %s: %w", hash, err)
	}
	content, err := io.ReadAll(io.LimitReader(r, maxUncompressed+1))
	if err != nil {
		return nil, fmt.Errorf("cannot decompress manifest %s: %w", hash, err)
	}
	if err := verify(content, hash); err != nil {
		return nil, err
	}
	return content, nil
}

func verify(content []byte, hash string) error {
	if len(content) > maxUncompressed {
		return fmt.Errorf("manifest %s decompresses to more than %d bytes", hash, maxUncompressed)
	}
	if got := Hash(content); got != hash {
		return fmt.Errorf("hash mismatch for manifest %s: received content has hash %s", hash, got)
	}
	return nil
}
