package api

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
)

func TestBlobs(t *testing.T) {
	t.Parallel()
	s, _ := newMemoryNode(t).server(nil)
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
	Blobs
	failedAt *time.Time
}

func (s unavailableBlobs) Open(context.Context, string) (io.ReadCloser, int64, error) {
	*s.failedAt = time.Now()
	return nil, 0, blob.ErrUnavailable
}

// Even if a blob lookup takes the whole response timeout, the client receives the reason
// for the failure.
func TestFailureIsReportedAfterSlowBlobLookup(t *testing.T) {
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	var failedAt time.Time
	s.Blobs = unavailableBlobs{m.blobs, &failedAt}
	reply := newStreamClient()
	s.Handler().ServeHTTP(reply, httptest.NewRequest("GET", "http://localhost/blobs/"+blob.KeyOf(nil), nil))
	if reply.code != 503 || reply.deadline.Before(failedAt.Add(replyTimeout)) {
		t.Errorf("status %d, write deadline in %v", reply.code, reply.deadline.Sub(failedAt))
	}
}

// truncatedBlobs returns blobs that are shorter than their declared size.
type truncatedBlobs struct{ Blobs }

func (truncatedBlobs) Open(context.Context, string) (io.ReadCloser, int64, error) {
	return io.NopCloser(bytes.NewReader([]byte("half"))), 8, nil
}

func TestTruncatedBlobAbortsResponse(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	s.Blobs = truncatedBlobs{m.blobs}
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

// fakeBlobs is an in-memory blob store.
type fakeBlobs struct {
	mu      sync.Mutex // guards the rest
	content map[string][]byte
}

func (b *fakeBlobs) Open(_ context.Context, key string) (io.ReadCloser, int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, ok := b.content[key]
	if !ok {
		return nil, 0, fmt.Errorf("%w: %s", blob.ErrNotFound, key)
	}
	return io.NopCloser(bytes.NewReader(data)), int64(len(data)), nil
}

func (b *fakeBlobs) Has(_ context.Context, key string) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.content[key] != nil, nil
}

func (b *fakeBlobs) Hold(ctx context.Context, keys []string) error {
	for _, key := range keys {
		if has, _ := b.Has(ctx, key); !has {
			return fmt.Errorf("%w: %s", blob.ErrNotFound, key)
		}
	}
	return nil
}

func (b *fakeBlobs) PutKey(_ context.Context, key string, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if blob.KeyOf(data) != key {
		return fmt.Errorf("%w: %s", blob.ErrHashMismatch, key)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.content[key] = data
	return nil
}

func (b *fakeBlobs) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return "", 0, err
	}
	return blob.KeyOf(data), int64(len(data)), b.PutKey(ctx, blob.KeyOf(data), bytes.NewReader(data))
}
