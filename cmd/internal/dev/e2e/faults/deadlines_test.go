//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// deadlinesModule has a workflow for each way to limit a wait. An attempt that finds the file "hold"
// blocks before its wait, so a test can deliver an answer while no wait is in progress.
const deadlinesModule = `
import asyncio, time
from pathlib import Path

import coflux
from coflux import Prompt, next_event, select, task, workflow

approve = Prompt("Pay?", bool)


def file(name):
    return Path(__file__).with_name(name)


@task
def decide(branch):
    return branch


@task
def result(name):
    while not file(name + ".done").exists():
        time.sleep(0.05)
    return True


async def poll(handle, seconds):
    return handle.poll(seconds)


async def select_timeout_last(handle, seconds):
    return select([handle, next_event("never", timeout=seconds)])[0] is handle


async def select_timeout_first(handle, seconds):
    return select([next_event("never", timeout=seconds), handle])[0] is handle


async def wait_for(handle, seconds):
    try:
        return await asyncio.wait_for(handle, seconds)
    except asyncio.TimeoutError:
        return False


async def timeout(handle, seconds):
    if not hasattr(asyncio, "timeout"):  # Python 3.10
        return await wait_for(handle, seconds)
    try:
        async with asyncio.timeout(seconds):
            await decide.submit("first")
            return await handle
    except TimeoutError:
        return False


async def wait(handle, seconds):
    return (await asyncio.wait([asyncio.ensure_future(handle)], timeout=seconds))[0]


async def race(handle, timer):
    tasks = [asyncio.ensure_future(timer), asyncio.ensure_future(handle)]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    tasks[0].cancel()
    return tasks[1] in done


async def sleep(handle, seconds):
    return await race(handle, asyncio.sleep(seconds))


async def asleep(handle, seconds):
    return await race(handle, coflux.asleep(seconds))


async def event_timeout(handle, seconds):
    async def expire():
        try:
            await next_event("never", timeout=seconds)
        except TimeoutError:
            pass

    return await race(handle, expire())


@workflow(durable=True, strict=True)
async def order(name, form, source, seconds):
    if source == "event":
        handle = next_event(name)
    else:
        handle = approve.submit() if source == "answer" else result.submit(name)
    while file("hold").exists():
        time.sleep(0.05)
    return await decide.submit("pay" if await globals()[form](handle, seconds) else "escalate")
`

// deadlineCase is a run of the workflow "order".
type deadlineCase struct {
	form, source string
	inTime       bool // whether the outcome arrives before the deadline
	run          string
}

func (c *deadlineCase) name() string { return fmt.Sprintf("%s-%s-%t", c.form, c.source, c.inTime) }

func (c *deadlineCase) deliver(n *e2e.Node) {
	n.Mesh.T.Helper()
	switch c.source {
	case "event":
		n.ExpectCLI(``, "events", "send", c.name(), "true")
	case "answer":
		n.ExpectCLI(``, "inputs", "respond", c.run+"/i1", "true")
	default:
		n.Mesh.Write(c.name()+".done", "")
		e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
			for _, e := range n.Mesh.Document(n, c.run).Steps[c.run+":2"].Executions {
				if e.Result != nil && e.Result.Type == "value" {
					return ""
				}
			}
			return "the task of " + c.name() + " has not finished"
		})
	}
}

// awaitDeadline returns the deadline of a run's wait, once the mesh has stored it.
func awaitDeadline(n *e2e.Node, run string, length time.Duration) (deadline time.Time) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		for _, o := range n.Observations(run) {
			switch o.Kind {
			case "deadline":
				deadline = time.UnixMilli(o.At)
				return ""
			case "sleep":
				deadline = time.UnixMilli(o.At).Add(length)
				return ""
			}
		}
		if strings.Contains(n.CLI("events", "list", "never").Stdout, run) {
			deadline = time.Now().Add(length)
			return ""
		}
		return run + " has no deadline"
	})
	return deadline
}

// TestDeadlinesOutliveTheMesh keeps the mesh down beyond the deadline of a wait. What has arrived
// before the deadline wins, and what arrives after it loses.
func TestDeadlinesOutliveTheMesh(t *testing.T) {
	// It is not parallel, because all runs must start before the first deadline.
	const length = 15 * time.Second
	m := e2e.NewMesh(t)
	m.Write("deadlines.py", deadlinesModule)
	n := m.Add("--repo", "deadlines", "--concurrency", "64")
	m.Ready()

	var cases []*deadlineCase
	for form, sources := range map[string]string{
		"poll": "answer event result", "wait_for": "answer event result", "timeout": "event", "wait": "answer", "sleep": "event",
		"asleep": "answer", "event_timeout": "answer", "select_timeout_last": "answer", "select_timeout_first": "result",
	} {
		for source := range strings.FieldsSeq(sources) {
			for _, inTime := range []bool{true, false} {
				c := &deadlineCase{form: form, source: source, inTime: inTime}
				c.run = e2e.Document[struct{ RunID string }](n, "submit", "deadlines/order", "--no-wait", c.name(), form, source, fmt.Sprint(length.Seconds())).RunID
				cases = append(cases, c)
			}
		}
	}
	var deadlines []time.Time
	for _, c := range cases {
		deadlines = append(deadlines, awaitDeadline(n, c.run, length))
	}
	m.Write("hold", "")
	restart := func(until time.Time) {
		n.HardKill()
		time.Sleep(time.Until(until))
		n.Start()
		m.Ready()
	}
	deliver := func(inTime bool) {
		for _, c := range cases {
			if c.inTime == inTime {
				c.deliver(n)
			}
		}
	}
	restart(time.Now())
	deliver(true)
	// On a very slow machine, an early outcome may have missed its deadline.
	tooSlow := time.Now().After(slices.MinFunc(deadlines, time.Time.Compare).Add(-2 * time.Second))
	restart(slices.MaxFunc(deadlines, time.Time.Compare).Add(time.Second))
	deliver(false)
	if err := os.Remove(filepath.Join(m.Code, "hold")); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		n.CLI("runs", "inspect", "--wait", c.run)
		got, want := e2e.Compact(n.CLI("runs", "result", c.run).Stdout), map[bool]string{true: `"pay"`, false: `"escalate"`}[c.inTime]
		if got != want && !(c.inTime && tooSlow) {
			t.Errorf("%s returned %s, want %s:\n%s", c.name(), got, want, n.CLI("runs", "inspect", c.run))
		}
	}
	t.Logf("the early outcomes were checked: %t", !tooSlow)
	n.ExpectCLI(`(?m)^poll-event-false +unconsumed`, "events", "list")
	n.ExpectCLI(`(?m)^wait_for-event-false +unconsumed`, "events", "list")
}
