package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

// The last write of a command loses its response, and is then refused. With the key from the error,
// the command sends no new request ID.
func TestRetryKey(t *testing.T) {
	t.Parallel()
	for command, writes := range map[string]int{
		"submit --no-wait example1.repo/my_workflow": 1,
		"events send paid":                           1,
		"events delete E1 E2 E3":                     3,
	} {
		t.Run(command, func(t *testing.T) {
			n := clitest.NewFakeNode()
			defer n.Close()
			var mu sync.Mutex
			requests, ids := 0, map[string]bool{}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method != http.MethodPost {
					n.Config.Handler.ServeHTTP(w, r)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				var body struct{ RequestID string }
				_ = json.NewDecoder(r.Body).Decode(&body)
				ids[body.RequestID] = true
				switch requests++; requests {
				case writes:
					panic(http.ErrAbortHandler)
				case writes + 1:
					http.Error(w, `{"error":"forbidden","message":"not allowed"}`, http.StatusForbidden)
				default:
					_, _ = io.WriteString(w, "{}")
				}
			}))
			defer server.Close()
			run := func(want int, flags string) (doc cli.ErrorDocument) {
				a, _, stderr := clitest.TerminalApp(n, 24)
				if status := execute(t.Context(), a, strings.Fields(command+" -o json --host "+server.URL+flags)); status != want {
					t.Fatalf("status %d, want %d: %s", status, want, stderr)
				}
				lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
				_ = json.Unmarshal([]byte(lines[len(lines)-1]), &doc)
				return doc
			}
			doc := run(cli.StatusUsage, "")
			if doc.Error != "forbidden" || doc.Outcome != "unknown" || strings.Count(doc.Message, "may have") != 1 || !strings.HasSuffix(doc.Hint, "--retry-key "+doc.RetryKey) {
				t.Fatalf("got %+v", doc)
			}
			run(cli.StatusUsage, " --retry-key null")
			run(0, " --retry-key "+doc.RetryKey)
			mu.Lock()
			defer mu.Unlock()
			if len(ids) != writes {
				t.Errorf("got request IDs %v, want %d", ids, writes)
			}
		})
	}
}
