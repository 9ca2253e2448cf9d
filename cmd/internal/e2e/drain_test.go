package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// curious has two workflows that ask the same question.
const curious = `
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

// TestAStoppingNodeWithAQuestion stops nodes that may wait for what they run forever. A durable run
// that waits for a person goes on elsewhere. For another one the node says what it waits for, until
// a second signal ends it.
func TestAStoppingNodeWithAQuestion(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("curious.py", curious)
	for range 3 {
		m.add("--repo", "curious", "--drain-timeout", "0s")
	}
	m.ready()
	run := submitted(m.nodes[0], "curious/moves", `"durable"`)
	at := m.where(m.begun("durable"))
	question := m.nodes[0].pending(run)
	at.stopped()
	other := m.others(at)[0]
	other.said(``, "inputs", "respond", question, `"yes"`)
	if got := m.value(other, run); got != `"yes"` {
		t.Errorf("the durable run gave %s", got)
	}
	at.start()
	m.ready()

	run = submitted(other, "curious/stays", `"plain"`)
	at = m.where(m.begun("plain"))
	question = other.pending(run)
	at.signal(t, syscall.SIGTERM)
	await(t, waitTimeout, func() string {
		if text, _ := os.ReadFile(at.log); strings.Contains(string(text), "waits for an answer to input "+question) {
			return ""
		}
		return "the stopping node does not say what it waits for"
	})
	at.signal(t, syscall.SIGTERM)
	at.wait(t, 30*time.Second)
}
