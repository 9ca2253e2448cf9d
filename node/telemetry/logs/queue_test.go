package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
)

// logNode is a fake node that accepts or refuses logs.
type logNode struct {
	mu          sync.Mutex // guards all fields
	down        bool       // unreachable
	lostReplies int        // number of responses to drop
	status      int        // the status code for refusals, or 0 to accept
	batches     map[string]int
	entries     []journal.Entry
}

func (n *logNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if err != nil || n.down {
		return nil, errors.New("connection refused")
	}
	if n.status != 0 {
		return &http.Response{StatusCode: n.status, Body: io.NopCloser(strings.NewReader(`{"error":"x"}`)), Header: http.Header{}}, nil
	}
	var doc struct {
		Batch    string
		Messages []journal.Entry
	}
	if err := json.Unmarshal(body, &doc); err != nil {
		return nil, err
	}
	if n.batches[doc.Batch]++; n.batches[doc.Batch] == 1 {
		n.entries = append(n.entries, doc.Messages...)
	}
	if n.lostReplies > 0 {
		n.lostReplies--
		return nil, errors.New("connection reset")
	}
	return &http.Response{StatusCode: 200, Body: io.NopCloser(strings.NewReader(`{"ok":true}`)), Header: http.Header{}}, nil
}

func (n *logNode) set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *logNode) received() (texts []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.entries {
		texts = append(texts, *e.Template)
	}
	return texts
}

func startLogs(t *testing.T) (*logNode, *Queue, func()) {
	n := &logNode{batches: map[string]int{}}
	c := &client.Client{Base: "http://node", HTTPClient: &http.Client{Transport: n}}
	rejected := func(err error) bool {
		apiErr, ok := errors.AsType[*client.Error](err)
		return ok && apiErr.Status < http.StatusInternalServerError
	}
	l := NewRemoteQueue(LineBatchDelay, c.PostLogs, rejected, hclog.NewNullLogger())
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { l.Run(ctx); close(done) }()
	return n, l, func() { cancel(); <-done }
}

func textLine(text string) journal.Entry {
	return journal.Entry{RunID: "R1", ExecutionID: "R1:1:1", WorkspaceID: "W1", Template: &text}
}

// Lines arrive once and in order, although the node is temporarily unreachable and responses are
// lost.
func TestRemoteLogs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l, stop := startLogs(t)
		n.down, n.lostReplies = true, 2
		var want []string
		for i := range 1000 {
			want = append(want, fmt.Sprint("line ", i))
			l.Add(textLine(want[i]))
			if i == 500 {
				time.Sleep(3 * time.Second)
				n.set(func() { n.down = false })
			}
		}
		l.Flush(t.Context())
		stop()
		if got := strings.Join(n.received(), "|"); got != strings.Join(want, "|") {
			t.Errorf("received: %.300s", got)
		}
		repeated := false
		for _, times := range n.batches {
			repeated = repeated || times > 1
		}
		if !repeated {
			t.Error("no batch was sent twice, so the test is ineffective")
		}
	})
}

// While no node accepts lines, backpressure blocks the execution for at most ten seconds, and the
// queue stays bounded. A message in place of the dropped lines reports their count.
func TestRemoteLogsBackpressure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l, stop := startLogs(t)
		n.set(func() { n.down = true })
		big := strings.Repeat("x", 100<<10)
		start, lines := time.Now(), 0
		for time.Since(start) < backpressureTimeout/2 { // the first call that blocks ends the loop
			l.Add(textLine(big))
			lines++
		}
		l.Add(textLine(big))
		if l.bytes > maxPending+len(big) {
			t.Errorf("%d bytes are pending", l.bytes)
		}
		if elapsed := time.Since(start); elapsed < backpressureTimeout || elapsed > 3*backpressureTimeout {
			t.Errorf("the execution was blocked for %s", elapsed)
		}
		n.set(func() { n.down = false })
		time.Sleep(5 * time.Second)
		l.Add(textLine("after"))
		l.Flush(t.Context())
		stop()
		got := n.received()
		if len(got) != lines+1 || got[len(got)-1] != "after" || !strings.Contains(got[len(got)-2], "dropped") {
			t.Fatalf("%d of %d lines arrived, ending with %.80q %.80q", len(got), lines, got[len(got)-2], got[len(got)-1])
		}
		if count := string(n.entries[len(got)-2].Values["count"].Data); count != "2" {
			t.Errorf("%s lines are reported as missing", count)
		}
	})
}

// A batch that the node refuses permanently does not block the queue, and a line that is too large
// for a request is truncated.
func TestRemoteLogsContinueAfterRefusal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l, stop := startLogs(t)
		n.set(func() { n.status = 400 })
		l.Add(textLine("refused"))
		l.Flush(t.Context())
		n.set(func() { n.status = 0 })
		l.Add(textLine(strings.Repeat("\x01", 1<<20)))
		l.Flush(t.Context())
		stop()
		if got := n.received(); len(got) != 1 || len(got[0]) > 200<<10 || !strings.Contains(got[0], "[truncated: ") {
			t.Errorf("received: %d lines", len(got))
		}
	})
}
