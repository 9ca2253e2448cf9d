package blob

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func discardLogger() hclog.Logger { return hclog.New(&hclog.LoggerOptions{Output: io.Discard}) }

func newTestLocal(t testing.TB) *Local {
	t.Helper()
	l, err := Open(t.TempDir(), nil)
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	return l
}

// TestConformance checks every implementation against the contract of Store.
func TestConformance(t *testing.T) {
	t.Parallel()
	for name, newStore := range map[string]func(*testing.T) Store{
		"local":                  func(t *testing.T) Store { return newTestLocal(t) },
		"mesh of one":            func(t *testing.T) Store { return newMesh(t, 1).store("n0") },
		"mesh of five":           func(t *testing.T) Store { return newMesh(t, 5).store("n0") },
		"read from another node": func(t *testing.T) Store { m := newMesh(t, 5); return splitStore{m.store("n1"), m.store("n4")} },
		"external store only":    func(t *testing.T) Store { return newExternalOnlyStore(t) },
		"one of six down":        func(t *testing.T) Store { m := newMesh(t, 6); m.setFault("n3", errNodeDown); return m.store("n0") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkConformance(t, newStore(t))
		})
	}
}

// externalOnlyStore is a mesh whose nodes keep no blobs: all blobs are in the external store.
type externalOnlyStore struct {
	*Mesh
	external fakeExternal
	mu       *sync.Mutex // guards external
}

func newExternalOnlyStore(t *testing.T) *externalOnlyStore {
	d := &externalOnlyStore{newMesh(t, 1).store("n0"), fakeExternal{}, &sync.Mutex{}}
	d.External = lockedExternal{d}
	return d
}

// lockedExternal accesses the external store of d under its mutex.
type lockedExternal struct{ d *externalOnlyStore }

func (l lockedExternal) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	l.d.mu.Lock()
	defer l.d.mu.Unlock()
	return l.d.external.Get(ctx, key)
}

func (l lockedExternal) Retains(ctx context.Context, key string) (bool, error) {
	l.d.mu.Lock()
	defer l.d.mu.Unlock()
	return l.d.external.Retains(ctx, key)
}

func (d *externalOnlyStore) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	key, size, err := d.Mesh.Put(ctx, r)
	if err != nil {
		return "", 0, err
	}
	return key, size, d.drop(ctx, key)
}

func (d *externalOnlyStore) PutKey(ctx context.Context, key string, r io.Reader) error {
	if err := d.Mesh.PutKey(ctx, key, r); err != nil {
		return err
	}
	return d.drop(ctx, key)
}

func (d *externalOnlyStore) drop(ctx context.Context, key string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	content, err := ReadAll(ctx, d.Local, key, 1<<30)
	if errors.Is(err, ErrNotFound) {
		return nil // dropped by another writer
	}
	if err != nil {
		return err
	}
	d.external[key] = string(content)
	return d.Local.root.Remove(blobFile(key))
}

// splitStore writes to one node and reads from another.
type splitStore struct{ w, r Store }

func (s splitStore) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	return s.w.Put(ctx, r)
}
func (s splitStore) PutKey(ctx context.Context, key string, r io.Reader) error {
	return s.w.PutKey(ctx, key, r)
}
func (s splitStore) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	return s.r.Open(ctx, key)
}
func (s splitStore) Has(ctx context.Context, key string) (bool, error) { return s.r.Has(ctx, key) }

func checkConformance(t *testing.T, s Store) {
	ctx := t.Context()
	for _, content := range [][]byte{nil, []byte("x"), []byte("hello"), bytes.Repeat([]byte("0123456789abcdef"), 1<<15)} {
		for range 2 { // Put is idempotent
			key, size, err := s.Put(ctx, bytes.NewReader(content))
			must(t, err)
			if key != KeyOf(content) || size != int64(len(content)) {
				t.Errorf("put of %d bytes: %s %d", len(content), key, size)
			}
			must(t, s.PutKey(ctx, key, bytes.NewReader(content)))
			if ok, err := s.Has(ctx, key); !ok || err != nil {
				t.Errorf("has: %v %v", ok, err)
			}
			got, err := ReadAll(ctx, s, key, 1<<20)
			if err != nil || !bytes.Equal(got, content) {
				t.Errorf("%d bytes were read back as %d: %v", len(content), len(got), err)
			}
		}
	}
	if _, err := ReadAll(ctx, s, KeyOf([]byte("hello")), 4); err == nil {
		t.Error("ReadAll read past its limit")
	}
	absent := KeyOf([]byte("absent"))
	if err := s.PutKey(ctx, absent, strings.NewReader("other")); !errors.Is(err, ErrHashMismatch) {
		t.Errorf("put with a wrong key: %v", err)
	}
	if ok, err := s.Has(ctx, absent); ok || (err != nil && !errors.Is(err, ErrUnavailable)) {
		t.Errorf("Has for an absent blob: %v %v", ok, err)
	}
	broken := io.MultiReader(strings.NewReader("half"), failingReader{})
	if _, _, err := s.Put(ctx, broken); !errors.Is(err, errBroken) {
		t.Errorf("put from a broken reader: %v", err)
	}
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	if _, _, err := s.Put(cancelled, strings.NewReader("late")); !errors.Is(err, context.Canceled) {
		t.Errorf("put after the context was cancelled: %v", err)
	}
	for _, key := range badKeys() {
		_, _, openErr := s.Open(ctx, key)
		_, hasErr := s.Has(ctx, key)
		putErr := s.PutKey(ctx, key, strings.NewReader("x"))
		for op, err := range map[string]error{"open": openErr, "has": hasErr, "put": putErr} {
			if !errors.Is(err, ErrBadKey) {
				t.Errorf("%s of %q: %v", op, key, err)
			}
		}
	}
}

