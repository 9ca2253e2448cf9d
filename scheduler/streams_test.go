package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// writeItems returns a request that appends the items first, first+1, ... to a stream. Each item's
// value is its number.
func writeItems(session, execution string, index int, first, items int64, reason string) *WriteStream {
	r := &WriteStream{Session: session, Execution: execution, Index: index, First: first}
	for n := range items {
		r.Items = append(r.Items, state.Value{Data: fmt.Append(nil, first+n)})
	}
	if reason != "" {
		r.Ending = &state.StreamEnd{Reason: reason}
	}
	return r
}

// stream returns a stream's items and how it ended, such as "0 1 2 complete".
func (r *rig) stream(id string) string {
	r.Helper()
	parsed, ok := state.ParseStreamID(id)
	v := r.store.View()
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
	if e := StreamEnding(v, s); e != nil {
		out = append(out, e.Reason)
		if e.Error != nil && e.Reason == StreamErrored {
			out = append(out, e.Error.Type)
		}
	}
	return strings.Join(out, " ")
}

func (r *rig) wantStream(id, want string) {
	r.Helper()
	if got := r.stream(id); got != want {
		r.Errorf("stream %s is %q, want %q", id, got, want)
	}
}

// openStreams opens streams of an execution at the given positions.
func (r *rig) openStreams(session, execution string, positions ...int) (ids []string) {
	r.Helper()
	for _, p := range positions {
		ids = append(ids, r.ok(&OpenStream{Session: session, Execution: execution, Position: p}).Stream)
	}
	return ids
}

func TestStreamHasNoGapsOrDuplicates(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	ids := r.openStreams("S1", root, 0, 1, 0)
	run := r.execution(root).Run
	if want := []string{run + ":1_0", run + ":1_1", run + ":1_0"}; fmt.Sprint(ids) != fmt.Sprint(want) {
		t.Fatalf("opened %v, want %v", ids, want)
	}
	r.ok(writeItems("S1", root, 0, 0, 2, ""))
	r.ok(writeItems("S1", root, 0, 0, 2, "")) // the response was lost
	r.ok(writeItems("S1", root, 0, 1, 3, ""))
	r.refused(CodeBadRequest, writeItems("S1", root, 0, 5, 1, ""))
	r.refused(CodeFenced, writeItems("S1", root, 2, 0, 1, ""))
	r.refused(CodeFenced, writeItems("S2", root, 0, 4, 1, ""))
	r.wantStream(ids[0], "0 1 2 3")
	r.ok(writeItems("S1", root, 0, 4, 1, StreamComplete))
	r.ok(writeItems("S1", root, 0, 4, 1, StreamComplete))
	r.ok(writeItems("S1", root, 0, 3, 1, ""))
	r.refused(CodeFenced, writeItems("S1", root, 0, 5, 1, ""))
	r.wantStream(ids[0], "0 1 2 3 4 complete")
	r.wantStream(ids[1], "")
	if resp := r.ok(&OpenStream{Session: "S1", Execution: root}); !resp.Ended || resp.Length != 5 {
		t.Errorf("a duplicate request returned %+v", resp)
	}
	v := r.store.View()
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
		end  func(r *rig, e string)
		want string
	}{
		"the process has exited": {func(r *rig, e string) { r.ok(&EndLease{Session: "S1", Execution: e}) }, "0 1 abandoned"},
		"the session is lost":    {func(r *rig, e string) { r.ok(&LoseSession{Session: "S1"}); r.drain() }, "0 1 abandoned"},
		"writer ends its stream": {func(r *rig, e string) { r.ok(writeItems("S1", e, 0, 2, 1, StreamComplete)) }, "0 1 2 complete"},
		"writer is cancelled":    {func(r *rig, e string) { r.cancelWriter(e) }, "0 1 cancelled"},
		"caller is cancelled":    {func(r *rig, e string) { r.cancelCaller(e) }, "0 1 cancelled"},
		"step is rerun":          {func(r *rig, e string) { r.rerunWriterStep(e) }, "0 1 cancelled"},
		"writer keeps running":   {func(r *rig, e string) {}, "0 1"},
		"caller returns a value": {func(r *rig, e string) { r.ok(reportValue("S1", r.callerOf(e), "1")) }, "0 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			task := r.ok(call("S1", r.startRoot(), 1)).ExecutionID
			id := r.openStreams("S1", task, 0)[0]
			r.ok(writeItems("S1", task, 0, 0, 1, ""))
			r.ok(reportValue("S1", task, `{"type":"stream"}`))
			r.ok(writeItems("S1", task, 0, 1, 1, ""))
			test.end(r, task)
			r.wantStream(id, test.want)
			if r.result(task) != "value" {
				t.Errorf("the result changed to %s", r.result(task))
			}
			if strings.Contains(test.want, "ed") {
				r.refused(CodeFenced, writeItems("S1", task, 0, 2, 1, ""))
				r.wantStream(id, test.want)
			}
		})
	}
}

