//go:build e2e

package cli

import (
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("sharing.py", fairShareModule)
	for range 3 {
		m.Add("--repo", "sharing", "--concurrency", "1", "--resource", "gpu=1")
	}
	m.Ready()
	const calls = 3000
	for _, name := range []string{"plain", "db", "gpu"} {
		n := m.Others(m.Leader())[0]
		sweep := e2e.SubmitNoWait(n, "sharing/sweep", strconv.Quote(name), strconv.Itoa(calls))
		queued := func() int {
			doc, err := n.Client.Queue(t.Context(), m.Workspace)
			if err != nil {
				return 0
			}
			return len(doc.Value)
		}
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if queued() < calls*9/10 {
				return "the sweep has not queued its calls"
			}
			return ""
		})
		if name == "gpu" {
			m.Leader().HardKill()
		}
		if got := m.Value(n, e2e.SubmitNoWait(n, "sharing/sweep", strconv.Quote(name), "1")); got != "1" {
			t.Errorf("the single call of %s returned %s", name, got)
		}
		if remaining := queued(); remaining < calls/2 {
			t.Errorf("only %d calls of %s were still queued when the single call finished", remaining, name)
		}
		n.ExpectCLI("", "runs", "cancel", sweep)
	}
}
