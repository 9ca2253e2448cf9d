//go:build e2e

package replay

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// continuationModule has a workflow that receives one event per run. The event tells it what to do.
const continuationModule = `
import os, signal
import coflux
from coflux import task, workflow

VERSION = 1

@task
def handle(token):
    assert once("handled " + token), f"{token} was handled twice"
    return f"{token}@{VERSION}"

def once(name):
    path = os.path.join(MARKERS, name)
    first = not os.path.exists(path)
    open(path, "w").close()
    return first

@workflow(durable=True, strict=True)
def inbox(key, seen=(), padding=b""):
    command = coflux.wait_for_event(key)
    if command == "stop":
        return " ".join(seen)
    seen = [*seen, handle(command)]
    if command == "fail" and once("failed"):
        raise ValueError("injected")
    try:
        coflux.continue_as_new(key, seen, padding=bytes(100_000))
    finally:
        if command == "crash" and once("crashed"):
            os.kill(os.getpid(), signal.SIGKILL)
`

// TestContinueAsNew takes a workflow through a crash, a deploy, a node restart, a failure and a
// rerun, using only the ID of its first run.
func TestContinueAsNew(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	source := continuationModule + fmt.Sprintf("\nMARKERS = %q\n", t.TempDir())
	m.Write("inboxes.py", source)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'inboxes'\nmodules = ['inboxes']\n")
	n := m.Add("--path", t.TempDir())
	m.Ready()
	n.ExpectCLI("", "deploy", m.Code)
	submit := func(key string) string {
		return e2e.Document[struct{ RunID string }](n, "submit", "inboxes/inbox", `"`+key+`"`, "--no-wait").RunID
	}
	send := func(key string, commands ...string) {
		for _, command := range commands {
			n.ExpectCLI("", "events", "send", key, `"`+command+`"`)
		}
	}
	awaitRuns := func(want int) {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if got := len(m.Runs(n)); got != want {
				return fmt.Sprintf("there are %d runs, want %d", got, want)
			}
			return ""
		})
	}
	run := submit("k")
	send("k", "a", "crash")
	awaitRuns(3)
	m.Write("inboxes.py", strings.Replace(source, "VERSION = 1", "VERSION = 2", 1))
	n.ExpectCLI("", "deploy", m.Code)
	n.HardKill()
	n.ServesModules = true
	n.Start()
	m.Ready()
	if o := n.CLI("runs", "result", run); o.Status != 1 || !strings.Contains(o.Stderr, "no result yet") {
		t.Errorf("runs result, while the workflow continues: %s", o)
	}
	send("k", "b", "c", "fail", "d", "stop")
	n.CLI("runs", "inspect", "--wait", run)
	if o := n.CLI("runs", "result", run); o.Status != 1 || !strings.Contains(o.Stdout+o.Stderr, "injected") {
		t.Fatalf("runs result: %s", o)
	}
	o := n.CLI("runs", "rerun", run)
	latest := regexp.MustCompile(`continues as run (\w+)`).FindStringSubmatch(o.Stderr)
	if latest == nil {
		t.Fatalf("the rerun of the first run: %s", o)
	}
	n.ExpectCLI("", "runs", "rerun", latest[1], "--no-wait")
	n.ExpectCLI("", "runs", "inspect", "--wait", run)
	n.ExpectCLI(`^"?a@1 crash@1 b@1 c@2 fail@2 d@2"?\n$`, "runs", "result", run)

	run = submit("other")
	send("other", "e", "f")
	awaitRuns(10)
	middle := regexp.MustCompile(`(R\w+) +inboxes/inbox +"other".* completed`).FindStringSubmatch(n.CLI("runs", "list").Stdout)
	if middle == nil {
		t.Fatalf("no run has completed: %s", n.CLI("runs", "list"))
	}
	n.ExpectCLI("Execution cancelled", "runs", "cancel", middle[1])
	if o := n.CLI("runs", "result", run); o.Status != 1 || o.Stdout != "Cancelled\n" {
		t.Errorf("after the cancellation: %s", o)
	}
}
