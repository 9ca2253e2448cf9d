package worker

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// blobsFixture is a worker's store with a simulated disk, connected to the store of one node.
type blobsFixture struct {
	*testing.T
	*workerBlobs
	node     *blob.Local
	free     atomic.Int64
	onUpload atomic.Pointer[func()]
}

func newBlobsFixture(t *testing.T) *blobsFixture {
	t.Parallel()
	f, mux := &blobsFixture{T: t}, http.NewServeMux()
	f.free.Store(1 << 30)
	c, err := openCache(t.TempDir(), func() (diskSpace, error) { return diskSpace{free: f.free.Load()}, nil }, hclog.NewNullLogger())
	f.check(err)
	f.node, err = blob.Open(t.TempDir(), nil)
	f.check(err)
	mux.HandleFunc("PUT /blobs/{key}", func(_ http.ResponseWriter, r *http.Request) {
		if hook := f.onUpload.Load(); hook != nil {
			(*hook)()
		}
		f.node.ClaimUploads(r.URL.Query().Get("claim"), r.PathValue("key"))
		f.check(f.node.PutKey(r.Context(), r.PathValue("key"), r.Body))
	})
	mux.HandleFunc("GET /blobs/{key}", func(w http.ResponseWriter, r *http.Request) {
		content, _, err := f.node.Open(r.Context(), r.PathValue("key"))
		f.check(err)
		defer content.Close()
		_, _ = io.Copy(w, content)
	})
	mux.HandleFunc("POST /api/release_blobs", func(w http.ResponseWriter, r *http.Request) {
		var req apitype.ReleaseBlobsRequest
		f.check(json.NewDecoder(r.Body).Decode(&req))
		f.node.ReleaseUploads(req.Claims)
		w.WriteHeader(http.StatusNoContent)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(func() { server.Close(); _, _ = f.node.Close(), c.local.Close() })
	f.workerBlobs = newWorkerBlobs("w", c, newLink(&client.Client{Base: server.URL}, nil), hclog.NewNullLogger())
	return f
}

func (f *blobsFixture) check(err error) {
	if f.Helper(); err != nil {
		f.Error(err)
	}
}

// put stores each letter as a blob.
func (f *blobsFixture) put(claim *blob.Claim, letters string) {
	for _, letter := range letters {
		_, _, err := f.Put(claim.Context(f.Context()), strings.NewReader(string(letter)))
		f.check(err)
	}
}

func (f *blobsFixture) read(claim *blob.Claim, letter string) {
	_, err := f.Path(claim.Context(f.Context()), blob.KeyOf([]byte(letter)))
	f.check(err)
}

func (f *blobsFixture) expect(want string, matches func(key string) bool) {
	f.Helper()
	got := slices.DeleteFunc([]byte("abcd"), func(letter byte) bool { return !matches(blob.KeyOf([]byte{letter})) })
	if string(got) != want {
		f.Errorf("got the blobs %q, want %q", got, want)
	}
}

func (f *blobsFixture) isCached(key string) bool { return f.Local.Size(key) > 0 }

func (f *blobsFixture) isClaimed(key string) bool {
	keys, _ := f.node.Claimed()
	return slices.Contains(keys, key)
}

func TestBusyWorkerEvictsUnusedCopies(t *testing.T) {
	f := newBlobsFixture(t)
	var writer, first, second blob.Claim
	f.put(&writer, "abcd")
	f.read(&first, "a")
	f.read(&second, "a")
	f.cache.trim()
	f.cache.expire()
	f.expect("abcd", f.isCached)
	f.free.Store(4 * blockSize)
	f.cache.trim()
	f.expect("acd", f.isCached)

	first.Release()
	f.Local.Age(2 * blob.Lease) // an execution may outlast any lease
	f.cache.expire()
	f.expect("a", f.isCached)
	f.free.Store(0)
	f.read(&second, "b")
	f.cache.trim()
	f.expect("ab", f.isCached)
	second.Release()
	f.cache.trim()
	f.expect("", f.isCached)
	if writer.Release(); len(f.uses)+len(f.cache.copies) > 0 || f.cache.unusedBytes != 0 || f.cache.pinnedBytes != 0 {
		t.Errorf("%d claims and %d copies are still accounted for", len(f.uses), len(f.cache.copies))
	}
}

func TestCopyIsKeptDuringItsUpload(t *testing.T) {
	f := newBlobsFixture(t)
	f.put(new(blob.Claim), "ab")
	f.onUpload.Store(new(func() {
		f.free.Store(0)
		f.Local.Age(2 * blob.Lease)
		f.Local.Claimed() // drops expired claims
		f.cache.trim()
		f.cache.expire()
	}))
	f.put(new(blob.Claim), "a")
	f.expect("a", f.isCached)
}

func TestUploadsAreReleasedWithTheirExecution(t *testing.T) {
	f := newBlobsFixture(t)
	var ended, running blob.Claim
	f.put(&ended, "abc")
	f.put(&running, "b")
	f.put(nil, "c")
	ended.Release()
	f.releaseUploads(t.Context(), func(context.Context) bool {
		f.expect("abc", f.isClaimed) // its log lines are still on their way
		running.Release()            // too late for this round
		return true
	})
	f.expect("bc", f.isClaimed)
	f.releaseUploads(t.Context(), func(context.Context) bool { return true })
	f.expect("c", f.isClaimed)
}
