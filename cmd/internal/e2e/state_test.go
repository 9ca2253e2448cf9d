package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// startStateMesh starts nodes that serve testdata/state.py as the module counters.
func startStateMesh(t *testing.T, nodes int, args ...string) *mesh {
	t.Helper()
	m := newStateMesh(t)
	for range nodes {
		m.add(append([]string{"--repo", "counters"}, args...)...)
	}
	m.ready()
	return m
}

func newStateMesh(t *testing.T) *mesh {
	t.Helper()
	source, err := os.ReadFile("testdata/state.py")
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	m.write("counters.py", string(source))
	return m
}

// startCounter submits a workflow of the counters module, and returns its run ID.
func (n *node) startCounter(target string, args ...string) string {
	n.m.t.Helper()
	out := n.expectCLI(`run: R\w+`, append([]string{"submit", "--no-wait", "counters/" + target}, args...)...)
	return regexp.MustCompile(`R\w+`).FindString(out)
}

// expectOutcome checks that a run's value, or its raw result if it has no value, matches want.
func (n *node) expectOutcome(run, want string) {
	n.m.t.Helper()
	r, err := awaitResult(n.m.t.Context(), n, n.m.workspace, run, waitTimeout)
	if err != nil {
		n.m.t.Fatal(err)
	}
	got := string(r.Raw)
	if r.Value != nil {
		got = string(r.Value.Data)
	}
	if !regexp.MustCompile(want).MatchString(got) {
		n.m.t.Errorf("run %s ended with %s, want %s", run, got, want)
	}
}

// expectFailure checks that a command fails with output that matches want.
func (n *node) expectFailure(want string, args ...string) {
	n.m.t.Helper()
	if o := n.cli(args...); o.status == 0 || !regexp.MustCompile(want).MatchString(o.stdout+o.stderr) {
		n.m.t.Errorf("coflux %s: want a failure that matches %s\n%s", strings.Join(args, " "), want, o)
	}
}

// awaitOutput repeats a command until its output matches want.
func (n *node) awaitOutput(want string, args ...string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		if o := n.cli(args...); !regexp.MustCompile(want).MatchString(o.stdout + o.stderr) {
			return fmt.Sprintf("coflux %s: output does not match %s\n%s", strings.Join(args, " "), want, o)
		}
		return ""
	})
}

// Runs wait for the lock in order without occupying a slot, and users can see which run holds the
// lock.
func TestStateLock(t *testing.T) {
	t.Parallel()
	m := startStateMesh(t, 1, "--concurrency", "2")
	n := m.nodes[0]
	n.expectFailure("has no value", "state", "get", "count")
	cancelled := n.startCounter("increment", "never")
	n.awaitOutput(cancelled, "state", "list")
	var runs []string
	for i, target := range []string{"increment", "increment_without_process", "increment", "increment"} {
		runs = append(runs, n.startCounter(target))
		n.awaitOutput(fmt.Sprintf(`%s \(%d waiting\)`, cancelled, i+1), "state", "list")
	}
	for _, run := range runs[:2] {
		n.awaitOutput("is waiting for state count, which is locked until run "+cancelled+` \(counters/increment\) ends`, "why", run)
	}
	n.expectOutcome(n.startCounter("peek_in_map"), `^\[(0,){19}0\]$`)
	n.expectFailure("locked by run "+cancelled, "state", "set", "count", "7")
	n.expectCLI("", "runs", "cancel", cancelled)
	for i, run := range runs {
		n.expectOutcome(run, fmt.Sprintf("^%d$", i+1))
	}
	n.expectCLI("^4\n$", "state", "get", "count")
	n.expectCLI("^Deleted", "state", "delete", "count")
	n.awaitOutput("State cuont had no value before", "state", "set", "cuont", "1")
	n.expectCLI(`(?s)5 +\(deleted\) .*4 +4 .*`+runs[3]+` \(counters/increment\)`, "state", "history", "count")
}

// A waiter releases the only permit, which the suspended lock holder needs in order to resume.
func TestStateWithConcurrencyLimit(t *testing.T) {
	t.Parallel()
	m := startStateMesh(t, 1)
	n := m.nodes[0]
	holder := n.startCounter("limited", "open")
	n.awaitOutput(holder, "state", "list")
	waiter := n.startCounter("limited")
	n.awaitOutput("1 waiting", "state", "list")
	m.openGate("open")
	n.expectOutcome(holder, "^1$")
	n.expectOutcome(waiter, "^2$")
}