func (r *rig) callerOf(e string) string {
	return r.store.View().Step(r.execution(e).ID().StepID()).Parent
}

func (r *rig) cancelWriter(e string) {
	r.ok(&Cancel{Workspace: r.execution(e).Workspace, Execution: e})
	if !slices.Contains(r.events(), "abort S1 "+e) {
		r.Errorf("the writer's process was not killed: %v", r.events())
	}
}

func (r *rig) cancelCaller(e string) {
	r.ok(&Cancel{Workspace: r.execution(e).Workspace, Execution: r.callerOf(e)})
	r.drain()
}

func (r *rig) rerunWriterStep(e string) {
	r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: r.execution(e).Workspace, Step: r.execution(e).ID().StepID().String()})
}

// An execution's streams are closed however it ends, but a suspension only pauses them.
func TestStreamsEndWithTheirExecution(t *testing.T) {
	t.Parallel()
	lost := failed("S1", "", state.ResultError)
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
			r := newRig(t)
			root := r.startRoot()
			ids := r.openStreams("S1", root, 0, 1)
			r.ok(writeItems("S1", root, 0, 0, 1, ""))
			r.ok(&Suspend{Session: "S1", Execution: root})
			r.wantStream(ids[0], "0")
			r.refused(CodeFenced, writeItems("S1", root, 0, 1, 1, ""))
			next := strings.TrimSuffix(root, ":1") + ":2"
			r.step()
			if r.execution(next).Session == "" {
				t.Fatal("the next attempt was not placed")
			}
			resumed := r.ok(&OpenStream{Session: "S1", Execution: next})
			if resumed.Stream != ids[0] || resumed.Length != 1 {
				t.Errorf("the next attempt got %+v", resumed)
			}
			if result.Type == state.ResultValue {
				r.ok(writeItems("S1", next, 0, 1, 1, StreamComplete))
			}
			r.ok(&ReportResult{Session: "S1", Execution: next, Result: result})
			r.wantStream(ids[0], want)
			// The other stream was not reopened.
			if got := r.stream(ids[1]); got == "" {
				t.Error("a paused stream stays open forever")
			}
		})
	}
}

// A writer that suspends after reporting its result resumes with the same streams. Its callers keep
// the value that they already have.
func TestSuspensionAfterTheResult(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	task := r.ok(call("S1", r.startRoot(), 1)).ExecutionID
	id := r.openStreams("S1", task, 0, 1)[0]
	r.ok(writeItems("S1", task, 1, 0, 1, StreamComplete))
	r.ok(reportValue("S1", task, `{"type":"stream"}`))
	attempt := func(n int) string { return strings.TrimSuffix(task, "1") + fmt.Sprint(n) }
	for n := int64(1); n < 4; n++ {
		r.ok(writeItems("S1", attempt(int(n)), 0, n-1, 1, ""))
		suspend := &Suspend{Session: "S1", Execution: attempt(int(n))}
		r.ok(suspend)
		r.ok(suspend)
		r.ok(&EndLease{Session: "S1", Execution: attempt(int(n))})
		r.step()
		resumed := r.ok(&OpenStream{Session: "S1", Execution: attempt(int(n) + 1)})
		if resumed.Stream != id || resumed.Length != n {
			t.Errorf("after suspension %d the stream is %+v", n, resumed)
		}
		if other := r.ok(&OpenStream{Session: "S1", Execution: attempt(int(n) + 1), Position: 1}); !other.Ended {
			t.Errorf("a completed stream was restarted: %+v", other)
		}
		r.ok(reportValue("S1", attempt(int(n)+1), `{"type":"stream"}`))
	}
	r.wantStream(id, "0 1 2")
	if e := r.execution(task); r.result(task) != "value" || e.Result.Retry != 0 || r.store.View().LatestAttempt(e.ID().StepID()).Attempt != 4 {
		t.Errorf("%+v", e.Result)
	}
	r.ok(&Cancel{Workspace: r.execution(task).Workspace, Execution: task})
	r.wantStream(id, "0 1 2 cancelled")
}

