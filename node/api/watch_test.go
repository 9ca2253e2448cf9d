package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
)

// streamClient is the client of an event stream. It records what is sent to it, and can stop
// reading.
type streamClient struct {
	header   http.Header
	sent     chan string
	code     int
	stuck    chan struct{} // closed when the client stops reading
	deadline time.Time
}

func newStreamClient() *streamClient {
	return &streamClient{header: http.Header{}, sent: make(chan string, 1000), stuck: make(chan struct{})}
}

func (c *streamClient) Header() http.Header  { return c.header }
func (c *streamClient) WriteHeader(code int) { c.code = code }
func (c *streamClient) Flush()               {}

func (c *streamClient) SetWriteDeadline(t time.Time) error { c.deadline = t; return nil }

func (c *streamClient) Write(p []byte) (int, error) {
	select {
	case <-c.stuck:
		time.Sleep(time.Until(c.deadline)) // simulates a socket with a full buffer, in virtual time
		return 0, os.ErrDeadlineExceeded
	default:
		c.sent <- string(p)
		return len(p), nil
	}
}

// openEventStream opens a stream in a synctest bubble. The returned channel is closed when the
// handler returns.
func openEventStream(ctx context.Context, s *Server, path string) (*streamClient, chan struct{}) {
	c, done := newStreamClient(), make(chan struct{})
	r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+path, nil)
	r.Header.Set("Accept", "text/event-stream")
	go func() {
		defer close(done)
		s.Handler().ServeHTTP(c, r)
	}()
	return c, done
}

// next returns the next event of a run's stream, or the raw data if it is not an event.
func (c *streamClient) next(t *testing.T) (event decodedRunEvent, raw string) {
	t.Helper()
	raw = <-c.sent
	if data, ok := strings.CutPrefix(raw, "data: "); ok {
		if strings.Count(raw, "\n") != 2 || !strings.HasSuffix(raw, "\n\n") {
			t.Fatalf("got %q, want exactly one event", raw)
		}
		if err := json.Unmarshal([]byte(data), &event); err != nil {
			t.Fatalf("%v: %s", err, raw)
		}
	}
	return event, raw
}

// decodedRunEvent is an event as a client decodes it.
type decodedRunEvent struct {
	Index    uint64
	Document *struct{ Steps map[string]decodedStep }
	Steps    map[string]decodedStep
	More     bool
}

type decodedStep struct {
	Executions map[string]struct {
		Node         *string
		Result       *struct{ Type string }
		Children     []any
		Dependencies map[string]any
		Reason       string
	}
}

// summarizeSteps summarizes the first execution of each step: node, result, children, dependencies.
func summarizeSteps(steps map[string]decodedStep) map[string]string {
	out := map[string]string{}
	for id, s := range steps {
		e := s.Executions["1"]
		summary := ""
		if e.Node != nil {
			summary += *e.Node
		}
		if e.Result != nil {
			summary += " " + e.Result.Type
		}
		summary += strings.Repeat(" child", len(e.Children)) + strings.Repeat(" dep", len(e.Dependencies))
		out[id[strings.IndexByte(id, ':')+1:]] = summary
	}
	return out
}

func newWatchFixture(t *testing.T) (m *memoryNode, s *Server, w string) {
	m = newMemoryNode(t)
	s, w = m.server(nil)
	m.openSession("s1", "n1", "alpha", workflowTarget("m", "flow"), taskTarget("m", "task"))
	return m, s, w
}

func TestRunStreamSendsOnlyChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		ctx, cancel := context.WithCancel(t.Context())
		c, done := openEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		expect := func(want map[string]string) {
			t.Helper()
			e, _ := c.next(t)
			if e.Index != m.store.Index() {
				t.Errorf("index %d, want %d", e.Index, m.store.Index())
			}
			steps := e.Steps
			if e.Document != nil {
				steps = e.Document.Steps
			}
			if diff := cmp.Diff(want, summarizeSteps(steps)); diff != "" {
				t.Error(diff)
			}
		}
		expect(map[string]string{"1": "alpha"})
		call := func(n int64) string {
			return m.must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
		}
		first, second := call(1), call(2)
		expect(map[string]string{"1": "alpha child child", "2": "alpha", "3": "alpha"})
		m.finish("s1", first, state.Result{Type: state.ResultTimeout})
		expect(map[string]string{"2": "alpha timeout"})
		m.must(&calls.AddDependency{Session: "s1", Execution: a.ExecutionID, On: []string{second}})
		expect(map[string]string{"1": "alpha child child dep"})
		m.submit(w, "m", "flow") // another run causes no event
		time.Sleep(20 * time.Second)
		if _, raw := c.next(t); raw != ": alive\n\n" {
			t.Errorf("got %q, want a keepalive", raw)
		}
		m.finish("s1", a.ExecutionID, state.Result{Type: state.ResultValue})
		expect(map[string]string{"1": "alpha value child child dep"})
		cancel()
		<-done
		if len(c.sent) != 0 || c.header.Get("Content-Type") != "text/event-stream" || c.code != 200 {
			t.Errorf("%d more events, %d %v", len(c.sent), c.code, c.header)
		}
	})
}

