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
	mu          sync.Mutex // guards all
	away        bool       // unreachable
	lostReplies int        // number of responses to drop
	status      int        // of refusals; 0 = none
	batches     map[string]int
	entries     []journal.Entry
}

func (n *logNode) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if err != nil || n.away {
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
		refused, ok := errors.AsType[*client.Error](err)
		return ok && refused.Status < http.StatusInternalServerError
	}
	l := NewRemoteQueue(GatherLines, c.PostLogs, rejected, hclog.NewNullLogger())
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
		n.away, n.lostReplies = true, 2
		var want []string
		for i := range 1000 {
			want = append(want, fmt.Sprint("line ", i))
			l.Add(textLine(want[i]))
			if i == 500 {
				time.Sleep(3 * time.Second)
				n.set(func() { n.away = false })
			}
		}
		l.Flush(t.Context())
		stop()
		if got := strings.Join(n.received(), "|"); got != strings.Join(want, "|") {
			t.Errorf("arrived: %.300s", got)
		}
		repeated := false
		for _, times := range n.batches {
			repeated = repeated || times > 1
		}
		if !repeated {
			t.Error("no batch was sent twice: the test tests nothing")
		}
	})
}

// While no node accepts lines, backpressure blocks the execution for at most ten seconds, and the
// queue stays bounded. Dropped lines are counted at the gap.
func TestRemoteLogsHoldBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, l, stop := startLogs(t)
		n.set(func() { n.away = true })
		big := strings.Repeat("x", 100<<10)
		began, lines := time.Now(), 0
		for time.Since(began) < backpressureTimeout/2 { // the first call that blocks ends the loop
			l.Add(textLine(big))
			lines++
		}
		l.Add(textLine(big))
		if l.bytes > maxPending+len(big) {
			t.Errorf("%d bytes wait", l.bytes)
		}
		if took := time.Since(began); took < backpressureTimeout || took > 3*backpressureTimeout {
			t.Errorf("the execution was held back for %s", took)
		}
		n.set(func() { n.away = false })
		time.Sleep(5 * time.Second)
		l.Add(textLine("after"))
		l.Flush(t.Context())
		stop()
		said := n.received()
		if len(said) != lines+1 || said[len(said)-1] != "after" || !strings.Contains(said[len(said)-2], "dropped") {
			t.Fatalf("%d lines of %d arrived, the last ones %.80q %.80q", len(said), lines, said[len(said)-2], said[len(said)-1])
		}
		if count := string(n.entries[len(said)-2].Values["count"].Data); count != "2" {
			t.Errorf("%s lines are said to be missing", count)
		}
	})
}

// A batch that the node refuses permanently blocks nothing, and a line that is too large for a
// request is truncated.
func TestRemoteLogsGoOn(t *testing.T) {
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
		if said := n.received(); len(said) != 1 || len(said[0]) > 200<<10 || !strings.Contains(said[0], "[cut: ") {
			t.Errorf("arrived: %d lines", len(said))
		}
	})
}
