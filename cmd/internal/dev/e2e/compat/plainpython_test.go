//go:build e2e

package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const truncatedMap = `
import coflux

@coflux.task
def pay(person, amount):
    return person

@coflux.workflow(durable=True, strict=True)
def payroll():
    people = ["ann", "bob", "cem"]
    paid = pay.map(people, [1, 2])
    coflux.next_event("go").result()
    return paid
`

// The replay meets the new error. With the slice that it suggests, a rerun reuses the calls.
func TestTruncatedMapInRunInFlight(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Program = buildFormat8Node(t)
	m.Write("wages.py", truncatedMap)
	n := m.Add("--repo", "wages", "--python", formatPython())
	m.Ready()
	run := e2e.SubmitNoWait(n, "wages/payroll")
	n.AwaitOutput(run, "events", "list", "go")
	current := filepath.Join(e2e.Bin, "coflux-node")
	restartWith(current, n)
	n.ExpectCLI("", "events", "send", "go", "true")
	n.AwaitFailure(run, "has only 2 of the 3 items")

	m.Write("wages.py", strings.Replace(truncatedMap, "map(people,", "map(people[:2],", 1))
	restartWith(current, n)
	n.ExpectCLI("", "runs", "rerun", run)
	n.ExpectResult(run, `["ann","bob"]`)
	if steps := m.Document(n, run).Steps; len(steps) != 3 {
		t.Errorf("the run has %d steps", len(steps))
	}
}

const ordinaryPython = `
import random, time
import coflux

IMPORTED_AT = time.time()

@coflux.task
def draw(rng, label):
    return rng.randrange(100)

@coflux.workflow(durable=True)
def simulate():
    rng = random.Random(1)
    before = draw(rng, "before")
    coflux.next_event("go").result()
    return [before == draw(rng, "after"), IMPORTED_AT > 0]

@coflux.task(concurrency={"db": 1})
def write():
    return "written"

@coflux.workflow(durable=True, concurrency={"db": 1})
def stuck():
    return write()
`

// A generator that is passed twice stays allowed in an old run. A deadlock fails, and a rerun repairs it.
func TestOrdinaryPythonInRunsInFlight(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Program = buildFormat8Node(t)
	m.Write("jobs.py", ordinaryPython)
	n := m.Add("--repo", "jobs", "--python", formatPython())
	m.Ready()
	simulation := e2e.SubmitNoWait(n, "jobs/simulate")
	stuck := e2e.SubmitNoWait(n, "jobs/stuck")
	n.AwaitOutput(simulation, "events", "list", "go")
	n.AwaitOutput("jobs/write", "runs", "inspect", stuck)
	restartWith(filepath.Join(e2e.Bin, "coflux-node"), n)
	n.ExpectCLI("", "events", "send", "go", "true")
	n.ExpectResult(simulation, `[true,true]`)

	n.AwaitFailure(stuck, "write can never start")
	n.ExpectCLI("", "concurrency", "set", "db", "2")
	n.ExpectCLI("", "runs", "rerun", stuck)
	n.ExpectResult(stuck, `"written"`)
}
