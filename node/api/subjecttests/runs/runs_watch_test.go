package runs

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
)

// summarizeSteps summarizes the first execution of each step: node, result, children, dependencies.
func summarizeSteps(steps map[string]apitest.DecodedStep) map[string]string {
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

func TestRunStreamSendsOnlyChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		ctx, cancel := context.WithCancel(t.Context())
		c, done := apitest.OpenEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		expect := func(want map[string]string) {
			t.Helper()
			e, _ := c.Next(t)
			if e.Index != m.Store.Index() {
				t.Errorf("index %d, want %d", e.Index, m.Store.Index())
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
			return m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
		}
		first, second := call(1), call(2)
		expect(map[string]string{"1": "alpha child child", "2": "alpha", "3": "alpha"})
		m.Finish("s1", first, state.Result{Type: state.ResultTimeout})
		expect(map[string]string{"2": "alpha timeout"})
		m.Must(&calls.AddDependency{Session: "s1", Execution: a.ExecutionID, On: []string{second}})
		expect(map[string]string{"1": "alpha child child dep"})
		m.Submit(w, "m", "flow") // another run causes no event
		time.Sleep(20 * time.Second)
		if _, raw := c.Next(t); raw != ": alive\n\n" {
			t.Errorf("got %q, want a keepalive", raw)
		}
		m.Finish("s1", a.ExecutionID, state.Result{Type: state.ResultValue})
		expect(map[string]string{"1": "alpha value child child dep"})
		cancel()
		<-done
		if len(c.Sent) != 0 || c.ResponseHeader.Get("Content-Type") != "text/event-stream" || c.Code != 200 {
			t.Errorf("%d more events, %d %v", len(c.Sent), c.Code, c.ResponseHeader)
		}
	})
}

// Many changes in a short time are coalesced into few events.
func TestStreamCoalescesChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		ctx, cancel := context.WithCancel(t.Context())
		c, done := apitest.OpenEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		for n := range int64(200) {
			m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask})
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		events, steps := len(c.Sent), map[string]bool{}
		for range events {
			e, _ := c.Next(t)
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
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		c, done := apitest.OpenEventStream(t.Context(), s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		c.Next(t)
		close(c.Stuck)
		start := time.Now()
		m.Finish("s1", a.ExecutionID, state.Result{Type: state.ResultTimeout})
		<-done
		if d := time.Since(start); d < base.EventWriteTimeout || d > 2*base.EventWriteTimeout {
			t.Errorf("disconnected after %s", d)
		}
	})
}

func TestStopEndsStreamsAndPolls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		run, done := apitest.OpenEventStream(t.Context(), s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		run.Next(t)
		logs, logsDone := apitest.OpenEventStream(t.Context(), s, "/logs?run="+a.RunID)
		<-logs.Sent
		pollResponses := make(chan *httptest.ResponseRecorder)
		go func() {
			pollResponses <- apitest.DoRequest(s, "GET", "/api/await_run?workspaceId="+w+"&runId="+a.RunID, "")
		}()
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
			apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path, "", "Accept", "text/event-stream"), 503, "unavailable", nil)
		}
	})
}

func TestAwaitRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		path := "/api/await_run?workspaceId=" + w + "&runId=" + a.RunID
		await := func(query string) (doc struct {
			Done   bool
			Index  uint64
			Result *struct{ Type, Reason string }
		}) {
			resp := apitest.DoRequest(s, "GET", path+query, "")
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
			m.Must(&runs.Cancel{Workspace: w, Execution: a.ExecutionID})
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
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		updated := apitest.NewMemoryNode(t)
		restore(t, updated.Store, m.Store)
		updated.Finish("s1", a.ExecutionID, state.Result{Type: state.ResultTimeout})
		time.AfterFunc(time.Second, func() { restore(t, m.Store, updated.Store) })
		start := time.Now()
		resp := apitest.DoRequest(s, "GET", "/api/await_run?workspaceId="+w+"&runId="+a.RunID, "")
		if !strings.Contains(resp.Body.String(), `"timeout"`) || time.Since(start) > time.Second+base.RecheckInterval {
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
		m, s, _ := apitest.NewWatchFixture(t)
		for _, text := range []string{"a", "b", "c"} {
			m.Logs.AddLine(text)
		}
		ctx, cancel := context.WithCancel(t.Context())
		c, done := apitest.OpenEventStream(ctx, s, "/logs?run=R&after=1")
		cursor := ""
		next := func() (lines string) {
			raw := <-c.Sent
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
		m.Logs.AddLine("d")
		if got := next(); got != "d" {
			t.Errorf("new lines: %s", got)
		}
		time.Sleep(16 * time.Second)
		if raw := <-c.Sent; raw != ": alive\n\n" {
			t.Errorf("got %q, want a keepalive", raw)
		}
		cancel()
		<-done
		m.Logs.AddLine("e")
		ctx, cancel = context.WithCancel(t.Context())
		c, done = apitest.OpenEventStream(ctx, s, "/logs?run=R&cursor="+cursor)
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
		m, s, w := apitest.NewWatchFixture(t)
		path := "/topics/workspaces/" + w + "/runs/" + m.Submit(w, "m", "flow").RunID
		ctx, cancel := context.WithCancel(t.Context())
		var doneChans []chan struct{}
		for range base.MaxClientStreams {
			c, done := apitest.OpenEventStream(ctx, s, path)
			c.Next(t)
			doneChans = append(doneChans, done)
		}
		refusedResp := apitest.DoRequest(s, "GET", path, "", "Accept", "text/event-stream")
		apitest.CheckRefusal(t, refusedResp, 503, "overloaded", nil)
		if refusedResp.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		if resp := apitest.DoRequest(s, "GET", path, ""); resp.Code != 200 {
			t.Errorf("non-streaming request: status %d, want 200", resp.Code)
		}
		cancel()
		for _, done := range doneChans {
			<-done
		}
		ctx, cancel = context.WithCancel(t.Context())
		c, done := apitest.OpenEventStream(ctx, s, path)
		c.Next(t)
		cancel()
		<-done
		if s.Streams.Total != 0 || len(s.Streams.ByClient) != 0 {
			t.Errorf("streams leaked: %d %v", s.Streams.Total, s.Streams.ByClient)
		}
	})
}

// Each event contains at most one batch of steps, and together the events contain all steps.
func TestWideRunsAreSentInBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		for n := range int64(base.EventSteps) {
			m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "m", Target: "task", Type: state.TypeTask})
		}
		ctx, cancel := context.WithCancel(t.Context())
		c, done := apitest.OpenEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		first, _ := c.Next(t)
		rest, _ := c.Next(t)
		if first.Document == nil || len(first.Document.Steps) != base.EventSteps || first.Document.Steps[a.RunID+":1"].Executions == nil || !first.More || len(rest.Steps) != 1 || rest.More {
			t.Errorf("first event: %d steps, more=%v; second event: %d steps, more=%v", len(first.Document.Steps), first.More, len(rest.Steps), rest.More)
		}
		cancel()
		<-done
	})
}