// A step that recurs every minute may keep opening streams forever.
func TestStreamLimitIsPerAttempt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	c := call("S1", root, 1)
	c.Options.Retries = &state.Retries{}
	task := r.ok(c).ExecutionID
	for position := range maxStreams {
		r.ok(&OpenStream{Session: "S1", Execution: task, Position: position})
	}
	r.refused(CodeTooLarge, &OpenStream{Session: "S1", Execution: task, Position: maxStreams})
	r.ok(&ReportResult{Session: "S1", Execution: task, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
	r.ok(&EndLease{Session: "S1", Execution: task})
	r.step()
	resp := r.ok(&OpenStream{Session: "S1", Execution: strings.TrimSuffix(task, "1") + "2"})
	if want := fmt.Sprint(strings.TrimSuffix(task, ":1"), "_", maxStreams); resp.Stream != want {
		t.Errorf("the next attempt opened %s, want %s", resp.Stream, want)
	}
}

// Readers would wait forever for the output of another attempt.
func TestStreamWriterIsNotRetriedAfterLoss(t *testing.T) {
	t.Parallel()
	retryLimit := 1
	for _, streams := range []bool{false, true} {
		r := newRig(t)
		c := call("S1", r.startRoot(), 1)
		c.Options.Retries = &state.Retries{Limit: &retryLimit}
		task := r.ok(c).ExecutionID
		if streams {
			r.openStreams("S1", task, 0)
		}
		r.ok(&LoseSession{Session: "S1"})
		r.drain()
		if retried := r.execution(task).Result.Retry > 0; retried == streams {
			t.Errorf("has a stream: %v, retried: %v", streams, retried)
		}
	}
}

// The cache returns a stream only to calls that can read it to the end.
func TestBrokenStreamsAreNotCached(t *testing.T) {
	t.Parallel()
	for reason, reused := range map[string]bool{"": true, StreamComplete: true, StreamTimeout: false, StreamErrored: false} {
		r := newRig(t)
		root := r.startRoot()
		first := r.cachedCall(root, 1, state.Cache{All: true}, "1")
		r.openStreams("S1", first, 0)
		r.ok(reportValue("S1", first, `{"type":"stream"}`))
		if reason != "" {
			r.ok(writeItems("S1", first, 0, 0, 1, reason))
		}
		second := r.cachedCall(root, 2, state.Cache{All: true}, "1")
		if got := r.links(second)[0] != "none"; got != reused {
			t.Errorf("after ending with %q: reused %v", reason, got)
		}
	}
}

// The stream is ended by a later attempt than the one that returned the value.
func TestStreamBrokenAfterSuspensionIsNotCached(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	first := r.cachedCall(root, 1, state.Cache{All: true}, "1")
	r.openStreams("S1", first, 0)
	r.ok(reportValue("S1", first, `{"type":"stream"}`))
	r.ok(&Suspend{Session: "S1", Execution: first})
	r.ok(&EndLease{Session: "S1", Execution: first})
	r.ok(&Cancel{Workspace: r.execution(first).Workspace, Execution: first})
	if got := r.links(r.cachedCall(root, 2, state.Cache{All: true}, "1"))[0]; got != "none" {
		t.Errorf("a cancelled stream was reused for another caller: %s", got)
	}
}

// After a lost attempt, a durable workflow reuses the task whose stream it forwarded, instead of
// calling the task again.
func TestDurableWorkflowKeepsStreams(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startDurableRun()
	task := r.durableCall(root, 1, "1", 0)
	r.openStreams("S1", task, 0)
	r.ok(failed("S1", task, state.ResultAbandoned))
	r.ok(failed("S1", root, state.ResultAbandoned))
	r.drain()
	if got := r.durableCall(next(root, 1), 1, "1", 0); got != task {
		t.Errorf("the workflow called the task again: %s", got)
	}
}

// Reading merged chunks returns the same items as before, and a repeated or late merge changes
// nothing.
func TestChunksAreMerged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	id, _ := state.ParseStreamID(r.openStreams("S1", root, 0)[0])
	rows := func() (out string) {
		for c := range r.store.View().Chunks(id, 0) {
			out += fmt.Sprintf(" %d-%d/%d.%d", c.First, c.Next(), c.Level, c.Part)
		}
		return out[1:]
	}
	for n := range int64(5) {
		r.ok(writeItems("S1", root, 0, 2*n, 2, ""))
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
		{0, 8, largeChunkBytes, "0-8/2.0 8-10/0.5"},
	} {
		r.ok(&MergeChunks{Stream: id.String(), First: step.first, Next: step.next, BlobKey: "ab", Size: step.size})
		if got := rows(); got != step.want {
			t.Errorf("after merging %d to %d, the rows are %s, want %s", step.first, step.next, got, step.want)
		}
	}
	r.ok(writeItems("S1", root, 0, 10, 1, StreamComplete))
	if n := r.store.View().StreamLength(id); n != 11 {
		t.Errorf("the stream has %d items", n)
	}
	r.ok(&MergeChunks{Stream: "R9:1_0", Next: 4, BlobKey: "ab"})
}

