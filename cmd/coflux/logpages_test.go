package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/monitoring"
)

// TestLogsWithUnresponsiveNodes checks that the logs command reports nodes that did not respond,
// even if others did, because lines may be missing.
func TestLogsWithUnresponsiveNodes(t *testing.T) {
	t.Parallel()
	fake := clitest.NewFakeNode()
	defer fake.Close()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/logs" {
			fake.Config.Handler.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"logs":[{"executionId":"Rgood:1:1","workspaceId":"W","timestamp":1795417523000,"level":1,"template":"hello","values":{}}],"cursor":null,"later":"x","silent":2}`))
	}))
	defer node.Close()
	for _, args := range [][]string{{"logs", "Rgood"}, {"logs", "--tail", "5", "Rgood"}} {
		a, stdout, stderr := clitest.TerminalApp(fake, 24)
		if code := execute(t.Context(), a, append(args, "--host", node.Listener.Addr().String())); code != 0 || !strings.Contains(clitest.PlainText(stdout.String()), "hello") {
			t.Errorf("%v: %d, %s", args, code, stdout)
		}
		if !strings.Contains(stderr.String(), "2 nodes did not respond and may have more lines") {
			t.Errorf("%v: stderr: %s", args, stderr)
		}
	}
}

// Scripts pass an increasing number, starting at 0, to --from.
func TestLogsFromAcceptsAnyNumber(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_798_131_600_000)
	for text, want := range map[string]int64{"": 0, "0": 0, "1": 1, "1798131600000": 1_798_131_600_000, "1m": 1_798_131_540_000} {
		if got, err := monitoring.ParseLogsFrom(text, now); err != nil || got != want {
			t.Errorf("--from %s: got %d, %v", text, got, err)
		}
	}
}
