package e2e

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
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
	m := newMesh(t)
	gate := filepath.Join(t.TempDir(), "gate")
	m.write("local_files.py", "GATE = \""+gate+"\"\n"+localFilesModule)
	for range 3 {
		m.add("--repo", "local_files", "--drain-timeout", "0s")
	}
	var runner *node
	for _, name := range []string{"plain", "durable"} {
		if runner != nil { // stopped in the previous round
			runner.start()
		}
		m.ready()
		_ = os.Remove(gate)
		run := submitNoWait(m.nodes[0], "local_files/"+name, `"`+name+`"`)
		runner = m.nodeOfEffect(m.awaitStart(name))
		other := m.others(runner)[0]
		runner.signal(t, syscall.SIGTERM)
		await(t, waitTimeout, func() string {
			doc, err := other.client.Sessions(t.Context(), m.workspace)
			if err != nil {
				return err.Error()
			}
			for _, s := range doc.Value {
				if s.WorkerState != nil && s.Node == runner.name {
					return ""
				}
			}
			return "the node is not draining"
		})
		if err := os.WriteFile(gate, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		runner.wait(t, 60*time.Second)
		if got := m.value(other, run); got != "[16,2,2]" {
			t.Errorf("%s returned %s", name, got)
		}
	}
}

// TestMovedDurableRunRecreatesFiles stops a node whose durable workflow waits for user input. The
// workflow resumes on another node, where its files have to be recreated.
func TestMovedDurableRunRecreatesFiles(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("local_files.py", "GATE = \""+filepath.Join(t.TempDir(), "file")+"\"\n"+localFilesModule)
	for range 3 {
		m.add("--repo", "local_files", "--drain-timeout", "0s")
	}
	m.ready()
	run := submitNoWait(m.nodes[0], "local_files/prompt_user", `"a"`)
	runner := m.nodeOfEffect(m.awaitStart("a"))
	question := m.nodes[0].awaitPrompt(run)
	runner.gracefulStop()
	other := m.others(runner)[0]
	other.expectCLI(``, "inputs", "respond", question, `"yes"`)
	if got := m.value(other, run); got != "2" {
		t.Errorf("the run returned %s", got)
	}
}
