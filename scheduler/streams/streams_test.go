package streams_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/streams"
)

// stream returns a stream's items and how it ended, such as "0 1 2 complete".
func stream(r *rig.Rig, id string) string {
	r.Helper()
	parsed, ok := state.ParseStreamID(id)
	v := r.Store.View()
	s := v.Stream(parsed)
	if !ok || s == nil {
		r.Fatalf("stream %q does not exist", id)
	}
	var out []string
	for c := range v.Chunks(parsed, 0) {
		for _, item := range c.Items {
			out = append(out, string(item.Data))
		}
	}
	if e := query.StreamEnding(v, s); e != nil {
		out = append(out, e.Reason)
		if e.Error != nil && e.Reason == query.StreamErrored {
			out = append(out, e.Error.Type)
		}
	}
	return strings.Join(out, " ")
}

func wantStream(r *rig.Rig, id, want string) {
	r.Helper()
	if got := stream(r, id); got != want {
		r.Errorf("stream %s is %q, want %q", id, got, want)
	}
}

func TestStreamHasNoGapsOrDuplicates(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	ids := r.OpenStreams("S1", root, 0, 1, 0)
	run := r.Execution(root).Run
	if want := []string{run + ":1_0", run + ":1_1", run + ":1_0"}; fmt.Sprint(ids) != fmt.Sprint(want) {
		t.Fatalf("opened %v, want %v", ids, want)
	}
	r.OK(rig.WriteItems("S1", root, 0, 0, 2, ""))
	r.OK(rig.WriteItems("S1", root, 0, 0, 2, "")) // the response was lost
	r.OK(rig.WriteItems("S1", root, 0, 1, 3, ""))
	r.Refused(core.CodeBadRequest, rig.WriteItems("S1", root, 0, 5, 1, ""))
	r.Refused(core.CodeFenced, rig.WriteItems("S1", root, 2, 0, 1, ""))
	r.Refused(core.CodeFenced, rig.WriteItems("S2", root, 0, 4, 1, ""))
	wantStream(r, ids[0], "0 1 2 3")
	r.OK(rig.WriteItems("S1", root, 0, 4, 1, query.StreamComplete))
	r.OK(rig.WriteItems("S1", root, 0, 4, 1, query.StreamComplete))
	r.OK(rig.WriteItems("S1", root, 0, 3, 1, ""))
	r.Refused(core.CodeFenced, rig.WriteItems("S1", root, 0, 5, 1, ""))
	wantStream(r, ids[0], "0 1 2 3 4 complete")
	wantStream(r, ids[1], "")
	if resp := r.OK(&streams.OpenStream{Session: "S1", Execution: root}); !resp.Ended || resp.Length != 5 {
		t.Errorf("a duplicate request returned %+v", resp)
	}
	v := r.Store.View()
	id, _ := state.ParseStreamID(ids[0])
	for item, first := range map[int64]int64{0: 0, 1: 0, 2: 2, 3: 2, 4: 4} {
		for c := range v.Chunks(id, item) {
			if c.First != first {
				t.Errorf("the search for item %d starts at %d, want %d", item, c.First, first)
			}
			break
		}
	}
	for c := range v.Chunks(id, 5) {
		if c.Next() > 5 {
			t.Errorf("found a chunk past the last item: %+v", c)
		}
	}
}

// An execution may keep writing after it reports its result, until its process exits or is lost.
func TestStreamWritesAfterResult(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		end  func(r *rig.Rig, e string)
		want string
	}{
		"the process has exited": {func(r *rig.Rig, e string) { r.OK(&sessions.EndLease{Session: "S1", Execution: e}) }, "0 1 abandoned"},
		"the session is lost":    {func(r *rig.Rig, e string) { r.OK(&sessions.LoseSession{Session: "S1"}); r.Drain() }, "0 1 abandoned"},
		"writer ends its stream": {func(r *rig.Rig, e string) { r.OK(rig.WriteItems("S1", e, 0, 2, 1, query.StreamComplete)) }, "0 1 2 complete"},
		"writer is cancelled":    {func(r *rig.Rig, e string) { cancelWriter(r, e) }, "0 1 cancelled"},
		"caller is cancelled":    {func(r *rig.Rig, e string) { cancelCaller(r, e) }, "0 1 cancelled"},
		"step is rerun":          {func(r *rig.Rig, e string) { rerunWriterStep(r, e) }, "0 1 cancelled"},
		"writer keeps running":   {func(r *rig.Rig, e string) {}, "0 1"},
		"caller returns a value": {func(r *rig.Rig, e string) { r.OK(rig.ReportValue("S1", callerOf(r, e), "1")) }, "0 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			task := r.OK(rig.Call("S1", r.StartRoot(), 1)).ExecutionID
			id := r.OpenStreams("S1", task, 0)[0]
			r.OK(rig.WriteItems("S1", task, 0, 0, 1, ""))
			r.OK(rig.ReportValue("S1", task, `{"type":"stream"}`))
			r.OK(rig.WriteItems("S1", task, 0, 1, 1, ""))
			test.end(r, task)
			wantStream(r, id, test.want)
			if r.Result(task) != "value" {
				t.Errorf("the result changed to %s", r.Result(task))
			}
			if strings.Contains(test.want, "ed") {
				r.Refused(core.CodeFenced, rig.WriteItems("S1", task, 0, 2, 1, ""))
				wantStream(r, id, test.want)
			}
		})
	}
}

