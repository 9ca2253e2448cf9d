package runs

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

func TestBlobs(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	srv := httptest.NewServer(s.Handler())
	defer srv.Close()
	content := bytes.Repeat([]byte("\x00<script>"), 100_000)
	url := srv.URL + "/blobs/" + blob.KeyOf(content)
	do := func(method string, body []byte) (int, []byte, http.Header) {
		r, err := http.NewRequest(method, url, bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		res, err := srv.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		got, err := io.ReadAll(res.Body)
		if err != nil {
			t.Fatal(err)
		}
		return res.StatusCode, got, res.Header
	}
	if code, _, _ := do("HEAD", nil); code != 404 {
		t.Errorf("HEAD of a missing blob: %d", code)
	}
	for range 2 {
		if code, body, _ := do("PUT", content); code != 204 || len(body) != 0 {
			t.Fatalf("PUT: %d %s", code, body)
		}
	}
	if code, body, _ := do("PUT", content[1:]); code != 400 || !bytes.Contains(body, []byte("hash_mismatch")) {
		t.Errorf("PUT of different content: %d %s", code, body)
	}
	code, got, header := do("GET", nil)
	if code != 200 || !bytes.Equal(got, content) || header.Get("Content-Type") != "application/octet-stream" || header.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("GET: %d, %d bytes, %v", code, len(got), header)
	}
	if code, body, _ := do("HEAD", nil); code != 200 || len(body) != 0 {
		t.Errorf("HEAD: %d %s", code, body)
	}
}

// unavailableBlobs fails every blob lookup and records the time of the failure.
type unavailableBlobs struct {
	base.Blobs
	failedAt *time.Time
}

func (s unavailableBlobs) Open(context.Context, string) (io.ReadCloser, int64, error) {
	*s.failedAt = time.Now()
	return nil, 0, blob.ErrUnavailable
}

// Even if a blob lookup takes the whole response timeout, the client receives the reason
// for the failure.
func TestFailureIsReportedAfterSlowBlobLookup(t *testing.T) {
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	var failedAt time.Time
	s.Blobs = unavailableBlobs{m.Blobs, &failedAt}
	reply := apitest.NewStreamClient()
	s.Handler().ServeHTTP(reply, httptest.NewRequest("GET", "http://localhost/blobs/"+blob.KeyOf(nil), nil))
	if reply.Code != 503 || reply.Deadline.Before(failedAt.Add(base.ReplyTimeout)) {
		t.Errorf("status %d, write deadline in %v", reply.Code, reply.Deadline.Sub(failedAt))
	}
}

// truncatedBlobs returns blobs that are shorter than their declared size.
type truncatedBlobs struct{ base.Blobs }

func (truncatedBlobs) Open(context.Context, string) (io.ReadCloser, int64, error) {
	return io.NopCloser(bytes.NewReader([]byte("half"))), 8, nil
}

func TestTruncatedBlobAbortsResponse(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	s.Blobs = truncatedBlobs{m.Blobs}
	srv := httptest.NewServer(s.Handler())
	defer srv.Close()
	res, err := srv.Client().Get(srv.URL + "/blobs/" + blob.KeyOf(nil))
	if err != nil {
		return // aborted before the response began
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err == nil {
		t.Errorf("%d bytes without an error", len(body))
	}
}
