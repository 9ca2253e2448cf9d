// Package backup implements the backup file format, which holds a whole mesh: its state and the
// blobs that the state references.
package backup

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
)

// A backup is a tar archive, compressed with zstd:
//
//	backup.json    Info
//	state          the replicated tables, as a snapshot (consensus/state)
//	blobs.txt      the keys of all blobs that the state references, in order, one per line
//	blobs/KEY      their contents, except for blobs that are in the base backup
//	end.json       checksum of the first three and number of blobs; absent if the file is incomplete
const format = 1

const (
	nameInfo  = "backup.json"
	nameState = "state"
	nameKeys  = "blobs.txt"
	nameEnd   = "end.json"
	dirBlobs  = "blobs/"
)

// ErrCorrupt means that the data is not a complete, intact backup.
var ErrCorrupt = errors.New("the backup is corrupt")

// Info describes a backup.
type Info struct {
	Format int    `json:"format"`
	ID     string `json:"id"` // a ULID
	// Base is the ID of the backup that contains the blobs this one omits, and BaseName is its file
	// name. Both are "" if there is no base.
	Base      string `json:"base,omitempty"`
	BaseName  string `json:"baseName,omitempty"`
	ClusterID string `json:"clusterId"`
	Index     uint64 `json:"index"`   // log index of the state
	SavedAt   int64  `json:"savedAt"` // wall clock, ms
	Version   string `json:"version"`
	// Statistics of the state, for display.
	Workspaces int `json:"workspaces"`
	Runs       int `json:"runs"`       // in the tables
	PackedRuns int `json:"packedRuns"` // in packs
	Assets     int `json:"assets"`
	Secrets    int `json:"secrets"` // encrypted with a key that is not in the backup
}

// trailer is the last entry of a backup, and marks it as complete.
type trailer struct {
	SHA256    string `json:"sha256"`
	BlobCount int    `json:"contents"`
}

// Writer writes a backup.
type Writer struct {
	out      *gatedWriter
	zip      *zstd.Encoder
	tar      *tar.Writer
	checksum hash.Hash
	end      trailer
	time     time.Time
}

// NewWriter starts a backup.
func NewWriter(w io.Writer, info Info) (*Writer, error) {
	out := &gatedWriter{w: w}
	zip, err := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2))
	if err != nil {
		return nil, fmt.Errorf("write backup: %w", err)
	}
	b := &Writer{out: out, zip: zip, tar: tar.NewWriter(zip), checksum: sha256.New(), time: time.UnixMilli(info.SavedAt)}
	info.Format = format
	data, err := json.MarshalIndent(info, "", "  ")
	if err == nil {
		err = b.writeEntry(nameInfo, int64(len(data)), strings.NewReader(string(data)), b.checksum)
	}
	if err != nil {
		b.Abort()
	}
	return b, err
}

// Abort abandons an incomplete backup. Nothing is written after it returns, even though compression
// runs in separate goroutines.
func (b *Writer) Abort() {
	b.out.close()
	_ = b.zip.Close() // waits for work in progress
}

// gatedWriter forwards writes to w until it is closed, and then discards them.
type gatedWriter struct {
	mu     sync.Mutex // guards the fields below
	w      io.Writer
	closed bool
}

func (g *gatedWriter) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

func (g *gatedWriter) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return len(p), nil
	}
	return g.w.Write(p)
}

// writeEntry writes one entry; sum may be nil.
func (b *Writer) writeEntry(name string, size int64, r io.Reader, sum hash.Hash) error {
	if err := b.tar.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: b.time, Format: tar.FormatPAX}); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if sum != nil {
		r = io.TeeReader(r, sum)
	}
	n, err := io.Copy(b.tar, r)
	if err == nil && n != size {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("write %s to the backup: %w", name, err)
	}
	return nil
}

// State writes the snapshot. It must be called first, followed by Keys.
func (b *Writer) State(size int64, r io.Reader) error {
	return b.writeEntry(nameState, size, r, b.checksum)
}

// Keys writes the keys of the blobs that the state references.
func (b *Writer) Keys(keys []string) error {
	var text strings.Builder
	for _, key := range keys {
		text.WriteString(key + "\n")
	}
	return b.writeEntry(nameKeys, int64(text.Len()), strings.NewReader(text.String()), b.checksum)
}

// Blob writes the content of a blob.
func (b *Writer) Blob(key string, size int64, r io.Reader) error {
	b.end.BlobCount++
	return b.writeEntry(dirBlobs+key, size, r, nil)
}

// Close completes the backup.
func (b *Writer) Close() error {
	b.end.SHA256 = hex.EncodeToString(b.checksum.Sum(nil))
	data, err := json.Marshal(b.end)
	if err == nil {
		err = b.writeEntry(nameEnd, int64(len(data)), strings.NewReader(string(data)), nil)
	}
	if err == nil {
		err = b.tar.Close()
	}
	if err := errors.Join(err, b.zip.Close()); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}
