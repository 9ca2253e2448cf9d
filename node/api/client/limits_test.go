package client

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"
)

func TestLargeRepliesAreNotTruncated(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("set COFLUX_SLOW=1 to run this test")
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, maxBody+1))
	}))
	defer server.Close()
	c := &Client{Base: server.URL, AttemptTimeout: time.Hour}
	if content, err := c.Blob(t.Context(), "key"); err != nil || len(content) != maxBody+1 {
		t.Errorf("got %d bytes and %v, want %d bytes", len(content), err, maxBody+1)
	}
	if _, err := c.Nodes(t.Context()); !IsCode(err, CodeTooLarge) {
		t.Errorf("got %v, want an error that names the limit", err)
	}
}
