//go:build e2e

package replay

import (
	_ "embed" // for waitingModule
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

//go:embed testdata/release/waiting.py
var waitingModule string

func startReleasingNode(t *testing.T) *e2e.Node {
	t.Helper()
	m := e2e.StartMesh(t, 1)
	n := m.Running()[0]
	n.ExpectCLI(``, "deploy", m.WriteProject("approvals", map[string]string{"waiting.py": waitingModule}))
	return n
}

// awaitRelease waits until the first attempt of a run is suspended.
func awaitRelease(n *e2e.Node, run string) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		for _, step := range n.Mesh.Document(n, run).Steps {
			for _, e := range step.Executions {
				if e.ExecutionID == run+":1:1" && e.Result != nil && e.Result.Type == "suspended" {
					return ""
				}
			}
		}
		return "not released: " + n.CLI("runs", "inspect", run).Stdout + n.CLI("logs", run).Stdout
	})
}

func TestReleaseWaiting(t *testing.T) {
	t.Parallel()
	n := startReleasingNode(t)
	submit := func(targets string) (runs []string) {
		for target := range strings.FieldsSeq(targets) {
			runs = append(runs, e2e.SubmitNoWait(n, "waiting/"+target, filepath.Join(n.Mesh.Dir, "gates", "open")))
		}
		return runs
	}
	calling, asking := submit("call child mapped gathered"), submit("question reused poll async_question")
	for _, run := range append(asking, calling...) {
		awaitRelease(n, run)
	}
	n.ExpectCLI(calling[0]+` .* running`, "runs", "list", "--status", "running")
	n.AwaitMention("releases its process", "logs", calling[0])
	n.Mesh.WriteProject("gates", map[string]string{"open": ""})
	for _, run := range calling {
		n.ExpectResult(run, "true")
	}
	n.HardKill()
	n.Start()
	n.Mesh.Ready()
	n.AwaitMention("concurrency limit", "why", submit("question")[0])
	for _, run := range asking {
		n.ExpectCLI(`is waiting for an answer`, "why", run)
		n.ExpectCLI(``, "inputs", "respond", n.AwaitPrompt(run), "true")
		n.ExpectResult(run, "true")
	}
}

func TestReleaseWaitingKeepsDeadlines(t *testing.T) {
	t.Parallel()
	n := startReleasingNode(t)
	timesOut := e2e.SubmitNoWait(n, "waiting/times_out")
	for _, run := range []string{e2e.SubmitNoWait(n, "waiting/deadline"), e2e.SubmitNoWait(n, "waiting/async_deadline")} {
		n.ExpectResult(run, `"expired"`)
	}
	n.AwaitFailure(timesOut, "longer than its timeout of 20s")
	n.AwaitMention("undone", "logs", timesOut)
}

func TestReleaseWaitingWarnsAboutSkippedBlock(t *testing.T) {
	t.Parallel()
	n := startReleasingNode(t)
	for target, warns := range map[string]bool{"in_block": true, "async_in_block": true, "race": false, "async_race": false} {
		run := e2e.SubmitNoWait(n, "waiting/"+target)
		awaitRelease(n, run)
		n.ExpectCLI(``, "runs", "cancel", run)
		if out := n.CLI("runs", "inspect", run).String(); strings.Contains(out, "blocks around waiting.py:") != warns {
			t.Errorf("%s: %s", target, out)
		}
	}
}

func TestReleaseWaitingKeepsOrderOfAnswers(t *testing.T) {
	t.Parallel()
	n := startReleasingNode(t)
	for _, target := range []string{"race", "async_race"} {
		run := e2e.SubmitNoWait(n, "waiting/"+target)
		awaitRelease(n, run)
		n.ExpectCLI(``, "workspaces", "pause")
		for _, number := range []string{"2", "3", "1"} {
			n.ExpectCLI(``, "inputs", "respond", run+"/i"+number, number)
		}
		n.ExpectCLI(``, "workspaces", "resume")
		n.ExpectResult(run, "2")
	}
}

func TestReleaseWaitingKeepsProcess(t *testing.T) {
	t.Parallel()
	n := startReleasingNode(t)
	runs := map[string]string{"other threads": e2e.SubmitNoWait(n, "waiting/works_in_thread")}
	for what := range strings.FieldsSeq("file working temporary threads subprocess connection same_node stream") {
		runs[what] = e2e.SubmitNoWait(n, "waiting/holds", what)
	}
	for what, run := range runs {
		n.AwaitOutput("keeps its process, because .*"+what, "logs", run)
		n.ExpectCLI(``, "inputs", "respond", n.AwaitPrompt(run), "true")
		n.ExpectResult(run, "false")
		if logs := n.CLI("logs", run).Stdout; strings.Contains(logs, "Another execution") {
			t.Errorf("%s: %s", what, logs)
		}
	}

	run := e2e.SubmitNoWait(n, "waiting/diverges")
	awaitRelease(n, run)
	n.ExpectCLI(``, "inputs", "respond", n.AwaitPrompt(run), "true")
	n.AwaitMention("another replay could repeat them", "logs", run)
	n.ExpectCLI(``, "inputs", "respond", n.AwaitPrompt(run), "true")
	n.ExpectResult(run, "2")
}

func TestReleaseWaitingStopsAtSkippedQuestion(t *testing.T) {
	t.Parallel()
	n := startReleasingNode(t)
	run := e2e.SubmitNoWait(n, "waiting/skips")
	awaitRelease(n, run)
	n.ExpectCLI(``, "inputs", "respond", n.AwaitPrompt(run), "false")
	n.AwaitFailure(run, "ended before it had made an earlier operation again")
}
