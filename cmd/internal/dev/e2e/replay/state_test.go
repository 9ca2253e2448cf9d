//go:build e2e

package replay

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// Runs wait for the lock in order without occupying a slot, and users can see which run holds the
// lock.
func TestStateLock(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1, "--concurrency", "2")
	n := m.Nodes[0]
	n.ExpectFailure("has no value", "state", "get", "count")
	cancelled := n.StartCounter("increment", "never")
	n.AwaitOutput(cancelled, "state", "list")
	var runs []string
	for i, target := range []string{"increment", "increment_without_process", "increment", "increment"} {
		runs = append(runs, n.StartCounter(target))
		n.AwaitOutput(fmt.Sprintf(`%s \(%d waiting\)`, cancelled, i+1), "state", "list")
	}
	for _, run := range runs[:2] {
		n.AwaitOutput("is waiting for state count, which is locked until run "+cancelled+` \(counters/increment\) ends`, "why", run)
	}
	n.ExpectOutcome(n.StartCounter("peek_in_map"), `^\[(0,){19}0\]$`)
	n.ExpectFailure("locked by run "+cancelled, "state", "set", "count", "7")
	n.ExpectCLI("", "runs", "cancel", cancelled)
	for i, run := range runs {
		n.ExpectOutcome(run, fmt.Sprintf("^%d$", i+1))
	}
	n.ExpectCLI("^4\n$", "state", "get", "count")
	n.ExpectCLI("^Deleted", "state", "delete", "count")
	n.AwaitOutput("State cuont had no value before", "state", "set", "cuont", "1")
	n.ExpectCLI(`(?s)5 +\(deleted\) .*4 +4 .*`+runs[3]+` \(counters/increment\)`, "state", "history", "count")
}

// A waiter releases the only permit, which the suspended lock holder needs in order to resume.
func TestStateWithConcurrencyLimit(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1)
	n := m.Nodes[0]
	holder := n.StartCounter("limited", "open")
	n.AwaitOutput(holder, "state", "list")
	waiter := n.StartCounter("limited")
	n.AwaitOutput("1 waiting", "state", "list")
	m.OpenGate("open")
	n.ExpectOutcome(holder, "^1$")
	n.ExpectOutcome(waiter, "^2$")
}

// An increment is applied exactly once, even if its run is interrupted or rerun.
func TestStateUpdatesExactlyOnce(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1)
	faulttest.NoRetry(t)
	n := m.Nodes[0]
	for i, interruption := range []string{"crash", "suspend", "retry"} {
		n.ExpectOutcome(n.StartCounter("interrupted", interruption), fmt.Sprintf("^%d$", i+1))
	}
	staleRun, current := n.StartCounter("fails_once", "a"), n.StartCounter("fails_once", "b")
	n.ExpectOutcome(staleRun, "failed with 4")
	n.ExpectOutcome(current, "failed with 4")
	n.ExpectCLI("", "runs", "rerun", current)
	n.ExpectFailure("changed by run "+current+" after this run read it", "runs", "rerun", staleRun)
	n.ExpectFailure("already committed state count", "runs", "rerun", current)
	n.ExpectCLI("^4\n$", "state", "get", "count")

	peeker := n.StartCounter("peeks_twice", "peek")
	n.AwaitOutput(`peek\(\) read state variable count`, "runs", "observations", peeker)
	n.ExpectCLI("^Set", "state", "set", "count", "10")
	m.OpenGate("peek")
	n.ExpectOutcome(peeker, `^\[4,10\]$`)
}

const stateClient = `
import datetime, coflux, counters
client = coflux.Client()
assert client.get_state("unused", 7) == 7
assert client.get_state("cursor").page == 4
assert client.get_state("large")["bytes"] == b"x" * 200_000
client.set_state("cursor", counters.Cursor(8, datetime.datetime(2026, 5, 1)))
assert client.submit(counters.next_page).result() == "9 2026-05-02"
client.set_state("count", None)
assert client.get_state("count", 7) is None
client.delete_state("count")
assert client.get_state("count", 7) == 7
`

func TestStateValues(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1)
	n := m.Nodes[0]
	n.ExpectCLI("^Set", "state", "set", "cursor", `{"page": 3, "since": "2026-01-31T00:00:00"}`)
	n.ExpectOutcome(n.StartCounter("next_page"), `^"4 2026-02-01"$`)
	n.ExpectOutcome(n.StartCounter("mutate"), `^\["kept"\]$`)
	n.ExpectOutcome(n.StartCounter("grow", "100000"), `^\[100000,100000\]$`)
	n.ExpectOutcome(n.StartCounter("grow", "100000"), `^\[200000,200000\]$`)
	for misuse, want := range map[string]string{
		"task": "only the workflow function can", "cache": "because it is cached", "handle": "cannot hold a handle", "size": "the maximum is 16 MiB",
		"checkpoint": "Set the state last", "deadlock": "could deadlock: .* has called this workflow",
	} {
		n.ExpectOutcome(n.StartCounter("misuse", misuse), want)
	}
	n.ExpectFailure("has no value", "state", "get", "count")
	n.ExpectFailure("JSON cannot represent", "state", "set", "count", `{"blob": "`+e2e.PayloadKey("a")+`", "format": "pickle", "bytes": 9}`)
	n.ExpectFailure("add --string", "state", "set", "count", "seven")
	n.ExpectCLI("^Set", "state", "set", "count", "--string", "seven")
	n.ExpectOutcome(n.StartCounter("increment"), "'seven', which cannot be converted to int")
	n.ExpectCLI("^Set", "state", "set", "count", "null")
	n.ExpectCLI("^null\n$", "state", "get", "count")

	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", stateClient)
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk")+":"+m.Code)
	if out, err := python.CombinedOutput(); err != nil {
		t.Errorf("the Python client failed: %v\n%s", err, out)
	}
}