// Many changes in a short time are coalesced into few events.
func TestStreamCoalescesChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		ctx, cancel := context.WithCancel(t.Context())
		c, done := openEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		for n := range int64(200) {
			m.must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		events, steps := len(c.sent), map[string]bool{}
		for range events {
			e, _ := c.next(t)
			if e.Document != nil {
				e.Steps = e.Document.Steps
			}
			for id := range e.Steps {
				steps[id] = true
			}
		}
		if events > 6 || len(steps) != 201 {
			t.Errorf("%d events with %d steps", events, len(steps))
		}
		cancel()
		<-done
	})
}

func TestSlowClientIsDisconnected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		c, done := openEventStream(t.Context(), s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		c.next(t)
		close(c.stuck)
		start := time.Now()
		m.finish("s1", a.ExecutionID, state.Result{Type: state.ResultTimeout})
		<-done
		if d := time.Since(start); d < eventWriteTimeout || d > 2*eventWriteTimeout {
			t.Errorf("disconnected after %s", d)
		}
	})
}

func TestStopEndsStreamsAndPolls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		run, done := openEventStream(t.Context(), s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		run.next(t)
		logs, logsDone := openEventStream(t.Context(), s, "/logs?run="+a.RunID)
		<-logs.sent
		pollResponses := make(chan *httptest.ResponseRecorder)
		go func() { pollResponses <- doRequest(s, "GET", "/api/await_run?workspaceId="+w+"&runId="+a.RunID, "") }()
		synctest.Wait()
		start := time.Now()
		s.Stop()
		s.Stop()
		<-done
		<-logsDone
		if resp := <-pollResponses; resp.Code != 200 || time.Since(start) > time.Second {
			t.Errorf("%d after %s", resp.Code, time.Since(start))
		}
		for _, path := range []string{"/topics/workspaces/" + w + "/runs/" + a.RunID, "/logs?run=" + a.RunID} {
			checkRefusal(t, doRequest(s, "GET", path, "", "Accept", "text/event-stream"), 503, "unavailable", nil)
		}
	})
}

func TestAwaitRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		path := "/api/await_run?workspaceId=" + w + "&runId=" + a.RunID
		await := func(query string) (doc struct {
			Done   bool
			Index  uint64
			Result *struct{ Type, Reason string }
		}) {
			resp := doRequest(s, "GET", path+query, "")
			if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || resp.Code != 200 || doc.Index == 0 {
				t.Fatal(err, resp.Code, resp.Body)
			}
			return doc
		}
		start := time.Now()
		if doc := await("&timeoutMs=30000"); doc.Done || doc.Result != nil || time.Since(start) != 30*time.Second {
			t.Errorf("unfinished run: %+v after %s", doc, time.Since(start))
		}
		start = time.Now()
		if doc := await("&timeoutMs=0"); doc.Done || time.Since(start) != 0 {
			t.Errorf("zero timeout: %+v after %s", doc, time.Since(start))
		}
		time.AfterFunc(1700*time.Millisecond, func() {
			m.must(&core.Cancel{Workspace: w, Execution: a.ExecutionID})
		})
		start = time.Now()
		if doc := await(""); !doc.Done || doc.Result.Type != "cancelled" || time.Since(start) != 1700*time.Millisecond {
			t.Errorf("cancelled run: %+v after %s", doc, time.Since(start))
		}
	})
}

