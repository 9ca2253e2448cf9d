//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// localFilesModule writes files to its machine's local disk, and processes them there once the test
// lets it continue.
const localFilesModule = `
import os
import tempfile
import time
from pathlib import Path

import flows
from coflux import Prompt, task, workflow


@task(same_node=True)
def double(file, number):
    Path(file).write_text(str(2 * int(Path(file).read_text())))
    return number


@workflow()
def plain(token):
    with tempfile.TemporaryDirectory() as folder:
        files = [Path(folder) / name for name in "abc"]
        for file in files:
            file.write_text("1")
        flows.effect("start", token)
        while not os.path.exists(GATE):
            time.sleep(0.05)
        for number in range(3):
            double(str(files[0]), number)
        list(double.map([str(file) for file in files], [3, 4, 5]))
        return [int(file.read_text()) for file in files]


@workflow(durable=True)
def durable(token):
    return plain.fn(token)


@workflow(durable=True)
def prompt_user(token):
    file = Path(GATE + token)
    file.write_text("1")
    double(str(file), 0)
    flows.effect("start", token)
    Prompt("{token}?", str)(token=token)
    return int(file.read_text())
`

// TestDrainingNodeRunsSameNodeTasks stops a node whose workflow has yet to call tasks that only
// this node can run.
func TestDrainingNodeRunsSameNodeTasks(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	gate := filepath.Join(t.TempDir(), "gate")
	m.Write("local_files.py", "GATE = \""+gate+"\"\n"+localFilesModule)
	for range 3 {
		m.Add("--repo", "local_files", "--drain-timeout", "0s")
	}
	var runner *e2e.Node
	for _, name := range []string{"plain", "durable"} {
		if runner != nil { // stopped in the previous round
			runner.Start()
		}
		m.Ready()
		_ = os.Remove(gate)
		run := e2e.SubmitNoWait(m.Nodes[0], "local_files/"+name, `"`+name+`"`)
		runner = m.NodeOfEffect(m.AwaitStart(name))
		other := m.Others(runner)[0]
		runner.Signal(t, syscall.SIGTERM)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			doc, err := other.Client.Sessions(t.Context(), m.Workspace)
			if err != nil {
				return err.Error()
			}
			for _, s := range doc.Value {
				if s.WorkerState != nil && s.Node == runner.Name {
					return ""
				}
			}
			return "the node is not draining"
		})
		if err := os.WriteFile(gate, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		runner.Wait(t, 60*time.Second)
		if got := m.Value(other, run); got != "[16,2,2]" {
			t.Errorf("%s returned %s", name, got)
		}
	}
}

// TestMovedDurableRunRecreatesFiles stops a node whose durable workflow waits for user input. The
// workflow resumes on another node, where its files have to be recreated.
func TestMovedDurableRunRecreatesFiles(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("local_files.py", "GATE = \""+filepath.Join(t.TempDir(), "file")+"\"\n"+localFilesModule)
	for range 3 {
		m.Add("--repo", "local_files", "--drain-timeout", "0s")
	}
	m.Ready()
	run := e2e.SubmitNoWait(m.Nodes[0], "local_files/prompt_user", `"a"`)
	runner := m.NodeOfEffect(m.AwaitStart("a"))
	question := m.Nodes[0].AwaitPrompt(run)
	runner.GracefulStop()
	other := m.Others(runner)[0]
	other.ExpectCLI(``, "inputs", "respond", question, `"yes"`)
	if got := m.Value(other, run); got != "2" {
		t.Errorf("the run returned %s", got)
	}
}