// A workflow that commits state gets a warning about a failed call, unless it has observed the
// failure.
func TestStateWarnsAboutUnobservedFailure(t *testing.T) {
	t.Parallel()
	slow(t)
	n := startStateMesh(t, 1).nodes[0]
	for observed, want := range map[string]bool{"true": false, "false": true} {
		run := n.startCounter("commits_after_failure", observed)
		n.expectOutcome(run, "^1$")
		if text := n.m.runDocumentJSON(n, run); strings.Contains(text, "although broken had failed") != want {
			t.Errorf("observed = %s: want a warning: %t\n%s", observed, want, text)
		}
	}
}

// An increment is applied exactly once, even if its run is interrupted or rerun.
func TestStateUpdatesExactlyOnce(t *testing.T) {
	t.Parallel()
	m := startStateMesh(t, 1)
	faulttest.NoRetry(t)
	n := m.nodes[0]
	for i, interruption := range []string{"crash", "suspend", "retry"} {
		n.expectOutcome(n.startCounter("interrupted", interruption), fmt.Sprintf("^%d$", i+1))
	}
	staleRun, current := n.startCounter("fails_once", "a"), n.startCounter("fails_once", "b")
	n.expectOutcome(staleRun, "failed with 4")
	n.expectOutcome(current, "failed with 4")
	n.expectCLI("", "runs", "rerun", current)
	n.expectFailure("changed by run "+current+" after this run read it", "runs", "rerun", staleRun)
	n.expectFailure("already committed state count", "runs", "rerun", current)
	n.expectCLI("^4\n$", "state", "get", "count")

	peeker := n.startCounter("peeks_twice", "peek")
	n.awaitOutput(`peek\(\) read state variable count`, "runs", "observations", peeker)
	n.expectCLI("^Set", "state", "set", "count", "10")
	m.openGate("peek")
	n.expectOutcome(peeker, `^\[4,10\]$`)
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
	m := startStateMesh(t, 1)
	n := m.nodes[0]
	n.expectCLI("^Set", "state", "set", "cursor", `{"page": 3, "since": "2026-01-31T00:00:00"}`)
	n.expectOutcome(n.startCounter("next_page"), `^"4 2026-02-01"$`)
	n.expectOutcome(n.startCounter("mutate"), `^\["kept"\]$`)
	n.expectOutcome(n.startCounter("grow", "100000"), `^\[100000,100000\]$`)
	n.expectOutcome(n.startCounter("grow", "100000"), `^\[200000,200000\]$`)
	for misuse, want := range map[string]string{
		"task": "only the workflow function can", "cache": "because it is cached", "handle": "cannot hold a handle", "size": "the maximum is 16 MiB",
		"checkpoint": "Set the state last", "deadlock": "could deadlock: .* has called this workflow",
	} {
		n.expectOutcome(n.startCounter("misuse", misuse), want)
	}
	n.expectFailure("has no value", "state", "get", "count")
	n.expectFailure("JSON cannot represent", "state", "set", "count", `{"blob": "`+payloadKey("a")+`", "format": "pickle", "bytes": 9}`)
	n.expectFailure("add --string", "state", "set", "count", "seven")
	n.expectCLI("^Set", "state", "set", "count", "--string", "seven")
	n.expectOutcome(n.startCounter("increment"), "'seven', which cannot be converted to int")
	n.expectCLI("^Set", "state", "set", "count", "null")
	n.expectCLI("^null\n$", "state", "get", "count")

	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", stateClient)
	python.Env = append(environment(), "COFLUX_HOST="+n.host(), "PYTHONPATH="+filepath.Join(repository(t), "pyexec", "sdk")+":"+m.code)
	if out, err := python.CombinedOutput(); err != nil {
		t.Errorf("the Python client failed: %v\n%s", err, out)
	}
}

// 'coflux fix' replays the values that the run read, and does not modify the mesh.
func TestStateWithFixCommand(t *testing.T) {
	t.Parallel()
	m := startStateMesh(t, 1)
	n := m.nodes[0]
	n.expectCLI("^Set", "state", "set", "cursor", `{"page": 3, "since": "2026-01-31T00:00:00"}`)
	n.expectOutcome(n.startCounter("grow", "100000"), "100000")
	run := n.startCounter("report")
	n.expectOutcome(run, "only on the node")
	n.expectCLI("^Deleted", "state", "delete", "cursor")
	n.expectCLI(`report returned \[4, 2026, 100000\]`, "fix", run, "--dir", m.code)
	n.expectFailure("has no value", "state", "get", "cursor")
}

