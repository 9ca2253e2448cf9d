package backup

import (
	"archive/tar"
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"strings"

	"github.com/klauspost/compress/zstd"
)

// Parts holds the callbacks that receive the parts of a backup, in order. Each may be nil. If a
// callback returns an error, Read stops.
type Parts struct {
	Info  func(Info) error
	State func(size int64, r io.Reader) error
	// Keys receives the keys of all blobs that the state references.
	Keys func(keys []string) error
	// Blob receives the content of a blob, which has not been verified yet.
	Blob func(key string, size int64, r io.Reader) error
}

// Contents describes a complete backup.
type Contents struct {
	Info
	StateBytes int64 `json:"stateBytes"`
	Blobs      int   `json:"blobs"` // referenced by the state
	Stored     int   `json:"stored"`
	BlobBytes  int64 `json:"blobBytes"` // size of the stored blobs
}

const maxInfoBytes = 1 << 20

// Read reads a whole backup, and verifies the content of every blob against its key. If the backup
// is corrupt or truncated, the error wraps ErrCorrupt; some callbacks of p may have been called by
// then.
func Read(r io.Reader, p Parts) (Contents, error) {
	zip, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(64<<20))
	if err != nil {
		return Contents{}, fmt.Errorf("read backup: %w", err)
	}
	defer zip.Close()
	b := &reader{tar: tar.NewReader(zip), parts: p, sum: sha256.New()}
	for _, step := range []func() error{b.info, b.state, b.keys, b.blobs} {
		if err := step(); err != nil {
			return b.Contents, err
		}
	}
	return b.Contents, nil
}

type reader struct {
	Contents
	tar   *tar.Reader
	parts Parts
	sum   hash.Hash
}

// corruptError returns the error for a part that cannot be read. File system errors are returned
// unchanged, because they say nothing about the backup's content.
func corruptError(part string, err error) error {
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated", ErrCorrupt)
	}
	return fmt.Errorf("%w: %s: %w", ErrCorrupt, part, err)
}

// entry advances to the next tar entry, which must have the given name.
func (b *reader) entry(name string) (*tar.Header, error) {
	header, err := b.tar.Next()
	if err != nil {
		return nil, corruptError("tar header", err)
	}
	if header.Name != name {
		return nil, fmt.Errorf("%w: found %.80q where %s was expected", ErrCorrupt, header.Name, name)
	}
	return header, nil
}

func (b *reader) info() error {
	if _, err := b.entry(nameInfo); err != nil {
		return err
	}
	data, err := io.ReadAll(io.LimitReader(io.TeeReader(b.tar, b.sum), maxInfoBytes))
	if err == nil {
		err = json.Unmarshal(data, &b.Info)
	}
	if err != nil {
		return corruptError(nameInfo, err)
	}
	if b.Format != format {
		return fmt.Errorf("the backup has format %d, which this version does not support: restore it with a newer version", b.Format)
	}
	if b.parts.Info == nil {
		return nil
	}
	return b.parts.Info(b.Info)
}

func (b *reader) state() error {
	header, err := b.entry(nameState)
	if err != nil {
		return err
	}
	b.StateBytes = header.Size
	in := io.TeeReader(b.tar, b.sum)
	if b.parts.State != nil {
		if err := b.parts.State(header.Size, in); err != nil {
			return err
		}
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return corruptError(nameState, err)
	}
	return nil
}

func (b *reader) keys() error {
	if _, err := b.entry(nameKeys); err != nil {
		return err
	}
	var keys []string
	lines := bufio.NewScanner(io.TeeReader(b.tar, b.sum))
	for lines.Scan() {
		keys = append(keys, lines.Text())
	}
	if err := lines.Err(); err != nil {
		return corruptError(nameKeys, err)
	}
	b.Blobs = len(keys)
	if b.parts.Keys == nil {
		return nil
	}
	return b.parts.Keys(keys)
}

// blobs reads the blob contents and the trailer.
func (b *reader) blobs() error {
	for {
		header, err := b.tar.Next()
		if err != nil {
			return corruptError("tar header", err)
		}
		key, isBlob := strings.CutPrefix(header.Name, dirBlobs)
		if !isBlob {
			return b.finish(header)
		}
		b.Stored++
		b.BlobBytes += header.Size
		sum := sha256.New()
		in := io.TeeReader(b.tar, sum)
		if b.parts.Blob != nil {
			if err := b.parts.Blob(key, header.Size, in); err != nil {
				return err
			}
		}
		if _, err := io.Copy(io.Discard, in); err != nil {
			return corruptError(header.Name, err)
		}
		if got := hex.EncodeToString(sum.Sum(nil)); got != key {
			return fmt.Errorf("%w: the content of blob %.80s has hash %s", ErrCorrupt, key, got)
		}
	}
}

func (b *reader) finish(header *tar.Header) error {
	var e trailer
	data, err := io.ReadAll(io.LimitReader(b.tar, maxInfoBytes))
	if err == nil && header.Name == nameEnd {
		err = json.Unmarshal(data, &e)
	}
	switch {
	case err != nil:
		return corruptError(nameEnd, err)
	case header.Name != nameEnd:
		return fmt.Errorf("%w: found %.80q where %s was expected", ErrCorrupt, header.Name, nameEnd)
	case e.SHA256 != hex.EncodeToString(b.sum.Sum(nil)):
		return fmt.Errorf("%w: its checksum does not match its content", ErrCorrupt)
	case e.BlobCount != b.Stored:
		return fmt.Errorf("%w: it contains %d blobs instead of %d", ErrCorrupt, b.Stored, e.BlobCount)
	}
	if _, err := b.tar.Next(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: it has trailing data", ErrCorrupt)
	}
	return nil
}
