//go:build e2e

package faults

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// promptModule has two workflows with the same prompt.
const promptModule = `
import flows
from coflux import Prompt, workflow


@workflow(durable=True)
def durable_prompt(token):
    flows.effect("start", token)
    return Prompt("{token}?", str)(token=token)


@workflow()
def plain_prompt(token):
    return durable_prompt.fn(token)
`

// TestDrainWithPendingInput stops nodes that have no drain timeout. A durable run that waits for
// user input resumes on another node. For any other run, the node reports what it is waiting for
// until a second signal stops it.
func TestDrainWithPendingInput(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("prompting.py", promptModule)
	for range 3 {
		m.Add("--repo", "prompting", "--drain-timeout", "0s")
	}
	m.Ready()
	run := e2e.SubmitNoWait(m.Nodes[0], "prompting/durable_prompt", `"durable"`)
	runner := m.NodeOfEffect(m.AwaitStart("durable"))
	inputID := m.Nodes[0].AwaitPrompt(run)
	runner.GracefulStop()
	other := m.Others(runner)[0]
	other.ExpectCLI(``, "inputs", "respond", inputID, `"yes"`)
	if got := m.Value(other, run); got != `"yes"` {
		t.Errorf("the durable run returned %s", got)
	}
	runner.Start()
	m.Ready()

	run = e2e.SubmitNoWait(other, "prompting/plain_prompt", `"plain"`)
	runner = m.NodeOfEffect(m.AwaitStart("plain"))
	inputID = other.AwaitPrompt(run)
	runner.Signal(t, syscall.SIGTERM)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if text, _ := os.ReadFile(runner.Log); strings.Contains(string(text), "is waiting for an answer to input "+inputID) {
			return ""
		}
		return "the stopping node does not report what it is waiting for"
	})
	runner.Signal(t, syscall.SIGTERM)
	runner.Wait(t, 30*time.Second)
}
