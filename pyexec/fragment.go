package pyexec

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// Fragment is a reference to bytes outside the JSON of a value. On the wire it is an array that
// begins with "fragment".
type Fragment struct {
	Format   string // bytes, pickle, json, parquet; others are passed on
	Path     string // absolute path of the file with the content
	Size     int64
	Metadata json.RawMessage // an object
}

// ParseFragment parses a reference. It returns false if the reference is not to a fragment.
func ParseFragment(raw json.RawMessage) (f Fragment, ok bool) {
	var kind string
	parts := []any{&kind, &f.Format, &f.Path, &f.Size, &f.Metadata}
	if json.Unmarshal(raw, &parts) != nil || kind != "fragment" || f.Path == "" {
		return Fragment{}, false
	}
	return f, true
}

// Reference encodes the fragment in the form that executors read.
func (f Fragment) Reference() (json.RawMessage, error) {
	metadata := f.Metadata
	if len(metadata) == 0 || string(metadata) == "null" {
		metadata = json.RawMessage("{}")
	}
	raw, err := json.Marshal([]any{"fragment", f.Format, f.Path, f.Size, metadata})
	if err != nil {
		return nil, fmt.Errorf("cannot encode a fragment reference: %w", err)
	}
	return raw, nil
}

// hold keeps the process's files until the returned function is called, even after it has exited.
// That function removes the files of the given values.
func (e *executor) hold(result *Value, others ...Value) (release func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fileHolds++
	return sync.OnceFunc(func() {
		if result != nil {
			e.removeValueFiles(*result)
		}
		for _, v := range others {
			e.removeValueFiles(v)
		}
		e.mu.Lock()
		e.fileHolds--
		cleanup := e.cleanup
		last := e.fileHolds == 0
		e.mu.Unlock()
		e.removeExpiredShared()
		if last && cleanup != nil {
			cleanup()
		}
	})
}

// removeValueFiles removes the files of a value after it has been read.
func (e *executor) removeValueFiles(v Value) {
	paths := []string{v.Path}
	for _, raw := range v.References {
		if f, ok := ParseFragment(raw); ok {
			paths = append(paths, f.Path)
		}
	}
	for _, path := range paths {
		if e.owns(path) {
			_ = e.pool.area.user.Do(func() error { return os.Remove(path) }) // otherwise removed with its directory
		}
	}
}

// owns reports whether a file was created to carry a value: it is in the values directory, or has
// the location and name that the published package uses. Other files may belong to the user.
func (e *executor) owns(path string) bool {
	dir, name := filepath.Split(path)
	dir = filepath.Clean(dir)
	return dir == e.valuesDir || e.pool.py.thirdParty && dir == e.temp.path && strings.HasPrefix(name, "coflux_")
}
