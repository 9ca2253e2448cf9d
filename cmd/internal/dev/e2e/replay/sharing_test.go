//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const sharingModule = `
import asyncio
import os
import time
from pathlib import Path

import coflux
import flows
from coflux import task, workflow


async def arrive(name, count):
    """Waits until that many calls have arrived."""
    directory = Path(SHARED, name)
    directory.mkdir(exist_ok=True)
    (directory / str(coflux.current().step)).touch()
    while len(os.listdir(directory)) < count:
        await asyncio.sleep(0.05)


@task(share_process=10, retries=1)
async def work(n):
    if coflux.current().attempt == 1:
        await arrive("crash", 10)
    if n == 0:
        os._exit(1)
    if coflux.current().attempt == 1:
        await asyncio.sleep(600)
    return coflux.current().attempt


@workflow()
def one_crashes():
    return [str(type(r).__name__ if isinstance(r, Exception) else r) for r in work.map(range(10), return_exceptions=True)]


@workflow(share_process=3)
async def recurse(depth: int):
    return 1 + sum(await asyncio.gather(recurse(depth - 1), recurse(depth - 1))) if depth else 1


@workflow(share_process=2)
async def blocks(name):
    while os.path.exists(f"{SHARED}/{name}"):
        time.sleep(0.05)
    await asyncio.sleep(600)


@task(memo=True)
def slow():
    time.sleep(1)
    return 1


@workflow(share_process=2)
async def suspends_in_subtask():
    with coflux.suspense():
        results = await asyncio.gather(slow.submit(), return_exceptions=True)
    with open(SHARED + "/continued", "a+") as file:
        print(results, file=file)
        file.seek(0)
        return file.read()


@task(share_process=20)
async def held(token):
    await arrive("failover", 60)
    flows.effect("start", token)
    while not os.path.exists(SHARED + "/gate"):
        await asyncio.sleep(0.05)
    return token


@workflow(strict=True)
def survive(token):
    return len(set(held.map([f"{token}{n}" for n in range(60)])))
`

func newSharingMesh(t *testing.T, nodes int) (m *e2e.Mesh, shared string) {
	m, shared = e2e.NewMesh(t), t.TempDir()
	m.Write("sharing.py", "SHARED = \""+shared+"\"\n"+sharingModule)
	for range nodes {
		m.Add("--repo", "sharing", "--concurrency", "2")
	}
	m.Ready()
	return m, shared
}

func TestWhyNamesBlockedLoop(t *testing.T) {
	t.Parallel()
	m, shared := newSharingMesh(t, 1)
	n, path := m.Nodes[0], filepath.Join(shared, "barrier")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	blocker := e2e.SubmitNoWait(n, "sharing/blocks", "barrier")
	await := func(run string, isBlocked bool) {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			text := n.CLI("why", run).Stdout
			if !strings.Contains(text, "is running") || strings.Contains(text, "blocked by step "+blocker+":1 at sharing.py, line") != isBlocked {
				return "why prints: " + text
			}
			return ""
		})
	}
	await(blocker, true)
	neighbor := e2e.SubmitNoWait(n, "sharing/blocks", "missing")
	await(neighbor, true)
	os.Remove(path)
	for _, run := range []string{blocker, neighbor} {
		await(run, false)
		n.ExpectCLI(``, "runs", "cancel", run)
	}
}

func TestSharedProcessOnOneNode(t *testing.T) {
	t.Parallel()
	m, _ := newSharingMesh(t, 1)
	n := m.Nodes[0]
	// The call that keeps crashing costs each of the others one attempt.
	n.ExpectResult(e2e.SubmitNoWait(n, "sharing/one_crashes"), `["ExecutionCrashed","2","2","2","2","2","2","2","2","2"]`)
	// Calls that wait for calls of their own function do not fill the slots.
	n.ExpectResult(e2e.SubmitNoWait(n, "sharing/recurse", "4"), "31")
	n.ExpectResult(e2e.SubmitNoWait(n, "sharing/suspends_in_subtask"), `"[1]\n"`)
}

// Sixty calls are in flight in six slots when the leader dies. None runs more than twice.
func TestSharedCallsSurviveTheLeader(t *testing.T) {
	t.Parallel()
	m, shared := newSharingMesh(t, 3)
	leader := m.Leader()
	other := m.Others(leader)[0]
	run := e2e.SubmitNoWait(other, "sharing/survive", `"t"`)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if started, _ := m.Counts(); len(started) < 60 {
			return "not all calls have started"
		}
		return ""
	})
	before := m.Effects()
	leader.HardKill()
	if err := os.WriteFile(filepath.Join(shared, "gate"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := m.Value(other, run); got != "60" {
		t.Errorf("the run returned %s", got)
	}
	started, _ := m.Counts()
	for _, effect := range before {
		if starts := started[effect.Token]; starts > 2 {
			t.Errorf("%s has started %d times", effect.Token, starts)
		}
	}
}
