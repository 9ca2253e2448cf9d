package archive

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

// Unreported is a part of a value whose references no report (state.Holds) lists completely. It is
// scanned for IDs once something in use can read it, because reading all stored values would take
// hours.
type Unreported struct {
	BlobKey string
	Data    []byte // instead of BlobKey
	Sealed  bool
}

// unreportedParts returns the parts of a value that may hide references, other than its Data and
// Pickle. A report is complete only for the JSON: any other part may contain bytes into which the
// user's code has pickled a reference before the serializer saw them.
func unreportedParts(v *state.Value) (parts []Unreported) {
	if v.BlobKey != "" && v.Holds == nil {
		parts = append(parts, Unreported{BlobKey: v.BlobKey})
	}
	if s := v.Sealed; s != nil {
		parts = append(parts, Unreported{BlobKey: s.BlobKey, Data: s.Data, Sealed: true})
	}
	for _, r := range v.References {
		if r.Kind == "fragment" && !r.Layout().Mapped {
			parts = append(parts, Unreported{BlobKey: r.BlobKey})
		}
	}
	return parts
}

// errUnscannable means that a value's content cannot be read, and that waiting will not help.
var errUnscannable = errors.New("cannot be scanned")

const (
	// scanFormat is the suffix of a file with the IDs in a blob of at least minSavedScanBytes. It is
	// removed after savedScanTTL.
	scanFormat        = ".ids1"
	minSavedScanBytes = 1 << 20
	savedScanTTL      = 30 * 24 * time.Hour
	// maxCachedScans is the number of blobs whose IDs stay in memory.
	maxCachedScans = 2 * maxCachedResults
)

// scan returns the IDs of the runs and assets that occur in a part.
func (p *Reader) scan(ctx context.Context, v *state.View, part Unreported) ([]string, error) {
	if part.BlobKey == "" {
		return p.scanSealed(v, bytes.NewReader(part.Data))
	}
	if ids, ok := p.scanned.Get(part.BlobKey); ok {
		return ids, nil
	}
	if blob.CheckKey(part.BlobKey) != nil {
		return nil, nil
	}
	path := filepath.Join(p.indexDir, part.BlobKey+scanFormat)
	if saved, err := os.ReadFile(path); err == nil && p.indexDir != "" {
		return strings.Fields(string(saved)), nil
	}
	content, err := p.blobs.Peek(ctx, part.BlobKey)
	if errors.Is(err, blob.ErrNotFound) && (p.IsLost == nil || p.IsLost(ctx, v, part.BlobKey)) {
		return nil, fmt.Errorf("%w, because no node has blob %s", errUnscannable, part.BlobKey)
	}
	if err != nil {
		return nil, err
	}
	defer content.Close()
	counted, find := &countingReader{ctx: ctx, r: content}, findIDs
	if part.Sealed {
		find = p.scanSealed
	}
	ids, err := find(v, counted)
	if err != nil {
		return nil, err
	}
	if p.scanned.Add(part.BlobKey, ids); counted.n >= minSavedScanBytes && p.indexDir != "" {
		p.saveIndex(path, []byte(strings.Join(ids, "\n")))
	}
	return ids, nil
}

// countingReader counts the bytes that it reads, until its context is done.
type countingReader struct {
	ctx context.Context
	r   io.Reader
	n   int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := c.r.Read(b)
	c.n += int64(n)
	return n, err
}

// scanSealed is like findIDs for the encrypted copy of a value that contains a secret.
func (p *Reader) scanSealed(v *state.View, r io.Reader) ([]string, error) {
	sealed, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	plaintext, err := "", errors.New("there is no key")
	if p.Unseal != nil {
		plaintext, err = p.Unseal(sealed)
	}
	var payload struct { // as the agent writes it
		Text  json.RawMessage
		Exact []byte
	}
	if err == nil {
		err = json.Unmarshal([]byte(plaintext), &payload)
	}
	if err != nil {
		return nil, fmt.Errorf("%w, because its secret cannot be decrypted: %w", errUnscannable, err)
	}
	return findIDs(v, io.MultiReader(bytes.NewReader(payload.Text), bytes.NewReader(payload.Exact)))
}

// idsInPickle is like findIDs for a base64-encoded pickle.
func idsInPickle(v *state.View, encoded string) []string {
	pickle, _ := base64.StdEncoding.DecodeString(encoded) // what cannot be decoded cannot be loaded
	f := idFinder{view: v, found: map[string]bool{}}
	f.search(pickle)
	return slices.Sorted(maps.Keys(f.found))
}

const (
	assetIDBytes = 17
	// maxIDBytes limits a run ID together with the two bytes after it.
	maxIDBytes = 32
	// scanBlockBytes is how much content findIDs reads at a time, and overlapBytes how much of the
	// previous block it searches again.
	scanBlockBytes, overlapBytes = 64 << 10, 128
)

// findIDs returns the IDs of the existing assets that occur in content, and those of the existing
// runs whose executions, inputs or streams do. After a pickled AssetEntry, each blob key counts as a
// file.
func findIDs(v *state.View, content io.Reader) ([]string, error) {
	f, block := idFinder{view: v, found: map[string]bool{}}, make([]byte, overlapBytes+scanBlockBytes)
	for {
		n, err := content.Read(block[overlapBytes:])
		f.search(block[:overlapBytes+n])
		if err == io.EOF {
			return slices.Sorted(maps.Keys(f.found)), nil
		}
		if err != nil {
			return nil, err
		}
		copy(block, block[n:n+overlapBytes]) // an ID may span two blocks
	}
}

type idFinder struct {
	view       *state.View
	found      map[string]bool
	hasEntries bool
}

// pickledKey matches a blob key after its length, as pickle writes a short string.
var pickledKey = regexp.MustCompile(`@([0-9a-f]{64})`)

func (f *idFinder) search(data []byte) {
	v, found := f.view, f.found
	if f.hasEntries = f.hasEntries || bytes.Contains(data, []byte("AssetEntry")); f.hasEntries {
		for _, match := range pickledKey.FindAllSubmatch(data, -1) {
			found[state.FileID(string(match[1]))] = true
		}
	}
	for start, c := range data {
		if c != 'A' && c != 'R' {
			continue
		}
		end := start + 1
		for end < min(len(data), start+maxIDBytes-2) && isAlphanumeric(data[end]) {
			end++
		}
		switch rest := data[end:]; {
		case c == 'A' && end-start >= assetIDBytes:
			if id := string(data[start : start+assetIDBytes]); v.Asset(id) != nil {
				found[id] = true
			}
		case c == 'R' && (bytes.HasPrefix(rest, []byte(":")) || bytes.HasPrefix(rest, []byte("/i"))):
			if id := string(data[start:end]); v.Run(id) != nil || v.PackByRun(id) != nil {
				found[id] = true
			}
		}
	}
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}