func callerOf(r *rig.Rig, e string) string {
	return r.Store.View().Step(r.Execution(e).ID().StepID()).Parent
}

func cancelWriter(r *rig.Rig, e string) {
	r.OK(&runs.Cancel{Workspace: r.Execution(e).Workspace, Execution: e})
	if !slices.Contains(r.Events(), "abort S1 "+e) {
		r.Errorf("the writer's process was not killed: %v", r.Events())
	}
}

func cancelCaller(r *rig.Rig, e string) {
	r.OK(&runs.Cancel{Workspace: r.Execution(e).Workspace, Execution: callerOf(r, e)})
	r.Drain()
}

func rerunWriterStep(r *rig.Rig, e string) {
	r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: r.Execution(e).Workspace, Step: r.Execution(e).ID().StepID().String()})
}

// An execution's streams are closed however it ends, but a suspension only pauses them.
func TestStreamsEndWithTheirExecution(t *testing.T) {
	t.Parallel()
	lost := rig.Failed("S1", "", state.ResultError)
	lost.Result.Error = &state.Error{Type: "internal", Crashed: true}
	for want, result := range map[string]state.Result{
		"0 errored E":  {Type: state.ResultError, Error: &state.Error{Type: "E"}},
		"0 crashed":    lost.Result,
		"0 timeout":    {Type: state.ResultTimeout},
		"0 abandoned":  {Type: state.ResultAbandoned},
		"0 cancelled":  {Type: state.ResultCancelled},
		"0 1 complete": {Type: state.ResultValue},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			ids := r.OpenStreams("S1", root, 0, 1)
			r.OK(rig.WriteItems("S1", root, 0, 0, 1, ""))
			r.OK(&executions.Suspend{Session: "S1", Execution: root})
			wantStream(r, ids[0], "0")
			r.Refused(core.CodeFenced, rig.WriteItems("S1", root, 0, 1, 1, ""))
			next := strings.TrimSuffix(root, ":1") + ":2"
			r.Step()
			if r.Execution(next).Session == "" {
				t.Fatal("the next attempt was not placed")
			}
			resumed := r.OK(&streams.OpenStream{Session: "S1", Execution: next})
			if resumed.Stream != ids[0] || resumed.Length != 1 {
				t.Errorf("the next attempt got %+v", resumed)
			}
			if result.Type == state.ResultValue {
				r.OK(rig.WriteItems("S1", next, 0, 1, 1, query.StreamComplete))
			}
			r.OK(&executions.ReportResult{Session: "S1", Execution: next, Result: result})
			wantStream(r, ids[0], want)
			// The other stream was not reopened.
			if got := stream(r, ids[1]); got == "" {
				t.Error("a paused stream stays open forever")
			}
		})
	}
}

// A writer that suspends after reporting its result resumes with the same streams. Its callers keep
// the value that they already have.
func TestSuspensionAfterTheResult(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	task := r.OK(rig.Call("S1", r.StartRoot(), 1)).ExecutionID
	id := r.OpenStreams("S1", task, 0, 1)[0]
	r.OK(rig.WriteItems("S1", task, 1, 0, 1, query.StreamComplete))
	r.OK(rig.ReportValue("S1", task, `{"type":"stream"}`))
	attempt := func(n int) string { return strings.TrimSuffix(task, "1") + fmt.Sprint(n) }
	for n := int64(1); n < 4; n++ {
		r.OK(rig.WriteItems("S1", attempt(int(n)), 0, n-1, 1, ""))
		suspend := &executions.Suspend{Session: "S1", Execution: attempt(int(n))}
		r.OK(suspend)
		r.OK(suspend)
		r.OK(&sessions.EndLease{Session: "S1", Execution: attempt(int(n))})
		r.Step()
		resumed := r.OK(&streams.OpenStream{Session: "S1", Execution: attempt(int(n) + 1)})
		if resumed.Stream != id || resumed.Length != n {
			t.Errorf("after suspension %d the stream is %+v", n, resumed)
		}
		if other := r.OK(&streams.OpenStream{Session: "S1", Execution: attempt(int(n) + 1), Position: 1}); !other.Ended {
			t.Errorf("a completed stream was restarted: %+v", other)
		}
		r.OK(rig.ReportValue("S1", attempt(int(n)+1), `{"type":"stream"}`))
	}
	wantStream(r, id, "0 1 2")
	if e := r.Execution(task); r.Result(task) != "value" || e.Result.Retry != 0 || r.Store.View().LatestAttempt(e.ID().StepID()).Attempt != 4 {
		t.Errorf("%+v", e.Result)
	}
	r.OK(&runs.Cancel{Workspace: r.Execution(task).Workspace, Execution: task})
	wantStream(r, id, "0 1 2 cancelled")
}