// A pending await_run still completes when a snapshot replaces the database, although watches on
// the old database never fire.
func TestAwaitSurvivesARestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		updated := newMemoryNode(t)
		restore(t, updated.store, m.store)
		updated.finish("s1", a.ExecutionID, state.Result{Type: state.ResultTimeout})
		time.AfterFunc(time.Second, func() { restore(t, m.store, updated.store) })
		start := time.Now()
		resp := doRequest(s, "GET", "/api/await_run?workspaceId="+w+"&runId="+a.RunID, "")
		if !strings.Contains(resp.Body.String(), `"timeout"`) || time.Since(start) > time.Second+recheckInterval {
			t.Errorf("%s after %s", resp.Body, time.Since(start))
		}
	})
}

func restore(t *testing.T, dst, src *state.Store) {
	var b bytes.Buffer
	if _, err := src.Freeze().WriteTo(&b); err != nil {
		t.Error(err)
	}
	if err := dst.Restore(&b); err != nil {
		t.Error(err)
	}
}

func TestLogStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, _ := newWatchFixture(t)
		for _, text := range []string{"a", "b", "c"} {
			m.logs.addLine(text)
		}
		ctx, cancel := context.WithCancel(t.Context())
		c, done := openEventStream(ctx, s, "/logs?run=R&after=1")
		cursor := ""
		next := func() (lines string) {
			raw := <-c.sent
			head, data, _ := strings.Cut(raw, "data: ")
			cursor = strings.TrimSpace(strings.TrimPrefix(head, "cursor: "))
			var entries []apitype.LogEntryDoc
			if err := json.Unmarshal([]byte(data), &entries); err != nil {
				t.Fatal(err, raw)
			}
			for _, e := range entries {
				lines += *e.Template
			}
			return lines
		}
		if got := next() + "," + next(); got != "ab,c" {
			t.Errorf("existing lines: %s", got)
		}
		m.logs.addLine("d")
		if got := next(); got != "d" {
			t.Errorf("new lines: %s", got)
		}
		time.Sleep(16 * time.Second)
		if raw := <-c.sent; raw != ": alive\n\n" {
			t.Errorf("got %q, want a keepalive", raw)
		}
		cancel()
		<-done
		m.logs.addLine("e")
		ctx, cancel = context.WithCancel(t.Context())
		c, done = openEventStream(ctx, s, "/logs?run=R&cursor="+cursor)
		if got := next(); got != "e" {
			t.Errorf("after a cursor: %s", got)
		}
		cancel()
		<-done
	})
}

// The number of streams per client is limited, and closed streams free their slots.
func TestStreamsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		path := "/topics/workspaces/" + w + "/runs/" + m.submit(w, "m", "flow").RunID
		ctx, cancel := context.WithCancel(t.Context())
		var doneChans []chan struct{}
		for range maxClientStreams {
			c, done := openEventStream(ctx, s, path)
			c.next(t)
			doneChans = append(doneChans, done)
		}
		refusedResp := doRequest(s, "GET", path, "", "Accept", "text/event-stream")
		checkRefusal(t, refusedResp, 503, "overloaded", nil)
		if refusedResp.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		if resp := doRequest(s, "GET", path, ""); resp.Code != 200 {
			t.Errorf("non-streaming request: status %d, want 200", resp.Code)
		}
		cancel()
		for _, done := range doneChans {
			<-done
		}
		ctx, cancel = context.WithCancel(t.Context())
		c, done := openEventStream(ctx, s, path)
		c.next(t)
		cancel()
		<-done
		if s.streams.total != 0 || len(s.streams.byClient) != 0 {
			t.Errorf("streams leaked: %d %v", s.streams.total, s.streams.byClient)
		}
	})
}

// Each event contains at most one batch of steps, and together the events contain all steps.
func TestWideRunsAreSentInBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		a := m.submit(w, "m", "flow")
		for n := range int64(eventSteps) {
			m.must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask})
		}
		ctx, cancel := context.WithCancel(t.Context())
		c, done := openEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		first, _ := c.next(t)
		rest, _ := c.next(t)
		if first.Document == nil || len(first.Document.Steps) != eventSteps || first.Document.Steps[a.RunID+":1"].Executions == nil || !first.More || len(rest.Steps) != 1 || rest.More {
			t.Errorf("first event: %d steps, more=%v; second event: %d steps, more=%v", len(first.Document.Steps), first.More, len(rest.Steps), rest.More)
		}
		cancel()
		<-done
	})
}
