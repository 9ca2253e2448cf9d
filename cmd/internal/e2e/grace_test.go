package e2e

import (
	"testing"
	"time"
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
	m := newMesh(t)
	m.write("graceful.py", gracefulModule)
	n := m.add("--repo", "graceful", "--kill-grace", "10m")
	m.ready()
	gotSIGTERM := func(token string) bool {
		for _, e := range m.effects() {
			if e.Event == "sigterm" && e.Token == token {
				return true
			}
		}
		return false
	}
	run := submitNoWait(n, "graceful/clean", `"cancelled"`)
	task := m.awaitStart("cancelled")
	n.expectCLI(``, "runs", "cancel", run)
	await(t, waitTimeout, func() string {
		if !gotSIGTERM("cancelled") || alive(task.PID) {
			return "the cancelled task did not clean up and exit"
		}
		return ""
	})

	submitNoWait(n, "graceful/clean", `"fenced"`)
	task = m.awaitStart("fenced")
	n.hardKill() // its guard kills its executions
	start := time.Now()
	await(t, waitTimeout, func() string {
		if alive(task.PID) {
			return "the task process of the killed node is still running"
		}
		return ""
	})
	t.Logf("the task process exited %s after its node was killed", time.Since(start).Round(time.Millisecond))
	if gotSIGTERM("fenced") {
		t.Error("the guard sent SIGTERM instead of SIGKILL")
	}
}
