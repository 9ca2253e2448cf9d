// Package joined serves a pickle with parts under the SHA-256 of its self-contained form, without
// storing that form. It stores only an alias from the hash to the joined key (package parts), so the
// hash works for exactly as long as the parts exist.
package joined

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/internal/lrucache"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec/parts"
)

// Blobs is the blob store of the mesh.
type Blobs interface {
	blob.Store
	// Hold protects blobs from garbage collection for an hour.
	Hold(ctx context.Context, keys []string) error
}

// Alias describes a self-contained pickle.
type Alias struct {
	Hash      string `json:"hash"`
	JoinedKey string `json:"joinedKey"`
	Size      int64  `json:"size"`
}

// Store is a blob store in which aliases are blobs too.
type Store struct {
	Blobs
	dir    string
	share  func(context.Context, Alias)
	hashes lrucache.Cache[string, string] // by joined key
}

// maxCachedHashes is the number of pickles whose hashes are not computed again.
const maxCachedHashes = 4096

// New returns a Store that keeps its aliases in dir. share passes a new alias to Add on other nodes.
func New(blobs Blobs, dir string, share func(context.Context, Alias)) *Store {
	hashes := lrucache.New[string, string](maxCachedHashes)
	return &Store{Blobs: blobs, dir: dir, share: share, hashes: hashes}
}

var errInvalid = errors.New("not a joined key")

func parse(joinedKey string) (parts.Plan, error) {
	plan, ok := parts.ParseKey(joinedKey)
	if !ok || slices.ContainsFunc(plan.Sources(), func(key string) bool { return blob.CheckKey(key) != nil }) {
		return nil, errInvalid
	}
	return plan, nil
}

// Hash returns the SHA-256 of what a joined key downloads, and makes it a key of the store.
func (s *Store) Hash(ctx context.Context, joinedKey string) (string, error) {
	if hash, ok := s.hashes.Get(joinedKey); ok && s.read(hash).JoinedKey == joinedKey {
		return hash, nil
	}
	plan, err := parse(joinedKey)
	if err != nil {
		return "", err
	}
	content, sum := s.join(ctx, plan), sha256.New()
	defer content.Close()
	size, err := io.Copy(sum, content)
	if err != nil {
		return "", err
	}
	alias := Alias{hex.EncodeToString(sum.Sum(nil)), joinedKey, size}
	if err := s.Add(alias); err != nil {
		return "", err
	}
	s.share(ctx, alias)
	return alias.Hash, nil
}

// join returns the self-contained pickle. Reading it fails once ctx is done.
func (s *Store) join(ctx context.Context, plan parts.Plan) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		stop := context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
		defer stop()
		w.CloseWithError(plan.Write(w, func(key string) (io.ReadCloser, int64, error) { return s.Blobs.Open(ctx, key) }))
	}()
	return r
}

// Add stores an alias.
func (s *Store) Add(a Alias) error {
	data, err := json.Marshal(a)
	if err := errors.Join(err, blob.CheckKey(a.Hash), os.MkdirAll(s.dir, 0o700)); err != nil {
		return err
	}
	s.hashes.Add(a.JoinedKey, a.Hash)
	return atomicfile.Write(filepath.Join(s.dir, a.Hash), data, atomicfile.Options{})
}

// read returns the alias with a hash, or the zero Alias.
func (s *Store) read(hash string) (a Alias) {
	if blob.CheckKey(hash) != nil {
		return Alias{}
	}
	if data, err := os.ReadFile(filepath.Join(s.dir, hash)); err != nil || json.Unmarshal(data, &a) != nil {
		return Alias{}
	}
	return a
}

// resolve returns the plan and the size of an alias. The plan is nil unless all its parts exist.
func (s *Store) resolve(ctx context.Context, hash string) (parts.Plan, int64, error) {
	alias := s.read(hash)
	plan, err := parse(alias.JoinedKey)
	if err != nil {
		return nil, 0, nil
	}
	for _, key := range plan.Sources() {
		if exists, err := s.Blobs.Has(ctx, key); !exists {
			return nil, 0, err
		}
	}
	return plan, alias.Size, nil
}

// OpenAlias is like Open, but returns blob.ErrNotFound for anything but an alias.
func (s *Store) OpenAlias(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	plan, size, err := s.resolve(ctx, key)
	if plan == nil {
		return nil, 0, errors.Join(blob.ErrNotFound, err)
	}
	return s.join(ctx, plan), size, nil
}

// Open implements blob.Store.
func (s *Store) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	if content, size, err := s.OpenAlias(ctx, key); err == nil {
		return content, size, nil
	}
	return s.Blobs.Open(ctx, key)
}

// Has implements blob.Store.
func (s *Store) Has(ctx context.Context, key string) (bool, error) {
	if plan, _, _ := s.resolve(ctx, key); plan != nil {
		return true, nil
	}
	return s.Blobs.Has(ctx, key)
}

// Hold implements Blobs. It stores the content of aliases, because rows can refer only to blobs.
func (s *Store) Hold(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if content, _, err := s.OpenAlias(ctx, key); err == nil {
			if err := errors.Join(s.PutKey(ctx, key, content), content.Close()); err != nil {
				return err
			}
		}
	}
	return s.Blobs.Hold(ctx, keys)
}

// Sweep removes the aliases of deleted values until ctx is done: after an hour, and then daily.
func (s *Store) Sweep(ctx context.Context) {
	for wait := time.Hour; clock.Sleep(ctx, wait); wait = 24 * time.Hour {
		s.sweep(ctx)
	}
}

func (s *Store) sweep(ctx context.Context) {
	entries, _ := os.ReadDir(s.dir) // it exists only once there is an alias
	for _, e := range entries {
		if plan, _, err := s.resolve(ctx, e.Name()); plan == nil && err == nil {
			_ = os.Remove(filepath.Join(s.dir, e.Name())) // or in the next sweep
		}
	}
}
