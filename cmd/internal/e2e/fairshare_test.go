package e2e

import (
	"strconv"
	"testing"
)

// fairShareModule is a module with a task for each kind of capacity.
const fairShareModule = `
import time

from coflux import task, workflow


@task
def plain(n):
    time.sleep(0.5)


@task(concurrency={"db": 1})
def db(n):
    time.sleep(0.5)


@task(needs={"gpu": 1})
def gpu(n):
    time.sleep(0.5)


@workflow(durable=True)
def sweep(name, calls):
    handles = [globals()[name].submit(n) for n in range(calls)]
    return len([handle.result() for handle in handles])
`

// A single call does not wait for a sweep of the same task, which would take many minutes. This
// holds even after a leader change.
func TestSingleCallOvertakesASweep(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("sharing.py", fairShareModule)
	for range 3 {
		m.add("--repo", "sharing", "--concurrency", "1", "--resource", "gpu=1")
	}
	m.ready()
	const calls = 3000
	for _, name := range []string{"plain", "db", "gpu"} {
		n := m.others(m.leader())[0]
		sweep := submitNoWait(n, "sharing/sweep", strconv.Quote(name), strconv.Itoa(calls))
		queued := func() int {
			doc, err := n.client.Queue(t.Context(), m.workspace)
			if err != nil {
				return 0
			}
			return len(doc.Value)
		}
		await(t, waitTimeout, func() string {
			if queued() < calls*9/10 {
				return "the sweep has not queued its calls"
			}
			return ""
		})
		if name == "gpu" {
			m.leader().hardKill()
		}
		if got := m.value(n, submitNoWait(n, "sharing/sweep", strconv.Quote(name), "1")); got != "1" {
			t.Errorf("the single call of %s returned %s", name, got)
		}
		if remaining := queued(); remaining < calls/2 {
			t.Errorf("only %d calls of %s were still queued when the single call finished", remaining, name)
		}
		n.expectCLI("", "runs", "cancel", sweep)
	}
}