// 'coflux fix' replays the values that the run read, and does not modify the mesh.
func TestStateWithFixCommand(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1)
	n := m.Nodes[0]
	n.ExpectCLI("^Set", "state", "set", "cursor", `{"page": 3, "since": "2026-01-31T00:00:00"}`)
	n.ExpectOutcome(n.StartCounter("grow", "100000"), "100000")
	run := n.StartCounter("report")
	n.ExpectOutcome(run, "only on the node")
	n.ExpectCLI("^Deleted", "state", "delete", "cursor")
	n.ExpectCLI(`report returned \[4, 2026, 100000\]`, "fix", run, "--dir", m.Code)
	n.ExpectFailure("has no value", "state", "get", "cursor")
}

// Values, their history and the protection against reruns survive archiving and a restore.
func TestStateInBackups(t *testing.T) {
	t.Parallel()
	m := e2e.StartStateMesh(t, 1, "--archive-after", "1s")
	n := m.Nodes[0]
	staleRun := n.StartCounter("fails_once", "a")
	n.ExpectOutcome(staleRun, "failed with 1")
	committed := n.StartCounter("increment")
	n.ExpectOutcome(committed, "^1$")
	n.ExpectOutcome(n.StartCounter("grow", "100000"), "100000")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 3 {
			return "the runs are not archived"
		}
		return ""
	})
	// No run refers to the blobs of these values.
	for _, letter := range []string{"a", "b"} {
		n.ExpectCLI("^Set", "state", "set", "text", "--string", strings.Repeat(letter, 50_000))
	}
	backup := filepath.Join(t.TempDir(), "state.backup")
	n.ExpectCLI("^Saved", "backup", "save", backup)
	n.HardKill()

	restored := e2e.NewStateMesh(t)
	n.ExpectCLI("^Restored", "backup", "restore", backup, "--data-dir", filepath.Join(restored.Dir, "n1"))
	n = restored.Add("--repo", "counters")
	restored.Ready()
	n.ExpectCLI("^Resumed", "resume")
	n.ExpectOutcome(n.StartCounter("grow", "1"), `^\[100001,100001\]$`)
	n.ExpectFailure("changed by run "+committed, "runs", "rerun", staleRun)
	n.ExpectFailure("already committed", "runs", "rerun", committed)
	for i, version := range e2e.Document[client.State](n, "state", "history", "text").History {
		n.ExpectCLI(`^"`+[]string{"b", "a"}[i]+`+"$`, "blobs", "get", e2e.Decode[client.Value](t, string(version.Content.Value)).Key)
	}
	n.ExpectCLI(`^"b+"\n$`, "state", "get", "text")
}

// TestStateUnderLeaderKills runs 50 increments concurrently, and kills the leader three times while
// they are in progress. Each number is returned exactly once.
func TestStateUnderLeaderKills(t *testing.T) {
	t.Parallel()
	const increments = 50
	m := e2e.StartStateMesh(t, 3)
	faulttest.NoRetry(t)
	var runs []string
	for i := range increments {
		runs = append(runs, m.Nodes[i%3].StartCounter("increment", "start", "0.2"))
	}
	m.OpenGate("start")
	for _, threshold := range []int64{3, 15, 30} {
		var current client.State
		e2e.Await(t, 4*e2e.WaitTimeout, func() string {
			doc, err := m.Running()[0].Client.State(t.Context(), m.Workspace, "count")
			if current = doc.Value; err != nil || current.Current == nil || current.Current.Version < threshold {
				return fmt.Sprintf("the count has not reached %d: %s %v", threshold, doc.Raw, err)
			}
			return ""
		})
		leader := m.Leader()
		leader.HardKill()
		t.Logf("killed the leader at %d, with %d runs waiting", current.Current.Version, current.Waiting)
		m.Leader()
		leader.Start()
		m.Ready()
	}
	var got []int
	for _, run := range runs {
		r, err := e2e.AwaitResult(t.Context(), m.Nodes[0], m.Workspace, run, 4*e2e.WaitTimeout)
		if err != nil {
			t.Fatal(err)
		}
		if r.Value == nil {
			t.Fatalf("run %s ended with %s", run, r.Raw)
		}
		number, _ := strconv.Atoi(string(r.Value.Data))
		got = append(got, number)
	}
	slices.Sort(got)
	for i, number := range got {
		if number != i+1 {
			t.Fatalf("the runs returned %v, want each of 1 to %d", got, increments)
		}
	}
	for _, n := range m.Nodes {
		n.ExpectCLI("^50\n$", "state", "get", "count")
	}
}
