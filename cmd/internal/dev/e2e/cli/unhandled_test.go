//go:build e2e

package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

const unhandledModule = `
import asyncio
from contextlib import suppress

from coflux import select, suspense, task, workflow


@task
def send(n):
    if n:
        raise ValueError("no such address")


@task(cache=True, memo=True)
def cached():
    raise ValueError


@task(wait=True)
def after(handle, read):
    with suppress(ValueError):
        return read and handle.result()


def ended(handle):
    after(handle, False)
    return handle


async def gather():
    await asyncio.gather(send.submit(1), send.submit(2), return_exceptions=True)


def suspended():
    with suspense(0):
        send(1)


@task
def raises():
    send.submit(2)
    raise ValueError


@workflow
def child():
    raise ValueError("no such address")


CASES = {
    "ignored": lambda: [send.submit(n) for n in (0, 2)],
    "passed but ignored": lambda: ended(send.submit(2)),
    "called": lambda: send(1),
    "read late": lambda: ended(send.submit(1)).result(),
    "passed": lambda: after.submit(send.submit(1), True),
    "loser ignored": lambda: select([ended(send.submit(0)), send.submit(2)]),
    "polled but ignored": lambda: send.with_delay(3).submit(2).poll(),
    "raised and ignored": lambda: raises(),
    "workflow ignored": lambda: child.submit(),
    "workflow": lambda: child(),
    "cancelled": lambda: ended(send.submit(1)).cancel(),
    "mapped": lambda: send.map(range(4), return_exceptions=True),
    "batched": lambda: send.map(range(6), chunksize=2),
    "gathered": lambda: asyncio.run(gather()),
    "cached": lambda: cached(),
    "suspended": suspended,
    "caller failed": lambda: (send.submit(1), 1 / 0),
}


@workflow(durable=True)
def main(case):
    with suppress(ValueError):
        CASES[case]()


@workflow(durable=True)
def strict():
    send.submit(1)


@workflow
def plain():
    send.submit(1)


@workflow
def sleeps():
    ended(send.submit(1))
    send.with_delay("3d")(0)
`

// Only failures that nothing has received are reported, and the mark survives archiving.
func TestUnhandledFailures(t *testing.T) {
	t.Parallel()
	var texts sync.Map // by run
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var notification alerts.NotificationContent
		_ = json.NewDecoder(r.Body).Decode(&notification)
		for _, e := range notification.Events {
			texts.Store(e.Run, e.Text)
		}
	}))
	defer receiver.Close()
	m := e2e.NewMesh(t)
	m.Write("mailing.py", unhandledModule)
	for range 3 {
		m.Add("--repo", "mailing", "--archive-after", "2s")
	}
	m.Ready()
	n := m.Leader()
	n.ExpectCLI("", "alerts", "create", "ops", "--on", "task-failed", "--to", receiver.URL)
	cases := map[string]string{}
	for _, name := range []string{"called", "read late", "passed", "loser ignored", "polled but ignored", "raised and ignored", "workflow ignored", "workflow", "cancelled", "mapped", "batched", "gathered", "cached", "suspended", "caller failed", "ignored", "passed but ignored"} {
		cases[e2e.SubmitNoWait(n, "mailing/main", strconv.Quote(name))] = name
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		for run, name := range cases {
			if text, _ := texts.Load(run); strings.HasSuffix(name, "ignored") && !strings.HasSuffix(fmt.Sprint(text), ": ValueError: no such address") {
				return "no notification for " + name
			}
		}
		if m.PackedRuns(n) < len(cases)+2 { // with the runs of child
			return "some runs are not archived"
		}
		return ""
	})
	for run, summary := range m.Runs(n) {
		name, want := cases[run], 0
		if name == "" {
			continue
		}
		if strings.HasSuffix(name, "ignored") {
			want = 1
			n.ExpectOutput(0, "1 unhandled failure", "runs", "inspect", run)
		}
		_, notified := texts.Load(run)
		if summary.UnhandledFailures != want || m.Document(n, run).UnhandledFailures != want || notified != (want > 0) || (summary.Status == "completed") == (name == "caller failed") {
			t.Errorf("%s: notified: %v, listed as %+v", name, notified, summary)
		}
	}
	n.ExpectOutput(0, "completed, 1 task failed", "runs", "list")
	n.ExpectOutput(0, `no such address in send\(2\)`, "runs", "list")
}

func TestUnhandledFailureAfterRerunOrCancellation(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("mailing.py", unhandledModule)
	m.Add("--repo", "mailing")
	m.Ready()
	n := m.Leader()
	await := func(run string, steps, failures int) {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if doc := m.Document(n, run); len(doc.Steps) != steps || doc.UnhandledFailures != failures {
				return fmt.Sprintf("%d steps and %d unhandled failures", len(doc.Steps), doc.UnhandledFailures)
			}
			return ""
		})
	}
	for target, status := range map[string]int{"strict": 2, "plain": 0} {
		for _, command := range [][]string{{"runs", "rerun"}, {"runs", "repair", "--arg", "1=7"}} {
			run := e2e.SubmitNoWait(n, "mailing/"+target)
			await(run, 2, 1)
			n.ExpectCLI("", "runs", "rerun", run)
			await(run, 3, 1)
			o := n.CLI(append(command, run+":2", "--no-wait", "--yes")...)
			if o.Status != status || strings.Count(o.Stderr, "replaced by step "+run+":3") != 1 {
				t.Errorf("%s %s: %+v", command, target, o)
			}
		}
	}
	run := e2e.SubmitNoWait(n, "mailing/sleeps")
	await(run, 4, 0)
	n.ExpectCLI("", "runs", "cancel", run)
	await(run, 4, 1)
}
