package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

// If a node stops sending log lines, the command reports that output is missing.
func TestMissingOutputIsReported(t *testing.T) {
	t.Parallel()
	fake := clitest.NewFakeNode()
	defer fake.Close()
	logRequests := 0
	n := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/logs" {
			if logRequests++; logRequests > 1 {
				clitest.Refuse(w, 400, `{"error":"bad_request","message":"the disk is broken"}`)
				return
			}
		}
		fake.Config.Handler.ServeHTTP(w, r)
	}))
	defer n.Close()
	a, _, stderr := clitest.TerminalApp(fake, 24)
	a.StdoutTTY = false
	code := execute(t.Context(), a, []string{"--host", n.Listener.Addr().String(), "submit", "example1.repo/my_workflow"})
	if text := stderr.String(); code != 0 || !strings.Contains(text, "Hello, Joe!") || !strings.Contains(text, "some output lines are missing") || !strings.Contains(text, "the disk is broken") {
		t.Errorf("status %d: %s", code, text)
	}
}
