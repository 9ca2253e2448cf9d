//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const onboarding = shopTasks + `

@task
def slow(log):
    note(log, "slow")
    while not os.path.exists(log + ".go"):
        time.sleep(0.05)


@workflow(durable=True, strict=True)
def sleeping(log):
    charge(log, 1)
    coflux.wait_for_event("go " + os.path.basename(log), timeout=None)
    charge(log, <2|3>)


@workflow(durable=True, strict=True)
def calling(log):
    slow(log)
    charge(log, <2|3>)


@workflow(durable=True, strict=True)
def changed(log):
    charge(log, <1|5>)
    coflux.wait_for_event("go " + os.path.basename(log), timeout=None)
    charge(log, <2|3>)


@workflow(durable=True)
def broken(log):
    charge(log, 1)
    <|1 / 0>
    coflux.wait_for_event("never", timeout=None)


@workflow
def plain():
    coflux.sleep("1h")
`

// Unfinished runs are checked through any node, and only those that match are moved.
func TestCheckAndMoveRuns(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	first, n, _ := m.Add("--path", t.TempDir()), m.Add("--path", t.TempDir()), m.Add("--path", t.TempDir())
	m.Ready()
	m.Write("shop.py", editPattern.ReplaceAllString(onboarding, "${1}"))
	n.ExpectCLI("", "deploy", m.Code)
	runs, logs := map[string]string{}, map[string]string{}
	for _, name := range []string{"sleeping", "calling", "changed", "broken"} {
		logs[name] = filepath.Join(m.Dir, name)
		runs[name] = e2e.SubmitNoWait(n, "shop/"+name, logs[name])
	}
	plain := e2e.SubmitNoWait(n, "shop/plain")
	for _, key := range []string{"go sleeping", "go changed", "never"} {
		awaitEventWaits(n, key, 1)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.EffectsIn(logs["calling"]) == "" {
			return "the call has not started"
		}
		return ""
	})
	first.ExpectCLI("4 of 4 runs", "runs", "check", "--since", "1h")

	m.Write("shop.py", editPattern.ReplaceAllString(onboarding, "${2}"))
	n.ExpectCLI("shop 2", "deploy", m.Code)
	n.ExpectCLI("2 of 2 runs", "runs", "check", runs["sleeping"], runs["calling"])
	for run, want := range map[string]string{runs["changed"]: `(?s)repeats.*it was 1, and is now 5.*would stop.*step R\w+:2`,
		runs["broken"]: "(?s)fails.*ZeroDivisionError", plain: "(?s)unknown.*not durable"} {
		n.ExpectFailure(want, "runs", "check", run)
	}
	n.ExpectFailure(`(?s)2 runs moved.*2 runs could not be moved|2 runs could not be moved.*2 runs moved`, "runs", "move", "--since", "1h", "--yes")
	n.ExpectCLI("1 run moved", "runs", "move", runs["calling"])

	n.ExpectCLI("", "events", "send", "go sleeping", "true")
	n.ExpectCLI("", "events", "send", "go changed", "true")
	m.Must(os.WriteFile(logs["calling"]+".go", nil, 0o600))
	for name, want := range map[string]string{"sleeping": "charge 1, charge 3", "calling": "slow, charge 3", "changed": "charge 1, charge 2"} {
		result, err := m.Result(n, runs[name], e2e.WaitTimeout)
		if got := e2e.EffectsIn(logs[name]); err != nil || !result.OK() || got != want {
			t.Errorf("%s: the effects are %q, want %q (%s, %v)", name, got, want, result.Raw, err)
		}
	}
	n.ExpectFailure("has finished", "runs", "move", runs["sleeping"])
}

const crawling = `
from coflux import Retries, task, workflow


@task(retries=Retries(1, backoff=("1h", "1h")))
def fetch(item):
    assert item % 7 != 6


@task
def locate(item):
    return item


@workflow(durable=True)
def listed():
    fetch.map(range(300))


@workflow(durable=True)
def generated():
    fetch.map(locate(item) for item in range(300))
`

// A map that waits for a retry submits fewer items in a check than it has in the run.
func TestCheckIgnoresItemsThatAMapHasNotReached(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("crawl.py", crawling)
	n := m.Add("--repo", "crawl")
	m.Ready()
	for _, name := range []string{"listed", "generated"} {
		run := e2e.SubmitNoWait(n, "crawl/"+name)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if len(m.Document(n, run).Steps) < 60 {
				return "the map has not got far enough"
			}
			return ""
		})
		for range 2 {
			n.ExpectCLI("1 of 1 run", "runs", "check", run)
		}
	}
}
