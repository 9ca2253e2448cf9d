package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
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
	slow(t)
	m := newMesh(t)
	m.write("prompting.py", promptModule)
	for range 3 {
		m.add("--repo", "prompting", "--drain-timeout", "0s")
	}
	m.ready()
	run := submitNoWait(m.nodes[0], "prompting/durable_prompt", `"durable"`)
	runner := m.nodeOfEffect(m.awaitStart("durable"))
	inputID := m.nodes[0].awaitPrompt(run)
	runner.gracefulStop()
	other := m.others(runner)[0]
	other.expectCLI(``, "inputs", "respond", inputID, `"yes"`)
	if got := m.value(other, run); got != `"yes"` {
		t.Errorf("the durable run returned %s", got)
	}
	runner.start()
	m.ready()

	run = submitNoWait(other, "prompting/plain_prompt", `"plain"`)
	runner = m.nodeOfEffect(m.awaitStart("plain"))
	inputID = other.awaitPrompt(run)
	runner.signal(t, syscall.SIGTERM)
	await(t, waitTimeout, func() string {
		if text, _ := os.ReadFile(runner.log); strings.Contains(string(text), "is waiting for an answer to input "+inputID) {
			return ""
		}
		return "the stopping node does not report what it is waiting for"
	})
	runner.signal(t, syscall.SIGTERM)
	runner.wait(t, 30*time.Second)
}
