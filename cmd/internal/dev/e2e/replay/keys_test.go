//go:build e2e

package replay

import (
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// unstableKeys is a module of workflows whose arguments serialize to different bytes in each
// process.
const unstableKeys = `
import dataclasses, os, tempfile
from pathlib import Path
from coflux import Checkpoint, File, InputDismissed, Prompt, flush, task, workflow

NAMES = {"ann", "bob", "cy", "dee", "eve", "fay"}
approve = Prompt("Pay {item}?", bool, reuse_answer=False)
iterations = Checkpoint("iterations", default=0)


@dataclasses.dataclass
class Order:
    parts: object


@task
def effect(log_path, name, value=None):
    with open(log_path, "a") as file:
        print(name, file=file)


@task
def invoice():
    Path("invoice.txt").write_text("120")
    return File("invoice.txt")


def crash_once(log_path):
    if not os.path.exists(log_path + ".crashed"):
        Path(log_path + ".crashed").touch()
        os.kill(os.getpid(), 9)


@workflow(durable=True)
def arguments(log_path):
    return make_calls(log_path)


@task
def make_calls(log_path):
    file = invoice()
    effect(log_path, "set", Order(NAMES))
    effect(log_path, "order", list(NAMES))
    for path in (f"mail {file}", file.with_suffix(".pdf"), Path("x").resolve(), tempfile.gettempdir()):
        effect(log_path, "path", path)
    while iterations.get() < 4:
        effect(log_path, "iteration", Order(1))
        effect(log_path, "file", str(file))
        iterations.set(iterations.get() + 1)
        flush()
        if iterations.get() == 2:
            crash_once(log_path)
    return " ".join(Path(log_path).read_text().split())


@workflow(durable=True)
def answers(log_path):
    seen, order = [], Order(os.getcwd())
    for _ in range(3):
        try:
            seen.append(approve(item=order))
        except InputDismissed:
            seen.append("dismissed")
    late = approve.submit(item=order)
    seen.append(late.poll(default="late"))
    late.cancel()
    effect(log_path, str(seen))
    crash_once(log_path)
    return Path(log_path).read_text().splitlines()


@task
def hashed():
    return hash("coflux")


@workflow
def seeds(nodes):
    return len({hashed.with_requires({"node": str(i)})() for i in range(nodes)})
`

func TestResumedRunRecognizesArgumentsAndAnswers(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("keys.py", unstableKeys)
	for i := range 3 {
		m.Add("--repo", "keys", "--provides", "node:"+strconv.Itoa(i))
	}
	m.Ready()
	n := m.Nodes[0]
	submit := func(target, argument string) string {
		return e2e.Document[struct{ RunID string }](n, "submit", "keys/"+target, argument, "--no-wait").RunID
	}
	expectValue := func(run, want string) {
		t.Helper()
		if got := e2e.Compact(m.Value(n, run)); got != want {
			t.Errorf("run %s returned %s, want %s", run, got, want)
		}
	}
	expectValue(submit("seeds", "3"), "1")
	expectValue(submit("arguments", strconv.Quote(m.Dir+"/arguments")), `"set order path path path path iteration file iteration file iteration file iteration file"`)

	run := submit("answers", strconv.Quote(m.Dir+"/answers"))
	n.ExpectCLI("responded", "inputs", "respond", n.AwaitPrompt(run), "true")
	n.ExpectCLI("dismissed", "inputs", "dismiss", n.AwaitPrompt(run))
	n.ExpectCLI("responded", "inputs", "respond", n.AwaitPrompt(run), "false")
	expectValue(run, `["[True, 'dismissed', False, 'late']"]`)
}
