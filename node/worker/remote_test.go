package worker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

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
