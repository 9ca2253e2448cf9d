package values

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"golang.org/x/sys/unix"
)

// newTestFiles returns a Files whose blobs are stored in a directory.
func newTestFiles(t *testing.T) (*Files, string) {
	t.Helper()
	dir := t.TempDir()
	var transfers sync.WaitGroup
	t.Cleanup(transfers.Wait)
	return NewFiles(Store{Blobs: dirBlobs(dir)}, &transfers), dir
}

func TestFilesAreUploadedAndDownloaded(t *testing.T) {
	t.Parallel()
	f, _ := newTestFiles(t)
	dir := t.TempDir()
	source, target := filepath.Join(dir, "source"), filepath.Join(dir, "new", "target")
	if err := os.WriteFile(source, []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	pipe := filepath.Join(dir, "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	upload := func(path string) (string, error) {
		type uploadResult struct {
			key string
			err error
		}
		ch := make(chan uploadResult, 1)
		f.UploadBlob(t.Context(), path, func(key string, err error) { ch <- uploadResult{key, err} })
		a := <-ch
		return a.key, a.err
	}
	download := func(key, path string, part ...int64) error {
		ch, byteRange := make(chan error, 1), protocol.ByteRange{}
		if len(part) > 0 {
			byteRange = protocol.ByteRange{Offset: part[0], Length: &part[1]}
		}
		f.DownloadBlob(t.Context(), key, path, byteRange, func(err error) { ch <- err })
		return <-ch
	}
	key, err := upload(source)
	if err != nil || key != blob.KeyOf([]byte("content")) {
		t.Fatal(key, err)
	}
	for range 2 { // the second download overwrites the first
		if err := download(key, target); err != nil {
			t.Fatal(err)
		}
	}
	if data, err := os.ReadFile(target); err != nil || string(data) != "content" {
		t.Errorf("%q %v", data, err)
	}
	for part, want := range map[[2]int64]string{{3, 2}: "te", {6, 10}: "t", {9, 1}: "", {0, 0}: ""} {
		err := download(key, target, part[:]...)
		if data, _ := os.ReadFile(target); err != nil || string(data) != want {
			t.Errorf("%v: got %q %v, want %q", part, data, err, want)
		}
	}
	if leftovers, _ := filepath.Glob(filepath.Join(dir, "new", ".*")); len(leftovers) > 0 {
		t.Errorf("%v was left behind", leftovers)
	}
	for path, want := range map[string]string{"source": "not an absolute path", dir: "is not a file", pipe: "is not a file", source + "x": "no such file"} {
		if _, err := upload(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", path, err)
		}
	}
	for _, c := range []struct{ key, path, want string }{{key, "target", "not an absolute path"}, {"../x", target, "blob not found: ../x"},
		{strings.Repeat("0", 64), target, "no such file"}, {key, filepath.Join(source, "below"), "cannot write"}} {
		if err := download(c.key, c.path); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s to %s: %v", c.key, c.path, err)
		}
	}
}

func TestAssetList(t *testing.T) {
	t.Parallel()
	f, _ := newTestFiles(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "one.txt")
	if err := os.WriteFile(file, []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := f.upload(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	entry := func(key string, size int) json.RawMessage { return fmt.Appendf(nil, `[%q,%d,{"a":1}]`, key, size) }
	empty := ""
	list, err := f.AssetList(
		t.Context(),
		protocol.AssetRequest{
			Name:    &empty,
			Files:   map[string]string{"one.txt": file},
			Entries: map[string]json.RawMessage{"a/b": entry(key, 999)},
		},
	)
	if err != nil || list.Name != nil || list.Size() != 14 ||
		list.Entries["one.txt"].Metadata["type"] != "text/plain" ||
		list.Entries["a/b"].BlobKey != key {
		t.Errorf("%+v %v: want the sizes of the stored blobs", list, err)
	}
	for name, c := range map[string]struct {
		req  protocol.AssetRequest
		want string
	}{
		"the same name twice": {protocol.AssetRequest{Files: map[string]string{"x": file}, Entries: map[string]json.RawMessage{"x": entry(key, 1)}}, "two files with the path x"},
		"path traversal":      {protocol.AssetRequest{Files: map[string]string{"../x": file}}, "is not a valid path in an asset"},
		"invalid entry":       {protocol.AssetRequest{Entries: map[string]json.RawMessage{"x": []byte(`{}`)}}, "x: an asset entry must be"},
		"missing file":        {protocol.AssetRequest{Files: map[string]string{"x": file + "x"}}, "no such file"},
	} {
		if _, err := f.AssetList(t.Context(), c.req); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, err = f.AssetList(
		t.Context(),
		protocol.AssetRequest{Entries: map[string]json.RawMessage{"x": entry(strings.Repeat("0", 64), 1)}},
	)
	if !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("a blob that does not exist: %v", err)
	}
}

// The lease of a blob stored long ago is renewed, because it may expire before the asset has a row.
func TestLeasesOfOldAssetFilesAreRenewed(t *testing.T) {
	t.Parallel()
	f, dir := newTestFiles(t)
	key := blob.KeyOf([]byte("content"))
	entries := map[string]json.RawMessage{"x": fmt.Appendf(nil, `[%q,1,{}]`, key)}
	f.stored[key] = storedFile{7, time.Now().Add(-blob.Lease)}
	if _, err := f.AssetList(t.Context(), protocol.AssetRequest{Entries: entries}); !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("the missing blob was not detected: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, key), []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	if list, err := f.AssetList(t.Context(), protocol.AssetRequest{Entries: entries}); err != nil || list.Size() != 7 {
		t.Errorf("%+v %v", list, err)
	}
}