// A step that recurs every minute may keep opening streams forever.
func TestStreamLimitIsPerAttempt(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	c := rig.Call("S1", root, 1)
	c.Options.Retries = &state.Retries{}
	task := r.OK(c).ExecutionID
	for position := range streams.MaxStreams {
		r.OK(&streams.OpenStream{Session: "S1", Execution: task, Position: position})
	}
	r.Refused(core.CodeTooLarge, &streams.OpenStream{Session: "S1", Execution: task, Position: streams.MaxStreams})
	r.OK(&executions.ReportResult{Session: "S1", Execution: task, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	r.OK(&sessions.EndLease{Session: "S1", Execution: task})
	r.Step()
	resp := r.OK(&streams.OpenStream{Session: "S1", Execution: strings.TrimSuffix(task, "1") + "2"})
	if want := fmt.Sprint(strings.TrimSuffix(task, ":1"), "_", streams.MaxStreams); resp.Stream != want {
		t.Errorf("the next attempt opened %s, want %s", resp.Stream, want)
	}
}

// Readers would wait forever for the output of another attempt.
func TestStreamWriterIsNotRetriedAfterLoss(t *testing.T) {
	t.Parallel()
	retryLimit := 1
	for _, streams := range []bool{false, true} {
		r := rig.New(t)
		c := rig.Call("S1", r.StartRoot(), 1)
		c.Options.Retries = &state.Retries{Limit: &retryLimit}
		task := r.OK(c).ExecutionID
		if streams {
			r.OpenStreams("S1", task, 0)
		}
		r.OK(&sessions.LoseSession{Session: "S1"})
		r.Drain()
		if retried := r.Execution(task).Result.Retry > 0; retried == streams {
			t.Errorf("has a stream: %v, retried: %v", streams, retried)
		}
	}
}

// The cache returns a stream only to calls that can read it to the end.
func TestBrokenStreamsAreNotCached(t *testing.T) {
	t.Parallel()
	for reason, reused := range map[string]bool{"": true, query.StreamComplete: true, query.StreamTimeout: false, query.StreamErrored: false} {
		r := rig.New(t)
		root := r.StartRoot()
		first := r.CachedCall(root, 1, state.Cache{All: true}, "1")
		r.OpenStreams("S1", first, 0)
		r.OK(rig.ReportValue("S1", first, `{"type":"stream"}`))
		if reason != "" {
			r.OK(rig.WriteItems("S1", first, 0, 0, 1, reason))
		}
		second := r.CachedCall(root, 2, state.Cache{All: true}, "1")
		if got := r.Links(second)[0] != "none"; got != reused {
			t.Errorf("after ending with %q: reused %v", reason, got)
		}
	}
}

// The stream is ended by a later attempt than the one that returned the value.
func TestStreamBrokenAfterSuspensionIsNotCached(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	first := r.CachedCall(root, 1, state.Cache{All: true}, "1")
	r.OpenStreams("S1", first, 0)
	r.OK(rig.ReportValue("S1", first, `{"type":"stream"}`))
	r.OK(&executions.Suspend{Session: "S1", Execution: first})
	r.OK(&sessions.EndLease{Session: "S1", Execution: first})
	r.OK(&runs.Cancel{Workspace: r.Execution(first).Workspace, Execution: first})
	if got := r.Links(r.CachedCall(root, 2, state.Cache{All: true}, "1"))[0]; got != "none" {
		t.Errorf("a cancelled stream was reused for another caller: %s", got)
	}
}

// After a lost attempt, a durable workflow reuses the task whose stream it forwarded, instead of
// calling the task again.
func TestDurableWorkflowKeepsStreams(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartDurableRun()
	task := r.DurableCall(root, 1, "1", 0)
	r.OpenStreams("S1", task, 0)
	r.OK(rig.Failed("S1", task, state.ResultAbandoned))
	r.OK(rig.Failed("S1", root, state.ResultAbandoned))
	r.Drain()
	if got := r.DurableCall(rig.Next(root, 1), 1, "1", 0); got != task {
		t.Errorf("the workflow called the task again: %s", got)
	}
}

// Reading merged chunks returns the same items as before, and a repeated or late merge changes
// nothing.
func TestChunksAreMerged(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	id, _ := state.ParseStreamID(r.OpenStreams("S1", root, 0)[0])
	rows := func() (out string) {
		for c := range r.Store.View().Chunks(id, 0) {
			out += fmt.Sprintf(" %d-%d/%d.%d", c.First, c.Next(), c.Level, c.Part)
		}
		return out[1:]
	}
	for n := range int64(5) {
		r.OK(rig.WriteItems("S1", root, 0, 2*n, 2, ""))
	}
	for _, step := range []struct {
		first, next, size int64
		want              string
	}{
		{0, 4, 1, "0-4/1.1 4-6/0.3 6-8/0.4 8-10/0.5"},
		{0, 4, 1, "0-4/1.1 4-6/0.3 6-8/0.4 8-10/0.5"},
		{4, 7, 1, "0-4/1.1 4-6/0.3 6-8/0.4 8-10/0.5"},
		{5, 8, 1, "0-4/1.1 4-6/0.3 6-8/0.4 8-10/0.5"},
		{4, 12, 1, "0-4/1.1 4-6/0.3 6-8/0.4 8-10/0.5"},
		{4, 8, 1, "0-4/1.1 4-8/1.2 8-10/0.5"},
		{0, 8, streams.LargeChunkBytes, "0-8/2.0 8-10/0.5"},
	} {
		r.OK(&streams.MergeChunks{Stream: id.String(), First: step.first, Next: step.next, BlobKey: "ab", Size: step.size})
		if got := rows(); got != step.want {
			t.Errorf("after merging %d to %d, the rows are %s, want %s", step.first, step.next, got, step.want)
		}
	}
	r.OK(rig.WriteItems("S1", root, 0, 10, 1, query.StreamComplete))
	if n := r.Store.View().StreamLength(id); n != 11 {
		t.Errorf("the stream has %d items", n)
	}
	r.OK(&streams.MergeChunks{Stream: "R9:1_0", Next: 4, BlobKey: "ab"})
}

// A suspended reader resumes when its item is available or the stream has ended, and not before.
func TestWaitingForAnItem(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		item    int64
		action  func(r *rig.Rig, writer string)
		resumes bool
	}{
		"the item is available":     {1, func(r *rig.Rig, w string) {}, true},
		"the item is not available": {2, func(r *rig.Rig, w string) {}, false},
		"the item arrives":          {2, func(r *rig.Rig, w string) { r.OK(rig.WriteItems("S1", w, 0, 2, 1, "")) }, true},
		"another item arrives":      {3, func(r *rig.Rig, w string) { r.OK(rig.WriteItems("S1", w, 0, 2, 1, "")) }, false},
		"the stream ends":           {9, func(r *rig.Rig, w string) { r.OK(rig.WriteItems("S1", w, 0, 2, 0, query.StreamComplete)) }, true},
		"the writer is lost":        {9, func(r *rig.Rig, w string) { r.OK(&sessions.EndLease{Session: "S1", Execution: w}) }, true},
		"the writer is suspended":   {2, func(r *rig.Rig, w string) { r.OK(&executions.Suspend{Session: "S1", Execution: w, Delay: 1000}) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			writer, reader := r.OK(rig.Call("S1", root, 1)).ExecutionID, r.OK(rig.Call("S1", root, 2)).ExecutionID
			id := r.OpenStreams("S1", writer, 0)[0]
			r.OK(rig.WriteItems("S1", writer, 0, 0, 2, ""))
			r.OK(rig.ReportValue("S1", writer, "1"))
			r.OK(&executions.Suspend{Session: "S1", Execution: reader, Stream: id, Item: test.item})
			if got := query.AwaitedItem(r.Store.View(), id); got >= 0 != (test.item >= 2) {
				t.Errorf("AwaitedItem = %d before the action", got)
			}
			test.action(r, writer)
			r.Drain()
			next := r.Execution(strings.TrimSuffix(reader, "1") + "2")
			if resumed := next.Session != ""; resumed != test.resumes {
				t.Errorf("resumed = %v, want %v", resumed, test.resumes)
			}
			if got := query.AwaitedItem(r.Store.View(), id); got >= 0 == test.resumes {
				t.Errorf("AwaitedItem = %d after the action", got)
			}
		})
	}
}
