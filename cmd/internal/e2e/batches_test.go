package e2e

import "testing"

const batched = `
from coflux import task, workflow


@task()
def inverse(number):
    return 1 / (number % 5)


@workflow()
def inverses():
    return inverse.map(range(10), chunksize=2)
`

// TestItemsThatFailInBatches are counted where the steps are shown, although those are completed.
func TestItemsThatFailInBatches(t *testing.T) {
	slow(t)
	t.Parallel()
	chromium(t)
	m := newMesh(t)
	m.write("batched.py", batched)
	n := m.add("--repo", "batched")
	m.ready()
	run := submitted(n, "batched/inverses")
	page := openTab(t, "http://"+n.host()+"/#/run/"+run)
	page.shows("2 items of a map failed within batches", "× 10 in 5 steps · 2 items failed")
	n.said("2 items failed within batches", "runs", "inspect", run, "--no-wait")
	page.eval(`window.confirm = (text) => { window.asked = text; return false; }; document.querySelector(".actions .primary").click()`)
	page.is("true", `/5 steps that succeeded will run once more/.test(window.asked)`)
	n.said("", "submit", "batched/inverses", "--delay", "3600", "--no-wait")
	page.eval(`location.hash = "#/schedules"`)
	page.shows("inverses (once)")
}
