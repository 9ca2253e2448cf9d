package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// streamingTask creates a task of a durable run that returns a stream. It returns the task and the
// value that holds the stream.
func (r *rig) streamingTask(root string) (task, value string) {
	r.Helper()
	task = r.durableCall(root, 1, "1", 0)
	value = `{"type":"stream","id":"` + r.openStreams("S1", task, 0)[0] + `"}`
	r.ok(reportValue("S1", task, value))
	return task, value
}

// A rerun rewrites a lost stream if a reader needs it, and the reader resumes from its checkpoints.
func TestLostStreamsAreRewritten(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lose         func(r *rig, task string)
		read, resume bool
		rewritten    bool
	}{
		"node lost":                {lose: func(r *rig, task string) { r.ok(&EndLease{Session: "S1", Execution: task, Reason: "node n1 was lost"}) }, rewritten: true},
		"generator failed":         {lose: func(r *rig, task string) { r.ok(writeItems("S1", task, 0, 0, 1, StreamErrored)) }, rewritten: true},
		"stream complete":          {lose: func(r *rig, task string) { r.ok(writeItems("S1", task, 0, 0, 1, StreamComplete)) }},
		"not needed by the reader": {lose: func(r *rig, task string) { r.ok(writeItems("S1", task, 0, 0, 1, StreamErrored)) }, read: true},
		"run resumed, not rerun":   {lose: func(r *rig, task string) { r.ok(writeItems("S1", task, 0, 0, 1, StreamErrored)) }, resume: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startDurableRun()
			task, value := r.streamingTask(root)
			reader := r.durableCall(root, 2, value, 0)
			r.ok(saveRequest("S1", reader, "block=10"))
			c.lose(r, task)
			if c.read {
				r.ok(reportValue("S1", reader, "1"))
			} else if !c.resume {
				r.ok(failed("S1", reader, state.ResultError))
			}
			if e := r.execution(root); c.resume {
				r.ok(failed("S1", root, state.ResultAbandoned))
				root = next(root, 1)
			} else {
				r.ok(failed("S1", root, state.ResultError))
				root = r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: e.Workspace, Step: e.ID().StepID().String()}).ExecutionID
			}
			r.drain()
			if got := r.durableCall(root, 1, "1", 0); (got != task) != c.rewritten {
				t.Fatalf("task called again = %v", got != task)
			} else if c.rewritten {
				value = `{"type":"stream","id":"` + r.openStreams("S1", got, 0)[0] + `"}`
				r.ok(reportValue("S1", got, value))
			}
			found := r.durableCall(root, 3, value, 0)
			if same := c.read || c.resume; (found == reader) != same {
				t.Errorf("reader reused = %v", found == reader)
			}
			if got := Checkpoints(r.store.View(), r.execution(found)); len(got) != 1 || string(got[0].Value.Data) != "10" {
				t.Errorf("the reader starts with %+v", got)
			}
		})
	}
}

// A reader's error names the writer of the lost stream and the reason for the loss.
func TestLostStreamNamesItsWriter(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	task, _ := r.streamingTask(r.startDurableRun())
	r.ok(&EndLease{Session: "S1", Execution: task, Reason: "node n1 has been unreachable for 5s"})
	id := r.execution(task).ID().StepID()
	ending := StreamEnding(r.store.View(), r.store.View().Stream(state.StreamID{StepID: id}))
	if want := "(" + id.String() + ") did not finish its stream: node n1 has been unreachable for 5s"; !strings.HasSuffix(ending.Error.Message, want) {
		t.Errorf("got %q, want suffix %q", ending.Error.Message, want)
	}
}