var errBroken = errors.New("broken")

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errBroken }

func badKeys() []string {
	good := KeyOf(nil)
	return []string{
		"", ".", "..", "/", "../../nonexistent/victim", good[:63], good + "0", strings.ToUpper(good), good + "\n", "\n" + good, good[:62] + "\x00a",
		"../" + good[3:], good[:31] + "/" + good[32:], "%2e%2e%2f" + good[9:], good[:60] + "..//", strings.Repeat("é", 32), strings.Repeat("g", 64),
		"/nonexistent/" + strings.Repeat("a", 51), strings.Repeat("../", 17) + "nonexistent/a", good[:2] + "/" + good[2:4] + "/" + good[4:],
	}
}

func FuzzKeys(f *testing.F) {
	for _, k := range badKeys() {
		f.Add(k)
	}
	f.Add(KeyOf(nil))
	f.Fuzz(func(t *testing.T, key string) {
		if CheckKey(key) != nil {
			return
		}
		dir, file := blobPath(key)
		if !filepath.IsLocal(file) || filepath.Dir(file) != dir || strings.Count(file, "/") != 3 || strings.Contains(file, "..") {
			t.Errorf("key %q maps to path %q", key, file)
		}
	})
}

// No operation escapes the directory, even if it contains symbolic links.
func TestNothingEscapesDirectory(t *testing.T) {
	t.Parallel()
	outside := t.TempDir()
	l := newTestLocal(t)
	content := []byte("content")
	key := KeyOf(content)
	must(t, os.MkdirAll(filepath.Join(outside, key[2:4]), 0o700))
	must(t, os.WriteFile(filepath.Join(outside, key[2:4], key[4:]), content, 0o600))
	must(t, os.Symlink(outside, filepath.Join(l.dir, blobDir, key[:2])))
	if _, _, err := l.Open(t.Context(), key); err == nil {
		t.Error("a blob outside the directory was read")
	}
	if _, err := l.Path(t.Context(), key); err == nil {
		t.Error("a path outside the directory was returned")
	}
	must(t, os.RemoveAll(filepath.Join(outside, key[2:4])))
	if _, _, err := l.Put(t.Context(), bytes.NewReader(content)); err == nil {
		t.Error("a blob was written through a symbolic link")
	}
	entries, err := os.ReadDir(outside)
	if err != nil || len(entries) != 0 {
		t.Errorf("files were written outside the directory: %v %v", entries, err)
	}
}

// Every flipped or missing byte is detected, and another Put repairs the blob.
func TestDamagedBlobIsNeverServed(t *testing.T) {
	t.Parallel()
	l := newTestLocal(t)
	content := []byte("some content")
	key, _, err := l.Put(t.Context(), bytes.NewReader(content))
	must(t, err)
	path, err := l.Path(t.Context(), key)
	must(t, err)
	for i := range content {
		bad := bytes.Clone(content)
		bad[i] ^= 1
		for _, b := range [][]byte{bad, content[:i]} {
			must(t, os.Chmod(path, 0o600))
			must(t, os.WriteFile(path, b, 0o600))
			if _, _, err := l.Open(t.Context(), key); !errors.Is(err, ErrHashMismatch) {
				t.Fatalf("damage at %d: %v", i, err)
			}
			must(t, l.PutKey(t.Context(), key, bytes.NewReader(content)))
			got, err := ReadAll(t.Context(), l, key, 100)
			if diff := cmp.Diff(content, got); err != nil || diff != "" {
				t.Fatal(err, diff)
			}
		}
	}
}

func TestPartialFilesAreRemovedOnOpen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for range 2 {
		l, err := Open(dir, nil)
		must(t, err)
		entries, err := os.ReadDir(filepath.Join(dir, tmpDir))
		if err != nil || len(entries) != 0 {
			t.Errorf("leftover temporary files: %v %v", entries, err)
		}
		p, err := l.createPending()
		must(t, err)
		must(t, p.f.Close())
		key, _, err := l.Put(t.Context(), strings.NewReader("kept"))
		must(t, err)
		_, err = l.Path(t.Context(), key)
		must(t, err)
		must(t, l.Close())
	}
}

func TestConcurrentWritersOfOneBlob(t *testing.T) {
	t.Parallel()
	l := newTestLocal(t)
	var wg sync.WaitGroup
	for i := range 40 {
		wg.Go(func() {
			content := fmt.Appendf(nil, "content %d", i%4)
			key, _, err := l.Put(t.Context(), bytes.NewReader(content))
			if err != nil {
				t.Error(err)
				return
			}
			if got, err := ReadAll(t.Context(), l, key, 100); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%q %v", got, err)
			}
		})
	}
	wg.Wait()
	entries, err := os.ReadDir(filepath.Join(l.dir, tmpDir))
	if err != nil || len(entries) != 0 {
		t.Errorf("leftover temporary files: %v %v", entries, err)
	}
}

func BenchmarkPut4KiB(b *testing.B) {
	l := newTestLocal(b)
	content := make([]byte, 4096)
	for i := range b.N {
		copy(content, fmt.Sprint(i))
		if _, _, err := l.Put(b.Context(), bytes.NewReader(content)); err != nil {
			b.Fatal(err)
		}
	}
}
