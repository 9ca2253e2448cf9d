package e2e

import (
	"testing"
	"time"
)

// gracefulModule is a module whose task body cleans up when it is asked to terminate.
const gracefulModule = `
import os, signal, time
from coflux import workflow
import flows


@workflow()
def clean(token):
    def asked(*_):
        flows.effect("asked", token)
        os._exit(0)
    signal.signal(signal.SIGTERM, asked)
    flows.effect("start", token)
    while True:
        time.sleep(1000)
`

// TestKillGrace cancels a task body that cleans up when it is asked to terminate. It then kills the
// node, in which case there is no grace period.
func TestKillGrace(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	m.write("polite.py", gracefulModule)
	n := m.add("--repo", "polite", "--kill-grace", "10m")
	m.ready()
	gotSIGTERM := func(token string) bool {
		for _, e := range m.effects() {
			if e.Event == "asked" && e.Token == token {
				return true
			}
		}
		return false
	}
	run := submitNoWait(n, "polite/clean", `"cancelled"`)
	body := m.awaitStart("cancelled")
	n.expectCLI(``, "runs", "cancel", run)
	await(t, waitTimeout, func() string {
		if !gotSIGTERM("cancelled") || alive(body.PID) {
			return "the cancelled body did not clean up and exit"
		}
		return ""
	})

	submitNoWait(n, "polite/clean", `"fenced"`)
	body = m.awaitStart("fenced")
	n.hardKill() // its guard kills its executions
	start := time.Now()
	await(t, waitTimeout, func() string {
		if alive(body.PID) {
			return "the body of a dead node is still alive"
		}
		return ""
	})
	t.Logf("the body of the dead node exited %s after the node", time.Since(start).Round(time.Millisecond))
	if gotSIGTERM("fenced") {
		t.Error("the guard sent SIGTERM instead of killing")
	}
}
