//go:build e2e

package replay

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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
    step.map([log] * 3, list("abc"), [False, True, False], chunksize=3, return_exceptions=True)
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
`

// expectKeys checks that each name in a log has one key, which no other name has, and that the given
// names occur the given number of times. It returns the number of processes.
func expectKeys(m *e2e.Mesh, log string, counts map[string]int) int {
	m.T.Helper()
	keys, names, processes := map[string][]string{}, map[string]string{}, map[string]bool{}
	for line := range strings.Lines(m.Read(log)) {
		fields := strings.Fields(line)
		name, key := fields[0], fields[1]
		if other := names[key]; other != "" && other != name {
			m.T.Errorf("%s: %s and %s have the same key", log, other, name)
		}
		keys[name], names[key], processes[fields[2]] = append(keys[name], key), name, true
	}
	for name, list := range keys {
		if want := counts[name]; len(slices.Compact(slices.Clone(list))) != 1 || want != 0 && len(list) != want {
			m.T.Errorf("%s: %s has the keys %v, want %d equal ones", log, name, list, want)
		}
	}
	return len(processes)
}

func startKeysMesh(t *testing.T, nodes int) *e2e.Mesh {
	m := e2e.NewMesh(t)
	m.Write("keyed.py", keysModule)
	for range nodes {
		m.Add("--repo", "keyed")
	}
	m.Ready()
	return m
}

func TestKeysSurviveRerunAndRepair(t *testing.T) {
	t.Parallel()
	m := startKeysMesh(t, 1)
	n := m.Nodes[0]
	for target, counts := range map[string]map[string]int{
		"plain":   {"workflow": 3, "first": 3, "a": 3, "b": 3, "last": 4},
		"durable": {"workflow": 3, "first": 1, "a": 1, "b": 1, "last": 4},
	} {
		run := e2e.SubmitNoWait(n, "keyed/"+target, target)
		n.AwaitFailure(run, "last")
		n.ExpectFailure("last", "runs", "rerun", run+":5")
		n.ExpectFailure("last", "runs", "rerun", run, "--yes")
		n.ExpectCLI("", "runs", "repair", run+":"+strconv.Itoa(len(m.Document(n, run).Steps)), "--arg", "3=false", "--yes")
		n.ExpectOutcome(run, "null")
		expectKeys(m, target, counts)
	}
}

func TestKeysInReusedProcesses(t *testing.T) {
	t.Parallel()
	m := startKeysMesh(t, 1)
	m.Nodes[0].ExpectOutcome(e2e.SubmitNoWait(m.Nodes[0], "keyed/reuses", "reused"), `\[2,3,4,5,6,7,8,9,10,11,12\],11`)
	if processes := expectKeys(m, "reused", map[string]int{"call0": 1, "retried": 2}); processes >= 12 {
		t.Error("no process was reused")
	}
}

func TestKeysSurviveNodeLoss(t *testing.T) {
	t.Parallel()
	m := startKeysMesh(t, 3)
	run := e2e.SubmitNoWait(m.Nodes[0], "keyed/interrupted", "lost")
	killNodeIn(m, "held.node").ExpectOutcome(run, "null")
	expectKeys(m, "lost", map[string]int{"before": 2, "held": 2})
}
