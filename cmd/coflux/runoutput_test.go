package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// If a node stops sending log lines, the command reports that output is missing.
func TestMissingOutputIsReported(t *testing.T) {
	t.Parallel()
	fake := newFakeNode()
	defer fake.Close()
	logRequests := 0
	n := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/logs" {
			if logRequests++; logRequests > 1 {
				refuse(w, 400, `{"error":"bad_request","message":"the disk is broken"}`)
				return
			}
		}
		fake.Config.Handler.ServeHTTP(w, r)
	}))
	defer n.Close()
	a, _, stderr := terminalApp(fake, 24)
	a.stdoutTTY = false
	code := a.main(t.Context(), []string{"--host", n.Listener.Addr().String(), "submit", "example1.repo/my_workflow"})
	if text := stderr.String(); code != 0 || !strings.Contains(text, "Hello, Joe!") || !strings.Contains(text, "some output lines are missing") || !strings.Contains(text, "the disk is broken") {
		t.Errorf("status %d: %s", code, text)
	}
}
