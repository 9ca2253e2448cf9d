package pyexec

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// taskKinds defines tasks and workflows of each kind. The names of the modules that their processes
// import are written to the file REPORT.
const taskKinds = `
import os, sys
from coflux import Checkpoint, Streams, task, workflow

server = eval("os.getpid()")  # a direct call would make each process run the module
page = Checkpoint("page", default=0)

def record_import(event, arguments):
    if event == "import" and os.getpid() != server:
        with open("REPORT", "a") as file:
            file.write(arguments[0] + "\n")

sys.addaudithook(record_import)

@workflow()
def plain():
    return 1

@workflow()
def arguments(a: int, b: str = "x", c: list[float] = [1.0]):
    return [a, b, c]

@workflow()
def calls():
    return [part(n) for n in range(2)]

@task(retries=2)
def part(n):
    return {"n": n}

@workflow()
def maps():
    return list(part.map(range(3)))

@task(retries=2)
def fails():
    raise ValueError("no")

@task()
def prints():
    print("printed")

@task(reuse_process=True)
def reused(a):
    return a

@task()
def resumes():
    page.set(page.get() + 1)
    return page.get()

@task(secrets=("TOKEN",))
def secret():
    return len(os.environ["TOKEN"])

@task(limits={"memory": "900M", "files": 500}, concurrency={"x": 1})
def limited():
    return (1, {2, 3}, b"4")

@task(streams=Streams(buffer=5))
def stream():
    yield 1
    yield 2
`

// models defines a workflow with pydantic arguments, for interpreters that have pydantic.
const models = `
from pydantic import BaseModel

class Order(BaseModel):
    price: float
    note: str = ""

@workflow()
def order(order: Order):
    return order
`

// Anything that an execution imports after the fork would be imported again by every execution, so
// the fork server must import all of it.
func TestForkedProcessesImportNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	report := filepath.Join(dir, "report.txt")
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	module, jobs := taskKinds, []protocol.Job{}
	if exec.Command(b.python, "-c", "import pydantic").Run() == nil {
		module += models
		jobs = append(jobs, protocol.Job{Target: "order", FromClient: true, Arguments: values(t, map[string]any{"price": 1.5})})
	}
	if err := os.WriteFile(filepath.Join(dir, "forms.py"), []byte(strings.ReplaceAll(module, "REPORT", report)), 0o644); err != nil {
		t.Fatal(err)
	}
	e := newEngine(t, func(c *Config) { c.Executor, c.Path, c.Modules = modePreloaded, []string{dir}, []string{"forms"} })
	e.readDuration = time.Second
	for _, job := range append(jobs, []protocol.Job{
		{Target: "plain", FromClient: true},
		{Target: "arguments", FromClient: true, Arguments: values(t, 1, "b")},
		{Target: "calls"},
		{Target: "maps"},
		{Target: "part", Details: call.Details{Items: 1}, Arguments: values(t, []any{[]any{1}}, map[string]any{})},
		{Target: "fails"},
		{Target: "prints"},
		{Target: "reused", Arguments: values(t, 1)},
		{Target: "resumes", Checkpoints: map[string]protocol.Value{"page": protocol.Inline([]byte("3"))}},
		{Target: "secret", Secrets: map[string]string{"TOKEN": "x"}},
		{Target: "limited"},
		{Target: "stream"},
	}...) {
		job.Module = "forms"
		h := e.start(job).wait(t)
		if h.res == nil || (h.res.Error != nil) != (job.Target == "fails") {
			t.Errorf("%s: %+v %v", job.Target, h.res, h.logs)
		}
		text, _ := os.ReadFile(report)
		if found := strings.Fields(string(text)); len(found) > 0 {
			slices.Sort(found)
			t.Errorf("%s imports %v", job.Target, slices.Compact(found))
		}
		_ = os.Remove(report)
	}
}
