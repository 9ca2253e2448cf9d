package e2e

import (
	"testing"
	"time"
)

// politeModule is a module whose task body cleans up when it is asked to terminate.
const politeModule = `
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
	m.write("polite.py", politeModule)
	n := m.add("--repo", "polite", "--kill-grace", "10m")
	m.ready()
	asked := func(token string) bool {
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
		if !asked("cancelled") || alive(body.PID) {
			return "the cancelled body did not clean up and end"
		}
		return ""
	})

	submitNoWait(n, "polite/clean", `"fenced"`)
	body = m.awaitStart("fenced")
	n.hardKill() // its guard kills its executions
	began := time.Now()
	await(t, waitTimeout, func() string {
		if alive(body.PID) {
			return "the body of a dead node lives on"
		}
		return ""
	})
	t.Logf("the body of the dead node ended %s after the node", time.Since(began).Round(time.Millisecond))
	if asked("fenced") {
		t.Error("the guard asked instead of killing")
	}
}
