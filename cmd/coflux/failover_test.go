package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

// A node dies while it handles a submission. The command fails over to another node that it
// discovered earlier.
func TestSubmitSurvivesNodeFailure(t *testing.T) {
	t.Parallel()
	other := clitest.NewFakeNode()
	defer other.Close()
	discovered := make(chan struct{})
	var first *httptest.Server
	first = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/api/nodes":
			_, _ = fmt.Fprintf(w, `{"nodes":[{"name":"a","self":true,"state":"alive"},{"name":"b","state":"alive","http":"%s"}]}`, other.Listener.Addr())
			close(discovered) // closing it twice would panic
		case "/api/submit_workflow":
			<-discovered
			_ = first.Listener.Close()
			panic(http.ErrAbortHandler) // close the connection without a response
		default:
			other.Config.Handler.ServeHTTP(w, r)
		}
	}))
	defer first.Close()
	a, stdout, stderr := clitest.TerminalApp(other, 24)
	a.StdoutTTY = false
	if code := execute(t.Context(), a, []string{"--host", first.Listener.Addr().String(), "submit", "--result", "example1.repo/my_workflow"}); code != 0 {
		t.Fatalf("status %d: %s", code, stderr)
	}
	if stdout.String() != "\"Hello, Joe!\"\n" || !strings.Contains(other.Report(t), `"target": "my_workflow"`) {
		t.Errorf("%s %s", stdout, other.Report(t))
	}
}

// The command works even if the first of several hosts is already down.
func TestSeveralHosts(t *testing.T) {
	t.Parallel()
	n, dead := clitest.NewFakeNode(), httptest.NewServer(nil)
	defer n.Close()
	dead.Close()
	a, stdout, stderr := clitest.TerminalApp(n, 24)
	hosts := dead.Listener.Addr().String() + ", " + n.Listener.Addr().String()
	if code := execute(t.Context(), a, []string{"--host", hosts, "runs", "result", "Rgood"}); code != 0 || stdout.String() != "\"Hello, Joe!\"\n" {
		t.Errorf("status %d: %s%s", code, stdout, stderr)
	}
	stdout.Reset()
	if code := execute(t.Context(), a, []string{"--host", hosts, "open", "Rgood"}); code != 0 || !strings.HasPrefix(stdout.String(), n.URL) {
		t.Errorf("the web UI URL points to a dead node: status %d: %s%s", code, stdout, stderr)
	}
}

// Without quorum no run can finish, so a waiting command reports the reason.
func TestWaitingWithoutQuorum(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, _, stderr := clitest.TerminalApp(n, 24)
	a.StdoutTTY = false
	ctx, cancel := context.WithCancel(t.Context())
	notifier := &notifyingWriter{Writer: stderr, match: "waiting for the mesh to regain quorum", onMatch: cancel}
	a.Stderr = notifier
	defer time.AfterFunc(20*time.Second, cancel).Stop()
	execute(ctx, a, []string{"--host", n.Listener.Addr().String(), "--project", "minority", "runs", "inspect", "--wait", "Rwait"})
	if !strings.Contains(stderr.String(), notifier.match) {
		t.Errorf("the command did not report why it is waiting: %s", stderr)
	}
}

// notifyingWriter is a writer that calls onMatch when a given string is written.
type notifyingWriter struct {
	io.Writer
	match   string
	onMatch func()
}

func (w *notifyingWriter) Write(p []byte) (int, error) {
	if strings.Contains(string(p), w.match) {
		defer w.onMatch()
	}
	return w.Writer.Write(p)
}
