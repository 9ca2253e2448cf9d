package agent

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/wire"
)

// A panic in the node fails the execution, whether it happens at the start or while handling one of
// the execution's requests. The agent keeps running.
func TestPanicFailsExecution(t *testing.T) {
	t.Parallel()
	a, r := newDisconnectedAgent(t)
	r.onRun = func(id string) {
		if id == "R1:1:1" {
			panic("injected panic")
		}
	}
	reported := func(id string) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.executions[id] != nil && a.executions[id].status.reported
	}
	a.handleAssign(&wire.Assign{Execution: "R1:1:1"})
	testkit.Eventually(t, time.Minute, "the first execution has a result", func() bool { return reported("R1:1:1") })
	a.handleAssign(&wire.Assign{Execution: "R2:1:1"})
	testkit.Eventually(t, time.Minute, "the second execution is running", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.callers["R2:1:1"] != nil
	})
	r.callers["R2:1:1"].(*host).execution.effects.do(func() { panic("injected panic") })
	testkit.Eventually(t, time.Minute, "the second execution has a result", func() bool { return reported("R2:1:1") })
}
