//go:build e2e

package replay

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// longModule has a workflow whose second attempt waits at a gate in the middle of its replay.
const longModule = `
import os
import coflux, flows
from coflux import task, workflow


@task(reuse_process=True)
def number(n, members):
    flows.effect("start", "number")
    return n + 1000 * (coflux.current().attempt - 1)


@workflow(durable=True)
def total(count):
    attempt, result = coflux.current().attempt, 0
    for n in range(count):
        if attempt == 2 and n == count // 2:
            flows.effect("start", "middle")
            flows.wait_for_gate("middle")
        result += number(n, {"a", "b"} if n % 2 else None)
    if attempt == 1:
        flows.effect("start", "end")
        flows.wait_for_gate("end")
        os.kill(os.getpid(), 9)
    return flows.leaf(str(result), "")
`

const (
	longCalls = 200
	longTotal = longCalls * (longCalls - 1) / 2
)

// startLongRun returns a run of longModule whose first attempt has made all its calls.
func startLongRun(t *testing.T, nodes int) (*e2e.Mesh, string) {
	m := e2e.NewMesh(t)
	m.Write("long.py", longModule)
	for range nodes {
		m.Add("--repo", "flows", "--repo", "long")
	}
	m.Ready()
	run := e2e.SubmitNoWait(m.Nodes[0], "long/total", strconv.Itoa(longCalls))
	m.AwaitStart("end")
	return m, run
}

// expectLongResult checks the result, and that no call has run again except for the given number of reruns.
func expectLongResult(m *e2e.Mesh, run string, reruns int) {
	m.T.Helper()
	want := strconv.Itoa(longTotal + 1000*reruns)
	if got := m.Value(m.Running()[0], run); got != strconv.Quote(want) {
		m.T.Errorf("the workflow returned %s, want %s", got, want)
	}
	started, _ := m.Counts()
	if started["number"] != longCalls+reruns || (reruns > 0 && started[strconv.Itoa(longTotal)] > 0) {
		m.T.Errorf("tasks started: %v", started)
	}
}

func appliedIndex(n *e2e.Node) int {
	metrics := n.DoRequest(http.MethodGet, "/metrics", "").Body
	match := regexp.MustCompile(`\ncoflux_node_raft_applied_index (\d+)`).FindStringSubmatch(metrics)
	index, _ := strconv.Atoi(match[1])
	return index
}

func TestReplayNeedsFewCommits(t *testing.T) {
	t.Parallel()
	m, run := startLongRun(t, 1)
	before := appliedIndex(m.Nodes[0])
	m.OpenGate("middle")
	m.OpenGate("end")
	expectLongResult(m, run, 0)
	if commits := appliedIndex(m.Nodes[0]) - before; commits > longCalls/2 {
		t.Errorf("the replay of %d calls has made %d commits", longCalls, commits)
	}
}

// TestReplayWithFaults injects a fault while a replay has offers for its next calls.
func TestReplayWithFaults(t *testing.T) {
	t.Parallel()
	pause := func(t *testing.T, nodes int) (*e2e.Mesh, string, e2e.Effect) {
		t.Parallel()
		m, run := startLongRun(t, nodes)
		m.OpenGate("end")
		return m, run, m.AwaitStart("middle")
	}
	t.Run("crash", func(t *testing.T) {
		m, run, middle := pause(t, 1)
		m.Must(syscall.Kill(middle.PID, syscall.SIGKILL))
		expectLongResult(m, run, 0)
	})
	t.Run("new leader", func(t *testing.T) {
		m, run, _ := pause(t, 3)
		m.Leader().HardKill()
		m.OpenGate("middle")
		expectLongResult(m, run, 0)
	})
	t.Run("rerun", func(t *testing.T) {
		m, run, _ := pause(t, 1)
		step := fmt.Sprintf("%s:%d", run, longCalls/2+4)
		body := fmt.Sprintf(`{"workspaceId":%q,"stepId":%q}`, m.Workspace, step)
		if r := m.Nodes[0].DoRequest(http.MethodPost, "/api/rerun_step", body); r.Status != http.StatusOK {
			t.Fatalf("status %d: %s", r.Status, r.Body)
		}
		m.OpenGate("middle")
		expectLongResult(m, run, 1)
	})
}
