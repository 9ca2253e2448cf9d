// Package asset defines the list of files that make up an asset, as stored in a blob.
package asset

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Limits of an asset.
const (
	MaxEntries = 100_000
	// MaxListBytes is the maximum size of an asset's list, in bytes.
	MaxListBytes = 64 << 20
	maxPath      = 1 << 10
	maxName      = 1 << 10
	maxMetadata  = 4 << 10
)

// List is an asset: an optional name, and files by path. Equal lists have identical encodings.
type List struct {
	Name    *string          `json:"name"`
	Entries map[string]Entry `json:"entries"`
}

// Entry is a file of an asset. Its JSON form is the array [blob key, size, metadata].
type Entry struct {
	BlobKey  string
	Size     int64 // bytes
	Metadata map[string]any
}

// MarshalJSON encodes e as an array.
func (e Entry) MarshalJSON() ([]byte, error) {
	if e.Metadata == nil {
		e.Metadata = map[string]any{}
	}
	return json.Marshal([]any{e.BlobKey, e.Size, e.Metadata})
}

// UnmarshalJSON decodes e from an array. The metadata is optional.
func (e *Entry) UnmarshalJSON(data []byte) error {
	var parts []json.RawMessage
	if err := json.Unmarshal(data, &parts); err != nil || len(parts) < 2 || len(parts) > 3 {
		return fmt.Errorf("an asset entry must be [blob key, size, metadata], not %.100s", data)
	}
	err := errors.Join(json.Unmarshal(parts[0], &e.BlobKey), json.Unmarshal(parts[1], &e.Size))
	if len(parts) == 3 {
		dec := json.NewDecoder(bytes.NewReader(parts[2]))
		dec.UseNumber() // preserve numbers as written
		err = errors.Join(err, dec.Decode(&e.Metadata))
	}
	if err != nil {
		return fmt.Errorf("an asset entry must be [blob key, size, metadata], not %.100s: %w", data, err)
	}
	return nil
}

// Encode validates and encodes a list.
func Encode(l List) ([]byte, error) {
	if err := l.check(); err != nil {
		return nil, err
	}
	data, err := json.Marshal(l) // the keys of maps are sorted
	if err == nil && len(data) > MaxListBytes {
		err = fmt.Errorf("the asset's file list is %d MiB, and the limit is %d MiB: split the asset, or pack its files into an archive", len(data)>>20, MaxListBytes>>20)
	}
	return data, err
}

// Decode decodes and validates a list.
func Decode(data []byte) (l List, err error) {
	if err := json.Unmarshal(data, &l); err != nil {
		return l, fmt.Errorf("not a valid asset file list: %w", err)
	}
	return l, l.check()
}

// Size returns the total size of all files, in bytes.
func (l List) Size() (bytes int64) {
	for _, e := range l.Entries {
		bytes += e.Size
	}
	return bytes
}

// SingleFile returns the file of a single-file asset. ok is false for any other asset.
func (l List) SingleFile() (path string, e Entry, ok bool) {
	if len(l.Entries) == 1 {
		for path, e = range l.Entries {
			return path, e, true
		}
	}
	return "", Entry{}, false
}

func (l List) check() error {
	switch {
	case len(l.Entries) == 0:
		return errors.New("an asset must contain at least one file")
	case len(l.Entries) > MaxEntries:
		return fmt.Errorf("an asset can have at most %d files, not %d: split it, or pack them into an archive", MaxEntries, len(l.Entries))
	case l.Name != nil && len(*l.Name) > maxName:
		return fmt.Errorf("an asset name can be at most %d bytes long, not %d", maxName, len(*l.Name))
	}
	paths := make([]string, 0, len(l.Entries))
	for p, e := range l.Entries {
		if err := CheckPath(p); err != nil {
			return err
		}
		if e.Size < 0 {
			return fmt.Errorf("%s in the asset has an invalid size of %d bytes", p, e.Size)
		}
		if data, err := json.Marshal(e.Metadata); err != nil || len(data) > maxMetadata {
			return fmt.Errorf("the metadata of %s exceeds %d bytes", p, maxMetadata)
		}
		paths = append(paths, p+"/")
	}
	slices.Sort(paths)
	for i := 1; i < len(paths); i++ { // a path sorts directly before the paths below it
		if strings.HasPrefix(paths[i], paths[i-1]) {
			return fmt.Errorf("%s is a file in the asset, so it cannot contain %s", strings.TrimSuffix(paths[i-1], "/"), strings.TrimSuffix(paths[i], "/"))
		}
	}
	return nil
}

// CheckPath returns an error unless p is in canonical form: relative, slash-separated, and without
// . or .. elements.
func CheckPath(p string) error {
	if p == "" || p == "." || path.IsAbs(p) || path.Clean(p) != p || p == ".." || strings.HasPrefix(p, "../") || strings.ContainsRune(p, 0) {
		return fmt.Errorf("%q is not a valid asset path: it must be relative and normalized, and must not escape the asset", p)
	}
	if len(p) > maxPath {
		return fmt.Errorf("an asset path can be at most %d bytes long: %.50q is %d", maxPath, p, len(p))
	}
	return nil
}
