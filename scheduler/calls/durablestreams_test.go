package calls_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// streamingTask creates a task of a durable run that returns a stream. It returns the task and the
// value that holds the stream.
func streamingTask(r *rig.Rig, root string) (task, value string) {
	r.Helper()
	task = r.DurableCall(root, 1, "1", 0)
	value = `{"type":"stream","id":"` + r.OpenStreams("S1", task, 0)[0] + `"}`
	r.OK(rig.ReportValue("S1", task, value))
	return task, value
}

// A rerun rewrites a lost stream if a reader needs it, and the reader resumes from its checkpoints.
func TestLostStreamsAreRewritten(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lose         func(r *rig.Rig, task string)
		read, resume bool
		rewritten    bool
	}{
		"node lost": {lose: func(r *rig.Rig, task string) {
			r.OK(&sessions.EndLease{Session: "S1", Execution: task, Reason: "node n1 was lost"})
		}, rewritten: true},
		"generator failed":         {lose: func(r *rig.Rig, task string) { r.OK(rig.WriteItems("S1", task, 0, 0, 1, query.StreamErrored)) }, rewritten: true},
		"stream complete":          {lose: func(r *rig.Rig, task string) { r.OK(rig.WriteItems("S1", task, 0, 0, 1, query.StreamComplete)) }},
		"not needed by the reader": {lose: func(r *rig.Rig, task string) { r.OK(rig.WriteItems("S1", task, 0, 0, 1, query.StreamErrored)) }, read: true},
		"run resumed, not rerun":   {lose: func(r *rig.Rig, task string) { r.OK(rig.WriteItems("S1", task, 0, 0, 1, query.StreamErrored)) }, resume: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartDurableRun()
			task, value := streamingTask(r, root)
			reader := r.DurableCall(root, 2, value, 0)
			r.OK(saveRequest("S1", reader, "block=10"))
			c.lose(r, task)
			if c.read {
				r.OK(rig.ReportValue("S1", reader, "1"))
			} else if !c.resume {
				r.OK(rig.Failed("S1", reader, state.ResultError))
			}
			if e := r.Execution(root); c.resume {
				r.OK(rig.Failed("S1", root, state.ResultAbandoned))
				root = rig.Next(root, 1)
			} else {
				r.OK(rig.Failed("S1", root, state.ResultError))
				root = r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
			}
			r.Drain()
			if got := r.DurableCall(root, 1, "1", 0); (got != task) != c.rewritten {
				t.Fatalf("task called again = %v", got != task)
			} else if c.rewritten {
				value = `{"type":"stream","id":"` + r.OpenStreams("S1", got, 0)[0] + `"}`
				r.OK(rig.ReportValue("S1", got, value))
			}
			found := r.DurableCall(root, 3, value, 0)
			if same := c.read || c.resume; (found == reader) != same {
				t.Errorf("reader reused = %v", found == reader)
			}
			if got := query.Checkpoints(r.Store.View(), r.Execution(found)); len(got) != 1 || string(got[0].Value.Data) != "10" {
				t.Errorf("the reader starts with %+v", got)
			}
		})
	}
}

// A reader's error names the writer of the lost stream and the reason for the loss.
func TestLostStreamNamesItsWriter(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	task, _ := streamingTask(r, r.StartDurableRun())
	r.OK(&sessions.EndLease{Session: "S1", Execution: task, Reason: "node n1 has been unreachable for 5s"})
	id := r.Execution(task).ID().StepID()
	ending := query.StreamEnding(r.Store.View(), r.Store.View().Stream(state.StreamID{StepID: id}))
	if want := "(" + id.String() + ") did not finish its stream: node n1 has been unreachable for 5s"; !strings.HasSuffix(ending.Error.Message, want) {
		t.Errorf("got %q, want suffix %q", ending.Error.Message, want)
	}
}
