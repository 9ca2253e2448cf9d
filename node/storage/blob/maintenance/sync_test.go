package maintenance

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/s3/s3test"
)

func newTestMeshBucket(location string) *meshBucket {
	return &meshBucket{location: location, cluster: func() string { return "C" }}
}

// Referenced blobs are archived once. Unreferenced blobs are removed when they are old. Foreign
// objects are left alone.
func TestArchiveHasReferencedBlobs(t *testing.T) {
	store := s3test.New(t)
	content, referenced := map[string]string{}, map[string]bool{}
	for _, text := range []string{"one", "two", "three"} {
		key := blob.KeyOf([]byte(text))
		content[key], referenced[key] = text, true
	}
	opened := 0
	complete := true
	syncer := &bucketSync{bucket: newTestMeshBucket("s3://bucket/some/where/"), now: time.Now,
		referenced: func(context.Context) (map[string]bool, uint64, bool, error) {
			return maps.Clone(referenced), 7, complete, nil
		},
		hasLocal: func(context.Context, string) (bool, error) { return true, nil },
		open: func(_ context.Context, key string) (io.ReadCloser, int64, error) {
			opened++
			return io.NopCloser(strings.NewReader(content[key])), int64(len(content[key])), nil
		}}
	round := func(copied, removed int) {
		t.Helper()
		stats, err := syncer.round(t.Context())
		if stats != (syncStats{copied: copied, removed: removed}) || err != nil {
			t.Errorf("%+v, %v; want %d copied and %d removed", stats, err, copied, removed)
		}
	}
	if _, err := store.PutObject("bucket", "some/where/C/README", nil, strings.NewReader("x"), 1, nil); err != nil {
		t.Fatal(err)
	}
	round(3, 0)
	round(0, 0)
	if got := s3test.Objects(t, store); len(got) != 4 || !strings.HasPrefix(got[1], "some/where/C/") || len(got[1]) != len("some/where/C/aa/bb/")+60 {
		t.Errorf("%q", got)
	}
	syncer.known = nil // simulates a new leader
	round(0, 0)
	if opened != 3 {
		t.Errorf("%d blobs were read, want 3", opened)
	}
	removedKey := blob.KeyOf([]byte("two"))
	delete(referenced, removedKey)
	syncer.known, complete = nil, false
	round(0, 0) // the logs of a node may reference it
	complete = true
	round(0, 1)
	if got := s3test.Objects(t, store); len(got) != 3 || slices.Contains(got, "some/where/C/"+objectKey(removedKey)) {
		t.Errorf("%q", got)
	}
	referenced[removedKey] = true
	round(1, 0) // it is referenced again
	for key, text := range content {
		r, err := syncer.bucket.get(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != text {
			t.Errorf("%q %v, want %q", got, err, text)
		}
		_ = r.Close()
	}
	if _, err := syncer.bucket.get(t.Context(), blob.KeyOf([]byte("none"))); !errors.Is(err, blob.ErrNotFound) {
		t.Errorf("%v", err)
	}
	syncer.bucket.cluster = func() string { return "" }
	if _, err := syncer.round(t.Context()); err == nil {
		t.Error("a node that is not in a mesh wrote to the bucket")
	}
}

func TestFailedRemovalIsRetried(t *testing.T) {
	store := s3test.New(t)
	syncer, key := &bucketSync{bucket: newTestMeshBucket("s3://bucket")}, blob.KeyOf([]byte("x"))
	b, err := syncer.bucket.open()
	if err == nil {
		err = b.Put(t.Context(), objectKey(key), 1, strings.NewReader("x"))
	}
	if err != nil {
		t.Fatal(err)
	}
	syncer.known = map[string]bool{key: true}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if n, err := syncer.remove(cancelled, b, nil); n != 0 || err == nil || syncer.known[key] {
		t.Errorf("%d removed: %v; known: %v", n, err, syncer.known)
	}
	if n, err := syncer.remove(t.Context(), b, nil); n != 1 || err != nil || len(s3test.Objects(t, store)) > 0 {
		t.Errorf("%d removed: %v", n, err)
	}
}
