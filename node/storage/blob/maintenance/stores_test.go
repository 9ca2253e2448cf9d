package maintenance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/s3/s3test"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// fakeHolders reports all blobs on its nodes as unleased, and returns err if it is set.
type fakeHolders struct {
	nodes   map[string][]string
	err     error
	dropped map[string][]string
}

func (f *fakeHolders) Droppable(_ context.Context, store string) (map[string][]string, error) {
	perNode := map[string][]string{}
	for node, keys := range f.nodes {
		perNode[node] = slices.Clone(keys)
	}
	return perNode, f.err
}

func (f *fakeHolders) collect(_ context.Context, node string, c CollectRequest) (int, error) {
	if c.Index != 7 {
		return 0, fmt.Errorf("index %d", c.Index)
	}
	f.dropped[node] = append(f.dropped[node], c.Keys...)
	return len(c.Keys), nil
}

// Nodes drop only blobs that are referenced and in the store.
func TestNodesDropBlobsThatAreInStore(t *testing.T) {
	store := s3test.New(t)
	content, referenced := map[string]string{}, map[string]bool{}
	add := func(text string) string {
		key := blob.KeyOf([]byte(text))
		content[key] = text
		return key
	}
	stored, lost, unreferenced := add("stored"), add("lost"), add("unreferenced")
	referenced[stored], referenced[lost] = true, true
	b, err := newTestMeshBucket("s3://bucket").open()
	if err == nil {
		err = b.Put(t.Context(), objectKey(unreferenced), -1, strings.NewReader("unreferenced"))
	}
	if err != nil {
		t.Fatal(err)
	}
	h := &fakeHolders{nodes: map[string][]string{"a": {stored, lost, unreferenced}, "b": {stored}}, dropped: map[string][]string{}}
	errLost := errors.New("no node has the blob")
	syncer := &bucketSync{bucket: newTestMeshBucket("s3://bucket"), holders: h, now: time.Now,
		referenced: func(context.Context) (map[string]bool, uint64, bool, error) { return referenced, 7, false, nil },
		hasLocal:   func(context.Context, string) (bool, error) { return true, nil },
		open: func(_ context.Context, key string) (io.ReadCloser, int64, error) {
			if key == lost {
				return nil, 0, errLost
			}
			return io.NopCloser(strings.NewReader(content[key])), int64(len(content[key])), nil
		}}
	stats, err := syncer.round(t.Context())
	if stats != (syncStats{copied: 1, dropped: 2}) || !errors.Is(err, errLost) {
		t.Errorf("%+v %v", stats, err)
	}
	if got := fmt.Sprint(h.dropped); got != fmt.Sprint(map[string][]string{"a": {stored}, "b": {stored}}) {
		t.Error(got)
	}

	// The blob is deleted from the bucket externally. Nothing is dropped, and the next round
	// uploads it again.
	if _, err := store.DeleteObject("bucket", "C/"+objectKey(stored)); err != nil {
		t.Fatal(err)
	}
	if stats, _ := syncer.round(t.Context()); stats != (syncStats{}) {
		t.Errorf("%+v", stats)
	}
	if stats, _ := syncer.round(t.Context()); stats != (syncStats{copied: 1, dropped: 2}) {
		t.Errorf("%+v", stats)
	}
	h.err = errors.New("a node reads from a different store")
	if stats, err := syncer.round(t.Context()); stats.dropped != 0 || !errors.Is(err, h.err) {
		t.Errorf("%+v %v", stats, err)
	}
}