// Values, their history and the protection against reruns survive archiving and a restore.
func TestStateInBackups(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startStateMesh(t, 1, "--archive-after", "1s")
	n := m.nodes[0]
	staleRun := n.startCounter("fails_once", "a")
	n.expectOutcome(staleRun, "failed with 1")
	committed := n.startCounter("increment")
	n.expectOutcome(committed, "^1$")
	n.expectOutcome(n.startCounter("grow", "100000"), "100000")
	await(t, waitTimeout, func() string {
		if m.packedRuns(n) < 3 {
			return "the runs are not archived"
		}
		return ""
	})
	// No run refers to the blobs of these values.
	for _, letter := range []string{"a", "b"} {
		n.expectCLI("^Set", "state", "set", "text", "--string", strings.Repeat(letter, 50_000))
	}
	backup := filepath.Join(t.TempDir(), "state.backup")
	n.expectCLI("^Saved", "backup", "save", backup)
	n.hardKill()

	restored := newStateMesh(t)
	n.expectCLI("^Restored", "backup", "restore", backup, "--data-dir", filepath.Join(restored.dir, "n1"))
	n = restored.add("--repo", "counters")
	restored.ready()
	n.expectCLI("^Resumed", "resume")
	n.expectOutcome(n.startCounter("grow", "1"), `^\[100001,100001\]$`)
	n.expectFailure("changed by run "+committed, "runs", "rerun", staleRun)
	n.expectFailure("already committed", "runs", "rerun", committed)
	for i, version := range document[client.State](n, "state", "history", "text").History {
		n.expectCLI(`^"`+[]string{"b", "a"}[i]+`+"$`, "blobs", "get", decode[client.Value](t, string(version.Content.Value)).Key)
	}
	n.expectCLI(`^"b+"\n$`, "state", "get", "text")
}

func TestStateInWebUI(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startStateMesh(t, 1)
	n := m.nodes[0]
	first := n.startCounter("increment")
	n.expectOutcome(first, "^1$")
	holder := n.startCounter("increment", "open")
	n.awaitOutput(holder, "state", "list")
	waiter := n.startCounter("increment")

	page := openTab(t, "http://"+n.host()+"/#/runs")
	page.call("Runtime.enable", nil)
	page.awaitText("increment")
	page.eval(`location.hash = "#/run/` + waiter + `"`)
	page.awaitText("is waiting for state count")
	page.eval(`location.hash = "#/state"`)
	page.awaitText("counters/increment ("+first+")", "Locked by "+holder+", 1 run waiting")
	page.eval(`document.querySelector("tbody th a").click()`)
	page.awaitText("History")
	set := func(text string) {
		page.eval(`(() => { const input = document.querySelector(".page form input"); input.value = ` + strconv.Quote(text) + `; input.dispatchEvent(new Event("input")); })()`)
		page.eval(`new Promise((resolve) => setTimeout(resolve)).then(() => document.querySelector(".page form button").click())`)
	}
	set("7")
	page.awaitText("is locked by run " + holder)
	m.openGate("open")
	page.awaitText("Not locked", "counters/increment ("+waiter+")")
	set("seven")
	page.awaitText("not valid JSON")
	page.eval(`window.confirm = (text) => { window.question = text; return true; }`)
	set("12345678901234567890")
	page.awaitText("by a user")
	page.awaitEval("true", `String(/since you began editing/.test(window.question))`)
	n.expectCLI("^12345678901234567890\n$", "state", "get", "count")
	page.eval(`document.querySelector(".page form button[type=button]").click()`)
	page.awaitText("There is no value", "deleted")
	if len(page.scriptErrors) > 0 {
		t.Errorf("script errors: %s", strings.Join(page.scriptErrors, "\n"))
	}
}

// TestStateUnderLeaderKills runs 50 increments concurrently, and kills the leader three times while
// they are in progress. Each number is returned exactly once.
func TestStateUnderLeaderKills(t *testing.T) {
	slow(t)
	t.Parallel()
	const increments = 50
	m := startStateMesh(t, 3)
	faulttest.NoRetry(t)
	var runs []string
	for i := range increments {
		runs = append(runs, m.nodes[i%3].startCounter("increment", "start", "0.2"))
	}
	m.openGate("start")
	for _, threshold := range []int64{3, 15, 30} {
		var current client.State
		await(t, 4*waitTimeout, func() string {
			doc, err := m.running()[0].client.State(t.Context(), m.workspace, "count")
			if current = doc.Value; err != nil || current.Current == nil || current.Current.Version < threshold {
				return fmt.Sprintf("the count has not reached %d: %s %v", threshold, doc.Raw, err)
			}
			return ""
		})
		leader := m.leader()
		leader.hardKill()
		t.Logf("killed the leader at %d, with %d runs waiting", current.Current.Version, current.Waiting)
		m.leader()
		leader.start()
		m.ready()
	}
	var got []int
	for _, run := range runs {
		r, err := awaitResult(t.Context(), m.nodes[0], m.workspace, run, 4*waitTimeout)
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
	for _, n := range m.nodes {
		n.expectCLI("^50\n$", "state", "get", "count")
	}
}
