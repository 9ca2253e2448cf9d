//go:build e2e

package replay

import (
	"fmt"
	"os"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func startUnreadNode(t *testing.T, args ...string) *e2e.Node {
	t.Helper()
	m := e2e.NewMesh(t)
	source, err := os.ReadFile(e2e.Testdata("unread.py"))
	m.Must(err)
	m.Write("counters.py", string(source))
	n := m.Add(append([]string{"--repo", "counters"}, args...)...)
	m.Ready()
	return n
}

func TestUnreadFailureKeepsStateUntilRerun(t *testing.T) {
	t.Parallel()
	n := startUnreadNode(t, "--concurrency", "1")
	n.CLI("state", "set", "cursor", "0")
	commits := 0
	for _, target := range []string{"plain", "durable"} {
		for _, isNested := range []string{"false", "true"} {
			name := target + "-" + isNested
			run := n.StartCounter(target, name, isNested)
			n.AwaitFailure(run, "cannot load "+name)
			n.ExpectCLI(fmt.Sprintf("^%d\n$", commits), "state", "get", "cursor")
			n.AwaitOutput("nothing has read its error, so state cursor keeps its value", "logs", run)
			n.ExpectCLI("", "runs", "rerun", run)
			commits++
			n.AwaitOutput(fmt.Sprintf("^%d\n$", commits), "state", "get", "cursor")
		}
	}
}

func TestUnreadFailureAfterCrashAndRelease(t *testing.T) {
	t.Parallel()
	n := startUnreadNode(t)
	n.AwaitFailure(n.StartCounter("killed", "a", "false"), "cannot load a")
	n.ExpectOutcome(n.StartCounter("killed", "b", "true"), "^1$")
	run := n.StartCounter("released", "c")
	awaitRelease(n, run)
	n.Mesh.OpenGate("c")
	n.ExpectOutcome(run, "^2$")
}

// The second run must not take the permit while the first one's task waits for its retry.
func TestCommitLendsLimitsAndResourcesToTasks(t *testing.T) {
	t.Parallel()
	n := startUnreadNode(t, "--concurrency", "1", "--resource", "printer=1")
	first := n.StartCounter("limited", "a")
	second := n.StartCounter("limited", "b")
	n.ExpectOutcome(first, "^1$")
	n.ExpectOutcome(second, "^2$")
	n.ExpectOutcome(n.StartCounter("needy", "c"), "^3$")
	first = n.StartCounter("delegating", "d")
	second = n.StartCounter("delegating", "e")
	n.ExpectOutcome(first, "^4$")
	n.ExpectOutcome(second, "^5$")
}

func TestSubmittedWorkflowCallsItsFailureHandler(t *testing.T) {
	t.Parallel()
	n := startUnreadNode(t)
	n.ExpectOutcome(n.StartCounter("month_end"), "null")
	n.AwaitOutput(`^\[\s*"ValueError: ann has no address"\s*\]`, "state", "get", "pages")
}
