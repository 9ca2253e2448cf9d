package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A writer ends when its stream can have no more readers.
func TestPotentialReaders(t *testing.T) {
	t.Parallel()
	const other = `{"type":"stream","id":"Rother:2_0"}`
	for name, test := range map[string]struct {
		action func(r *rig, root, handle string)
		want   Readers
	}{
		"the caller is running":               {func(*rig, string, string) {}, ReadersTasks},
		"the run has returned something else": {func(r *rig, root, _ string) { r.ok(reportValue("S1", root, other)) }, ReadersNone},
		"the run has returned the stream":     {func(r *rig, root, handle string) { r.ok(reportValue("S1", root, "["+handle+"]")) }, ReadersClients},
		"the run has returned a blob": {func(r *rig, root, _ string) {
			r.ok(&ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultValue, Value: &state.Value{BlobKey: "ab", Size: 3}}})
		}, ReadersClients},
		"the run has failed": {func(r *rig, root, _ string) {
			r.ok(&ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
		}, ReadersNone},
		"another call has the stream": {func(r *rig, root, handle string) {
			r.callWithArgument(root, handle)
			r.ok(reportValue("S1", root, "1"))
		}, ReadersTasks},
		"another call has a different stream": {func(r *rig, root, _ string) {
			r.callWithArgument(root, other)
			r.ok(reportValue("S1", root, "1"))
		}, ReadersNone},
		"a finished call had the stream": {func(r *rig, root, handle string) {
			r.ok(reportValue("S1", r.callWithArgument(root, handle), "1"))
			r.ok(reportValue("S1", root, "1"))
		}, ReadersNone},
		"another call derives a stream from it": {func(r *rig, root, handle string) {
			next := r.callWithArgument(root, handle)
			r.openStreams("S1", next, 0)
			r.ok(reportValue("S1", next, other))
			r.ok(reportValue("S1", root, "1"))
		}, ReadersTasks},
		"another call has the writer's handle": {func(r *rig, root, _ string) {
			q := call("S1", root, 2)
			q.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: r.firstChild(root)}}}}
			r.ok(q)
			r.ok(reportValue("S1", root, "1"))
		}, ReadersTasks},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			task := r.ok(call("S1", root, 1)).ExecutionID
			handle := `{"type":"stream","id":"` + r.openStreams("S1", task, 0)[0] + `"}`
			r.ok(reportValue("S1", task, handle))
			test.action(r, root, handle)
			if got := PotentialReaders(r.store.View(), r.execution(task)); got != test.want {
				t.Errorf("got %d, want %d", got, test.want)
			}
		})
	}
}

// A caller, which may run for years, cannot read a stream that the called workflow did not return.
func TestReadersOutsideCalledWorkflow(t *testing.T) {
	t.Parallel()
	for result, want := range map[string]Readers{"1": ReadersNone, "": ReadersTasks} {
		r := newRig(t)
		root := r.spawnedRoot(r.ok(workflowCall(r.startRoot(), 1)).ExecutionID)
		r.step()
		task := r.ok(call("S1", root, 1)).ExecutionID
		handle := `{"type":"stream","id":"` + r.openStreams("S1", task, 0)[0] + `"}`
		r.ok(reportValue("S1", task, handle))
		if result == "" {
			result = handle
		}
		r.ok(reportValue("S1", root, result))
		if got := PotentialReaders(r.store.View(), r.execution(task)); got != want {
			t.Errorf("after the result %s: got %d, want %d", result, got, want)
		}
	}
}

// callWithArgument calls a task with one argument.
func (r *rig) callWithArgument(parent, argument string) string {
	q := call("S1", parent, 2)
	q.Arguments = []state.Value{{Data: []byte(argument)}}
	return r.ok(q).ExecutionID
}

// firstChild returns the first call made by an execution.
func (r *rig) firstChild(parent string) string {
	id, _ := state.ParseExecutionID(parent)
	for c := range r.store.View().Children(id) {
		return c.ID().String() + ":1"
	}
	return ""
}