// A suspended reader resumes when its item is available or the stream has ended, and not before.
func TestWaitingForAnItem(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		item    int64
		action  func(r *rig, writer string)
		resumes bool
	}{
		"the item is available":     {1, func(r *rig, w string) {}, true},
		"the item is not available": {2, func(r *rig, w string) {}, false},
		"the item arrives":          {2, func(r *rig, w string) { r.ok(writeItems("S1", w, 0, 2, 1, "")) }, true},
		"another item arrives":      {3, func(r *rig, w string) { r.ok(writeItems("S1", w, 0, 2, 1, "")) }, false},
		"the stream ends":           {9, func(r *rig, w string) { r.ok(writeItems("S1", w, 0, 2, 0, StreamComplete)) }, true},
		"the writer is lost":        {9, func(r *rig, w string) { r.ok(&EndLease{Session: "S1", Execution: w}) }, true},
		"the writer is suspended":   {2, func(r *rig, w string) { r.ok(&Suspend{Session: "S1", Execution: w, Delay: 1000}) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			writer, reader := r.ok(call("S1", root, 1)).ExecutionID, r.ok(call("S1", root, 2)).ExecutionID
			id := r.openStreams("S1", writer, 0)[0]
			r.ok(writeItems("S1", writer, 0, 0, 2, ""))
			r.ok(reportValue("S1", writer, "1"))
			r.ok(&Suspend{Session: "S1", Execution: reader, Stream: id, Item: test.item})
			if got := AwaitedItem(r.store.View(), id); got >= 0 != (test.item >= 2) {
				t.Errorf("AwaitedItem = %d before the action", got)
			}
			test.action(r, writer)
			r.drain()
			next := r.execution(strings.TrimSuffix(reader, "1") + "2")
			if resumed := next.Session != ""; resumed != test.resumes {
				t.Errorf("resumed = %v, want %v", resumed, test.resumes)
			}
			if got := AwaitedItem(r.store.View(), id); got >= 0 == test.resumes {
				t.Errorf("AwaitedItem = %d after the action", got)
			}
		})
	}
}
