package streams_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A writer ends when its stream can have no more readers.
func TestPotentialReaders(t *testing.T) {
	t.Parallel()
	const other = `{"type":"stream","id":"Rother:2_0"}`
	for name, test := range map[string]struct {
		action func(r *rig.Rig, root, handle string)
		want   query.Readers
	}{
		"the caller is running":               {func(*rig.Rig, string, string) {}, query.ReadersTasks},
		"the run has returned something else": {func(r *rig.Rig, root, _ string) { r.OK(rig.ReportValue("S1", root, other)) }, query.ReadersNone},
		"the run has returned the stream":     {func(r *rig.Rig, root, handle string) { r.OK(rig.ReportValue("S1", root, "["+handle+"]")) }, query.ReadersClients},
		"the run has returned a blob": {func(r *rig.Rig, root, _ string) {
			r.OK(&executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultValue, Value: &state.Value{BlobKey: "ab", Size: 3}}})
		}, query.ReadersClients},
		"the run has failed": {func(r *rig.Rig, root, _ string) {
			r.OK(&executions.ReportResult{Session: "S1", Execution: root, Result: state.Result{Type: state.ResultError, Error: &state.Error{Type: "E"}}})
		}, query.ReadersNone},
		"another call has the stream": {func(r *rig.Rig, root, handle string) {
			callWithArgument(r, root, handle)
			r.OK(rig.ReportValue("S1", root, "1"))
		}, query.ReadersTasks},
		"another call has a different stream": {func(r *rig.Rig, root, _ string) {
			callWithArgument(r, root, other)
			r.OK(rig.ReportValue("S1", root, "1"))
		}, query.ReadersNone},
		"a finished call had the stream": {func(r *rig.Rig, root, handle string) {
			r.OK(rig.ReportValue("S1", callWithArgument(r, root, handle), "1"))
			r.OK(rig.ReportValue("S1", root, "1"))
		}, query.ReadersNone},
		"another call derives a stream from it": {func(r *rig.Rig, root, handle string) {
			next := callWithArgument(r, root, handle)
			r.OpenStreams("S1", next, 0)
			r.OK(rig.ReportValue("S1", next, other))
			r.OK(rig.ReportValue("S1", root, "1"))
		}, query.ReadersTasks},
		"another call has the writer's handle": {func(r *rig.Rig, root, _ string) {
			q := rig.Call("S1", root, 2)
			q.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: firstChild(r, root)}}}}
			r.OK(q)
			r.OK(rig.ReportValue("S1", root, "1"))
		}, query.ReadersTasks},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			task := r.OK(rig.Call("S1", root, 1)).ExecutionID
			handle := `{"type":"stream","id":"` + r.OpenStreams("S1", task, 0)[0] + `"}`
			r.OK(rig.ReportValue("S1", task, handle))
			test.action(r, root, handle)
			if got := query.PotentialReaders(r.Store.View(), r.Execution(task)); got != test.want {
				t.Errorf("got %d, want %d", got, test.want)
			}
		})
	}
}

// A caller, which may run for years, cannot read a stream that the called workflow did not return.
func TestReadersOutsideCalledWorkflow(t *testing.T) {
	t.Parallel()
	for result, want := range map[string]query.Readers{"1": query.ReadersNone, "": query.ReadersTasks} {
		r := rig.New(t)
		root := r.SpawnedRoot(r.OK(rig.WorkflowCall(r.StartRoot(), 1)).ExecutionID)
		r.Step()
		task := r.OK(rig.Call("S1", root, 1)).ExecutionID
		handle := `{"type":"stream","id":"` + r.OpenStreams("S1", task, 0)[0] + `"}`
		r.OK(rig.ReportValue("S1", task, handle))
		if result == "" {
			result = handle
		}
		r.OK(rig.ReportValue("S1", root, result))
		if got := query.PotentialReaders(r.Store.View(), r.Execution(task)); got != want {
			t.Errorf("after the result %s: got %d, want %d", result, got, want)
		}
	}
}

// callWithArgument calls a task with one argument.
func callWithArgument(r *rig.Rig, parent, argument string) string {
	q := rig.Call("S1", parent, 2)
	q.Arguments = []state.Value{{Data: []byte(argument)}}
	return r.OK(q).ExecutionID
}

// firstChild returns the first call made by an execution.
func firstChild(r *rig.Rig, parent string) string {
	id, _ := state.ParseExecutionID(parent)
	for c := range r.Store.View().Children(id) {
		return c.ID().String() + ":1"
	}
	return ""
}