// A blob that exists only in another store is copied to the first store, completely or not at all.
func TestStoresAreReadInOrder(t *testing.T) {
	store := s3test.New(t)
	remoteKey := blob.KeyOf([]byte("elsewhere")) // on another node
	intact, corrupt := blob.KeyOf([]byte("intact")), blob.KeyOf([]byte("damaged"))
	for key, text := range map[string]string{intact: "intact", corrupt: "damagex"} {
		b, err := newTestMeshBucket("s3://bucket/old").open()
		if err == nil {
			err = b.Put(t.Context(), objectKey(key), -1, strings.NewReader(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	old, fresh, nonexistent := newTestMeshBucket("s3://bucket/old"), newTestMeshBucket("s3://bucket/new"), newTestMeshBucket("s3://nowhere")
	syncer := &bucketSync{bucket: fresh, otherBuckets: []*meshBucket{old}, now: time.Now,
		referenced: func(context.Context) (map[string]bool, uint64, bool, error) {
			return map[string]bool{intact: true, corrupt: true, remoteKey: true}, 7, true, nil
		},
		hasLocal: func(context.Context, string) (bool, error) { return false, nil },
		openRemote: func(_ context.Context, key string) (io.ReadCloser, error) {
			if key == remoteKey {
				return io.NopCloser(strings.NewReader("elsewhere")), nil
			}
			return nil, blob.ErrNotFound
		}}
	if stats, err := syncer.round(t.Context()); stats != (syncStats{copied: 2}) || !errors.Is(err, blob.ErrHashMismatch) {
		t.Errorf("%+v %v", stats, err)
	}
	if got := s3test.Objects(t, store); !slices.Contains(got, "new/C/"+objectKey(intact)) || !slices.Contains(got, "new/C/"+objectKey(remoteKey)) || slices.Contains(got, "new/C/"+objectKey(corrupt)) {
		t.Errorf("%q", got)
	}
	buckets := &Buckets{stores: []*meshBucket{fresh, old}}
	for _, key := range []string{intact, corrupt} {
		r, err := buckets.Get(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		_ = r.Close()
	}
	for key, want := range map[string]bool{intact: true, corrupt: false} {
		if exists, err := buckets.Retains(t.Context(), key); exists != want || err != nil {
			t.Errorf("%s: %t %v", key, exists, err)
		}
	}
	missing := blob.KeyOf([]byte("missing"))
	if _, err := buckets.Get(t.Context(), missing); !errors.Is(err, blob.ErrNotFound) {
		t.Error(err)
	}
	if _, err := (&Buckets{stores: []*meshBucket{fresh}, archive: &meshBucket{location: "s3://bucket", cluster: func() string { return "" }}}).Get(t.Context(), missing); err == nil || errors.Is(err, blob.ErrNotFound) {
		t.Errorf("an unavailable location was treated as not having the blob: %v", err)
	}
	r, err := (&Buckets{stores: []*meshBucket{nonexistent, old}}).Get(t.Context(), intact)
	if err != nil {
		t.Fatalf("the second store was not read: %v", err)
	}
	_ = r.Close()
}

// Blobs of any size survive a round trip through a bucket, whether or not their size is known.
func TestBucketsStoreBlobsOfAnySize(t *testing.T) {
	heavy.Skip(t)
	s3test.New(t)
	for _, size := range []int{0, 1, 4096, 5<<20 + 1, 65 << 20} {
		content := bytes.Repeat([]byte("0123456789abcdef"), size/16+1)[:size]
		key := blob.KeyOf(content)
		for _, isLocal := range []bool{true, false} {
			p := newTestMeshBucket(fmt.Sprintf("s3://bucket/%t", isLocal))
			syncer := &bucketSync{bucket: p, now: time.Now,
				referenced: func(context.Context) (map[string]bool, uint64, bool, error) {
					return map[string]bool{key: true}, 7, true, nil
				},
				hasLocal: func(context.Context, string) (bool, error) { return isLocal, nil },
				open: func(context.Context, string) (io.ReadCloser, int64, error) {
					return io.NopCloser(bytes.NewReader(content)), int64(size), nil
				},
				openRemote: func(context.Context, string) (io.ReadCloser, error) {
					return io.NopCloser(bytes.NewReader(content)), nil
				}}
			if stats, err := syncer.round(t.Context()); stats.copied != 1 || err != nil {
				t.Errorf("%d bytes, local %t: %+v %v", size, isLocal, stats, err)
				continue
			}
			r, err := p.get(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(blob.NewVerifyingReader(key, r))
			if err = errors.Join(err, r.Close()); err != nil || len(got) != size {
				t.Errorf("%d bytes, local %t: %d read back, %v", size, isLocal, len(got), err)
			}
		}
	}
}

// All requests for a location share one client, and therefore its connections. A node that joins
// another mesh gets a new client.
func TestLocationIsOpenedOnce(t *testing.T) {
	s3test.New(t)
	cluster := "C"
	p := &meshBucket{location: "s3://bucket", cluster: func() string { return cluster }}
	first, err := p.open()
	if err != nil {
		t.Fatal(err)
	}
	if second, err := p.open(); second != first || err != nil {
		t.Errorf("the location was reopened, %v", err)
	}
	cluster = "D"
	if other, err := p.open(); other == first || err != nil {
		t.Errorf("another mesh uses the first mesh's client, %v", err)
	}
}

// A node that does not read from the store could not read a dropped blob, so it must refuse.
func TestNodeWithoutStoreRefusesDrops(t *testing.T) {
	local, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for stores, want := range map[string]int{
		"s3://bucket":            http.StatusOK,
		"":                       http.StatusConflict,
		"s3://other s3://bucket": http.StatusConflict,
	} {
		j := New(Config{Local: local, Buckets: NewBuckets(strings.Fields(stores), "", func() string { return "C" })})
		w := httptest.NewRecorder()
		j.ServeUnleased(w, httptest.NewRequest("GET", PathUnleased+"?store=s3://bucket", nil))
		if w.Code != want {
			t.Errorf("stores %q: got %d %s, want %d", stores, w.Code, w.Body, want)
		}
	}
}
