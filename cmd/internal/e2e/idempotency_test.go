package e2e

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// keysModule's tasks append their name, key and process ID to the log of their scenario.
const keysModule = `
import os, time
from pathlib import Path

import coflux
from coflux import task, workflow

HERE = Path(__file__).parent


def note(log, name):
    with open(HERE / log, "a") as file:
        file.write(f"{name} {coflux.current().idempotency_key} {os.getpid()}\n")


@task
def step(log, name, fails=False):
    note(log, name)
    if name == "held" and coflux.current().attempt == 1:
        (HERE / "held.node").write_text(os.environ["COFLUX_BOOT"])
        time.sleep(600)
    if fails:
        raise ValueError(name)


def declined(log):
    note(log, "workflow")
    step(log, "first")
    step.map([log] * 3, "abc", [False, True, False], chunksize=3, return_exceptions=True)
    step(log, "last", True)


plain = workflow(name="plain")(declined)
durable = workflow(name="durable", durable=True)(declined)


@workflow(durable=True, strict=True)
def interrupted(log):
    note(log, "workflow")
    step.map([log] * 2, ["before", "held"], chunksize=2)


@task(reuse_process=True, retries=1)
def reused(log, name):
    note(log, name)
    assert coflux.current().uuid4() != coflux.current().uuid4()
    if name == "retried" and coflux.current().attempt == 1:
        raise ValueError(name)
    return [coflux.current().step, str(coflux.current().uuid4())]


@workflow
def reuses(log):
    results = [reused(log, f"call{n}") for n in range(10)] + [reused(log, "retried")]
    return [number for number, _ in results], len({uuid for _, uuid in results})


@task(requires={"new": True})
def on_new_node():
    return coflux.current().idempotency_key


@task(requires={"old": True})
def on_old_node():
    return on_new_node()


@workflow
def from_old_node():
    return on_old_node()
`

// expectKeys checks that each name in a log has one key, which no other name has, and that the given
// names occur the given number of times. It returns the number of processes.
func (m *mesh) expectKeys(log string, counts map[string]int) int {
	m.t.Helper()
	keys, names, processes := map[string][]string{}, map[string]string{}, map[string]bool{}
	for line := range strings.Lines(m.read(log)) {
		fields := strings.Fields(line)
		name, key := fields[0], fields[1]
		if other := names[key]; other != "" && other != name {
			m.t.Errorf("%s: %s and %s have the same key", log, other, name)
		}
		keys[name], names[key], processes[fields[2]] = append(keys[name], key), name, true
	}
	for name, list := range keys {
		if want := counts[name]; len(slices.Compact(slices.Clone(list))) != 1 || want != 0 && len(list) != want {
			m.t.Errorf("%s: %s has the keys %v, want %d equal ones", log, name, list, want)
		}
	}
	return len(processes)
}

func startKeysMesh(t *testing.T, nodes int) *mesh {
	m := newMesh(t)
	m.write("keyed.py", keysModule)
	for range nodes {
		m.add("--repo", "keyed")
	}
	m.ready()
	return m
}

func TestKeysSurviveRerunAndRepair(t *testing.T) {
	t.Parallel()
	m := startKeysMesh(t, 1)
	n := m.nodes[0]
	for target, counts := range map[string]map[string]int{
		"plain":   {"workflow": 3, "first": 3, "a": 3, "b": 3, "last": 4},
		"durable": {"workflow": 3, "first": 1, "a": 1, "b": 3, "last": 4},
	} {
		run := submitNoWait(n, "keyed/"+target, target)
		n.awaitFailure(run, "last")
		n.expectFailure("last", "runs", "rerun", run+":5")
		n.expectFailure("last", "runs", "rerun", run, "--yes")
		n.expectCLI("", "runs", "repair", run+":"+strconv.Itoa(len(m.document(n, run).Steps)), "--arg", "3=false", "--yes")
		n.expectOutcome(run, "null")
		m.expectKeys(target, counts)
	}
}

func TestKeysInReusedProcesses(t *testing.T) {
	t.Parallel()
	m := startKeysMesh(t, 1)
	m.nodes[0].expectOutcome(submitNoWait(m.nodes[0], "keyed/reuses", "reused"), `\[2,3,4,5,6,7,8,9,10,11,12\],11`)
	if processes := m.expectKeys("reused", map[string]int{"call0": 1, "retried": 2}); processes >= 12 {
		t.Error("no process was reused")
	}
}

func TestKeysSurviveNodeLoss(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startKeysMesh(t, 3)
	run := submitNoWait(m.nodes[0], "keyed/interrupted", "lost")
	m.killNodeIn("held.node").expectOutcome(run, "null")
	m.expectKeys("lost", map[string]int{"before": 2, "held": 2})
}

// A call from a node of the previous release has no key, and must not get one that may change.
func TestKeyOfCallFromOlderNode(t *testing.T) {
	slow(t)
	t.Parallel()
	commit := baseline(t)[3]
	old := buildNode(t, checkout(t, commit), commit)
	m := newMesh(t)
	m.write("keyed.py", keysModule)
	n := m.add("--repo", "keyed", "--provides", "new")
	m.program = old
	m.add("--repo", "keyed", "--provides", "old")
	m.program = filepath.Join(bin, "coflux-node")
	m.add()
	m.ready()
	n.awaitFailure(submitNoWait(n, "keyed/from_old_node"), "has no idempotency key, because a node older than 0.3.0")
}
