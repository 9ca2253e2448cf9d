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
def moves(token):
    flows.effect("start", token)
    return Prompt("{token}?", str)(token=token)


@workflow()
def stays(token):
    return moves.fn(token)
`

// TestDrainWithPendingInput stops nodes that may wait forever for their executions. A durable run
// that waits for user input resumes on another node. For any other run, the node reports what it is
// waiting for until a second signal stops it.
func TestDrainWithPendingInput(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("curious.py", promptModule)
	for range 3 {
		m.add("--repo", "curious", "--drain-timeout", "0s")
	}
	m.ready()
	run := submitNoWait(m.nodes[0], "curious/moves", `"durable"`)
	at := m.nodeOfEffect(m.awaitStart("durable"))
	question := m.nodes[0].awaitPrompt(run)
	at.gracefulStop()
	other := m.others(at)[0]
	other.expectCLI(``, "inputs", "respond", question, `"yes"`)
	if got := m.value(other, run); got != `"yes"` {
		t.Errorf("the durable run returned %s", got)
	}
	at.start()
	m.ready()

	run = submitNoWait(other, "curious/stays", `"plain"`)
	at = m.nodeOfEffect(m.awaitStart("plain"))
	question = other.awaitPrompt(run)
	at.signal(t, syscall.SIGTERM)
	await(t, waitTimeout, func() string {
		if text, _ := os.ReadFile(at.log); strings.Contains(string(text), "is waiting for an answer to input "+question) {
			return ""
		}
		return "the stopping node does not report what it is waiting for"
	})
	at.signal(t, syscall.SIGTERM)
	at.wait(t, 30*time.Second)
}
