//go:build e2e

package replay

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// gracefulModule is a module whose task cleans up on SIGTERM.
const gracefulModule = `
import os, signal, time
from coflux import workflow
import flows


@workflow()
def clean(token):
    def on_sigterm(*_):
        flows.effect("sigterm", token)
        os._exit(0)
    signal.signal(signal.SIGTERM, on_sigterm)
    flows.effect("start", token)
    while True:
        time.sleep(1000)
`

// TestKillGrace cancels a task that cleans up on SIGTERM. It then kills the node, in which case
// there is no grace period.
func TestKillGrace(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("graceful.py", gracefulModule)
	n := m.Add("--repo", "graceful", "--kill-grace", "10m")
	m.Ready()
	gotSIGTERM := func(token string) bool {
		for _, e := range m.Effects() {
			if e.Event == "sigterm" && e.Token == token {
				return true
			}
		}
		return false
	}
	run := e2e.SubmitNoWait(n, "graceful/clean", `"cancelled"`)
	task := m.AwaitStart("cancelled")
	n.ExpectCLI(``, "runs", "cancel", run)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if !gotSIGTERM("cancelled") || e2e.Alive(task.PID) {
			return "the cancelled task did not clean up and exit"
		}
		return ""
	})

	e2e.SubmitNoWait(n, "graceful/clean", `"fenced"`)
	task = m.AwaitStart("fenced")
	n.HardKill() // its guard kills its executions
	start := time.Now()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.Alive(task.PID) {
			return "the task process of the killed node is still running"
		}
		return ""
	})
	t.Logf("the task process exited %s after its node was killed", time.Since(start).Round(time.Millisecond))
	if gotSIGTERM("fenced") {
		t.Error("the guard sent SIGTERM instead of SIGKILL")
	}
}
