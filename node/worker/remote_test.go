package worker

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// A worker keeps its copies of blobs only as long as an execution may read their files.
func TestWorkerTrimsItsCopies(t *testing.T) {
	t.Parallel()
	local, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	put := func(text string) string {
		key, _, err := local.Put(t.Context(), strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	old, used := put("old"), put("used")
	idle := true
	checkTrimmed := func(want int) {
		t.Helper()
		if n, err := dropUnused(context.Background(), local, func() bool { return idle }); n != want || err != nil {
			t.Errorf("%d removed, want %d: %v", n, want, err)
		}
	}
	checkTrimmed(0)
	local.Age(blob.Lease)
	if _, err := (workerBlobs{Mesh: blob.NewMesh(blob.Config{Self: "w", Local: local, Peers: &remoteBlobs{}, Log: hclog.NewNullLogger()}), local: local}).Path(t.Context(), used); err != nil {
		t.Fatal(err)
	}
	idle = false
	checkTrimmed(0)
	idle = true
	checkTrimmed(1)
	for key, want := range map[string]bool{old: false, used: true} {
		if has, err := local.Has(t.Context(), key); has != want || err != nil {
			t.Errorf("%s exists: %t, %v", key, has, err)
		}
	}
}

func TestOnlyTransferredBlobsAreRetained(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	defer server.Close()
	remote, key := &remoteBlobs{link: newLink(&client.Client{Base: server.URL}, nil)}, blob.KeyOf([]byte("x"))
	if remote.Retain(t.Context(), "", key) {
		t.Error("the upload of a blob that may be corrupt on the node is skipped")
	}
	if err := remote.Put(t.Context(), "", key, func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("x")), nil }); err != nil {
		t.Fatal(err)
	}
	for range 30 { // on a busy machine, it may time out
		if remote.Retain(t.Context(), "", key) {
			return
		}
	}
	t.Error("a blob is uploaded twice")
}
