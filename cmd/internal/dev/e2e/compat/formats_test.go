//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// TestFormats opens the data written by each commit in .ci/formats (../testdata/formats/make.py) and
// checks that it behaves as it did under that commit: finished runs are complete, in-flight runs
// resume, due runs start, and the options of unchanged code still apply. The values of NumPy,
// pandas and pydantic, the outboxes of SQLAlchemy and Django, and Celery tasks are checked only if
// COFLUX_TEST_PYTHON names an interpreter that has them.
func TestFormats(t *testing.T) {
	t.Parallel()
	for i := range e2e.NewestFormat(t) {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			t.Parallel()
			openFormat(t, i+1, formatArchive(i+1)).checkAll()
		})
	}
}

// TestFormatsWithFreshData repeats TestFormats with data that the previous release has just written.
// Webhook deliveries, desk runs, queued events and the idempotency keys of outbox rows expire, and sent
// code and pickles depend on the versions of Python and its libraries, so the committed data eventually
// stops showing that they survive an upgrade.
func TestFormatsWithFreshData(t *testing.T) {
	t.Parallel()
	number := e2e.NewestFormat(t)
	archive := filepath.Join(t.TempDir(), "data.tar.gz")
	writeData(t, buildPreviousRelease(t), number, archive)
	openFormat(t, number, archive).checkAll()
}

// checkAll runs all checks that apply to the format.
func (f *format) checkAll() {
	f.T.Helper()
	f.checkFinishedRuns()
	f.checkWaitingRuns()
	f.checkOptions()
	if f.number >= 2 {
		f.checkFormat2Features()
	}
	if f.number >= 3 {
		f.checkReplay()
		f.checkTriggers()
		f.checkCalendars()
		f.checkWebhooks()
		f.checkDesk()
	}
	if f.number >= 4 {
		f.checkState()
		f.checkEvents()
		f.checkStrictRuns()
		f.checkFeeds()
		f.checkValues()
		f.checkSentCode()
		f.checkTimers()
	}
	if f.number >= 5 {
		f.checkFormat5Features()
	}
	if f.number >= 6 {
		f.checkFormat6Features()
	}
	if f.number >= 7 {
		f.checkFormat7Features()
	}
	if f.number >= 8 {
		f.checkRunsInFlight()
		f.checkFormat8Features()
	}
	if f.number >= 9 {
		f.checkFormat9Features()
	}
}

// TestFormatsWithThreeNodes joins two new nodes to the node with the old data, and queries one of
// them.
func TestFormatsWithThreeNodes(t *testing.T) {
	// Not parallel: each node imports every fixture while the old runs resume. Several such meshes
	// starve two cores until leases expire, which abandons the runs that have no retries.
	for i := range e2e.NewestFormat(t) {
		t.Run(strconv.Itoa(i+1), func(t *testing.T) {
			f := openFormat(t, i+1, formatArchive(i+1))
			joinFlags := append([]string{"--secret-file", filepath.Join(f.queryNode.Dir, "mesh-secret")}, f.flags...)
			f.Add(joinFlags...)
			f.Add(append([]string{"--workspace", "quiet"}, joinFlags...)...)
			f.Workspace = "default"
			f.Ready()
			if out := f.coflux("-w", "quiet", "runs", "list"); !strings.Contains(out, "queued") {
				t.Errorf("a paused workspace started a run: %s", out)
			}
			f.coflux("-w", "quiet", "workspaces", "resume")
			f.awaitOutput("-w quiet runs result "+f.runs["quiet"], "at the second try")
			f.queryNode = f.Nodes[1]
			f.checkFinishedRuns()
			f.checkWaitingRuns()
			if f.number >= 3 {
				f.checkReplay()
				f.checkWebhooks()
			}
			if f.number >= 4 {
				f.checkState()
				f.checkEvents()
				f.checkStrictRuns()
				f.checkValues()
				f.checkSentCode()
			}
			if f.number >= 5 {
				f.checkFormat5Features()
			}
			if f.number >= 6 {
				f.checkFormat6Features()
			}
			if f.number >= 7 {
				f.checkFormat7Features()
			}
			if f.number >= 8 {
				f.checkFormat8Features()
			}
			if f.number >= 9 {
				f.checkFormat9Features()
			}
		})
	}
}

// format is a mesh that was started on old data, which determines the names of its fixtures.
type format struct {
	*e2e.Mesh
	number     int
	openedAt   time.Time
	queryNode  *e2e.Node
	effectsDir string
	mailbox    *mailbox          // from format 4 on
	runs       map[string]string // from written.json: run IDs by purpose, and a few secrets
	flags      []string
}

func openFormat(t *testing.T, number int, archive string) *format {
	t.Helper()
	lockFormat(t, number)
	f := &format{Mesh: e2e.NewMesh(t), number: number, openedAt: time.Now()}
	formatsDir := e2e.Testdata("formats")
	if out, err := exec.Command("tar", "-xzf", archive, "-C", f.Dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack the data of format %d (node/docs/development/recipes.md explains how to write it): %v: %s", number, err, out)
	}
	data, err := os.ReadFile(filepath.Join(f.Dir, "written.json"))
	if err == nil {
		err = json.Unmarshal(data, &f.runs)
	}
	if err == nil {
		err = os.Rename(filepath.Join(f.Dir, "one"), filepath.Join(f.Dir, "n1"))
	}
	if err != nil {
		t.Fatal(err)
	}
	f.effectsDir = filepath.Join(f.Dir, "notes")
	f.Env = []string{"PROMISE=" + f.effectsDir, "PYTHONPATH=" + filepath.Join(formatsDir, "opt_outs")}
	f.Env = append(f.Env, "PROMISE_FORMAT="+strconv.Itoa(number))
	f.flags = []string{"--path", filepath.Join(formatsDir, "code"), "--provides", "printer:yes", "--python", formatPython(), "--repo", "promise"}
	if number >= 2 {
		f.flags = append(f.flags, "--repo", "later")
	}
	if number >= 3 {
		f.flags = append(f.flags, "--repo", "replay", "--repo", "sources", "--concurrency", "16")
	}
	if number >= 4 {
		f.mailbox = startMailbox(t)
		f.Env = append(f.Env, f.mailbox.env...)
		f.flags = append(f.flags, "--repo", "journal", "--repo", "feeds", "--repo", "objects")
		if e2e.LibrariesPython() != "" {
			f.flags = append(f.flags, "--repo", "science")
		}
	}
	if number >= 5 {
		f.flags = append(f.flags, "--repo", "operations", "--repo", "bulk")
		if e2e.LibrariesPython() != "" {
			f.flags = append(f.flags, "--repo", "shipping")
		}
	}
	if number >= 6 {
		f.flags = append(f.flags, "--repo", "payments")
		f.checkStoredSchema(5)
	}
	if number >= 7 {
		f.flags = append(f.flags, "--repo", "refunds")
		f.checkStoredSchema(6)
	}
	if number >= 8 {
		f.flags = append(f.flags, "--repo", "accounts")
		f.checkStoredSchema(7)
	}
	if number >= 9 {
		f.flags = append(f.flags, "--repo", "warehouse")
		f.checkStoredSchema(8)
	}
	f.checkUpgradeRequirements()
	f.queryNode = f.Add(f.flags...)
	for i, flag := range f.flags {
		if flag == "--repo" { // on a busy machine, all imports together outlast one timeout
			f.queryNode.AwaitLog("serving module: module=(" + f.flags[i+1] + ") ")
		}
	}
	f.awaitOutput("manifests inspect", "promise")
	return f
}

// lockFormat prevents other tests on this machine from opening the same data until the test ends.
// All copies have the same node ID, and a starting node kills the Python processes that have its
// ID.
func lockFormat(t *testing.T, number int) {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(os.TempDir(), fmt.Sprintf("coflux-format-%d-%d.lock", number, os.Getuid())), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
}

// checkStoredSchema checks that the data had reached a schema number before this build opened it.
func (f *format) checkStoredSchema(want int) {
	f.T.Helper()
	dir, tables := f.T.TempDir(), state.New()
	f.Must(os.CopyFS(dir, os.DirFS(filepath.Join(f.Dir, "n1"))))
	offline, err := consensus.OpenOffline(dir, consensus.StoreMachine(tables), hclog.NewNullLogger())
	f.Must(err)
	offline.Close()
	if got := tables.View().StoredSchema(); got < want {
		f.T.Fatalf("the data has schema %d, want %d", got, want)
	}
}

// checkUpgradeRequirements checks the requirements that check-upgrade reports. In the first format,
// multi-machine meshes had no secret.
func (f *format) checkUpgradeRequirements() {
	f.T.Helper()
	instructions := "stop all nodes and workers"
	if f.number == e2e.NewestFormat(f.T) {
		instructions = "one machine at a time"
	}
	for _, tt := range []struct {
		args              []string
		firstFormatOutput string // expected output for the first format
		firstFormatStatus int
		laterFormatOutput string
	}{
		{[]string{"--data-dir", "n1"}, "(?s)before version 0.1.0.*no other nodes.*Workflow options are converted", 0,
			"(?s)written by .*version 0.*no other nodes"},
		{[]string{"--data-dir", "second", "--bind", "0.0.0.0", "--insecure"},
			"(?s)stop all nodes.*Before upgrading: the 2 nodes of this mesh need a shared secret.*coflux-node init", 1,
			instructions},
	} {
		want, status := tt.laterFormatOutput, 0
		if f.number == 1 {
			want, status = tt.firstFormatOutput, tt.firstFormatStatus
		}
		o := e2e.RunBinary(f.T, f.Dir, nil, e2e.WaitTimeout, "coflux-node", append([]string{"check-upgrade"}, tt.args...)...)
		if o.Status != status || !regexp.MustCompile(want).MatchString(o.Stdout) {
			f.T.Errorf("check-upgrade %v: %s, want status %d and %s", tt.args, o, status, want)
		}
	}
	// Only a mesh that cannot record failures repeats them.
	o := e2e.RunBinary(f.T, f.Dir, nil, e2e.WaitTimeout, "coflux-node", "check-upgrade", "--data-dir", "n1")
	_, warning, warned := strings.Cut(o.Stdout, "repeats the tasks that have failed")
	if f.number == 3 && !strings.Contains(warning, f.runs["interrupted"]) || f.number > 3 && warned {
		f.T.Errorf("check-upgrade has the wrong warning about durable runs: %s", o)
	}
	// These releases report other versions.
	release, ok := map[int]string{4: "0.2.0", 5: "0.3.0", 6: "0.4.0", 7: "0.5.0", 8: "0.6.0"}[f.number]
	if ok && !regexp.MustCompile(`written by version `+release+`[+.]`).MatchString(o.Stdout) {
		f.T.Errorf("check-upgrade does not recognize version %s: %s", release, o)
	}
}

// coflux returns the output of a command, even if it fails.
func (f *format) coflux(args ...string) string {
	f.T.Helper()
	o := e2e.RunBinary(f.T, f.Dir, nil, e2e.WaitTimeout, "coflux", append([]string{"--host", f.queryNode.Host()}, args...)...)
	return o.Stdout + o.Stderr
}

// AwaitOutput repeats a command until its output matches want.
func (f *format) awaitOutput(command, want string) {
	f.T.Helper()
	e2e.Await(f.T, e2e.WaitTimeout, func() string {
		if out := f.coflux(strings.Fields(command)...); !regexp.MustCompile(want).MatchString(out) {
			return command + " printed " + out + ", want " + want
		}
		return ""
	})
}

func (f *format) expectOutput(want string, args ...string) {
	f.T.Helper()
	if out := f.coflux(args...); !regexp.MustCompile(`(?s)` + want).MatchString(out) {
		f.T.Errorf("%s printed %s, want %s", strings.Join(args, " "), out, want)
	}
}

// timesRun returns how many times the named task has run, before and after the upgrade.
func (f *format) timesRun(name string) int {
	data, _ := os.ReadFile(filepath.Join(f.effectsDir, name))
	return len(data)
}

// checkFinishedRuns checks the runs that had finished, in archive files and in the tables.
func (f *format) checkFinishedRuns() {
	f.T.Helper()
	diskLimit := "there is no limit" // an upgrade deletes nothing
	if f.number >= 5 {
		diskLimit = `of at most 50\.0GiB`
	}
	f.awaitOutput("history", diskLimit)
	for _, storage := range []string{"archived ", "live "} {
		f.expectOutput(`"sum": 5,\s+"square": 16,\s+"text": "für alle",\s+"large": "`+strings.Repeat("x", 20_000)+`"`, "runs", "result", f.runs[storage+"finished"])
		f.expectOutput("It was 4 degrees.*printed by 4", "logs", f.runs[storage+"finished"])
		f.expectOutput("KeyError: 'planted'", "runs", "result", f.runs[storage+"failed"])
		var file struct{ Asset string }
		if err := json.Unmarshal([]byte(f.coflux("runs", "result", f.runs[storage+"file"])), &file); err != nil {
			f.T.Fatal(err)
		}
		dest := filepath.Join(f.T.TempDir(), "files")
		f.coflux("assets", "download", file.Asset, "--to", dest)
		if data, err := os.ReadFile(filepath.Join(dest, "report.txt")); string(data) != "four pages" {
			f.T.Errorf("the file contains %q, %v", data, err)
		}
	}
}

// checkWaitingRuns checks that the runs that were waiting can resume.
func (f *format) checkWaitingRuns() {
	f.T.Helper()
	f.awaitOutput("runs result "+f.runs["delayed"], "it was due")
	f.awaitOutput("runs result "+f.runs["tagged"], "printed")
	f.coflux("inputs", "respond", f.runs["asks"]+"/i1", `"yes"`)
	f.awaitOutput("runs result "+f.runs["asks"], `(?s)8,\s+"yes"`)
	if out := f.coflux("inputs", "list"); strings.Contains(out, f.runs["asks"]) {
		f.T.Errorf("the prompt was opened again: %s", out)
	}
	if err := os.WriteFile(filepath.Join(f.effectsDir, "open"), nil, 0o600); err != nil {
		f.T.Fatal(err)
	}
	f.awaitOutput("runs result "+f.runs["waits"], "done at last")
	f.expectOutput(f.runs["distant"]+` +promise/distant .* queued`, "runs", "list", "--workflow", "distant")
	f.expectOutput(f.runs["cancelled"]+` +promise/tagged .* cancelled`, "runs", "list", "--workflow", "tagged")
	if n := f.timesRun("add"); n != 3 {
		f.T.Errorf("the steps before the prompt ran %d times in total, want 3", n)
	}
}

// checkOptions starts workflows whose code has not changed and checks that their options still
// apply.
func (f *format) checkOptions() {
	f.T.Helper()
	f.expectOutput("at the second try", "submit", "--result", "promise/second")
	f.expectOutput("timeout|timed out", "submit", "--result", "promise/hurried")
	f.coflux("submit", "--no-wait", "promise/distant")
	f.expectOutput(`(promise/distant .* queued.*){2}`, "runs", "list", "--workflow", "distant")
	f.expectOutput(`"square": 16`, "submit", "--result", "promise/finished", "4")
	if n := f.timesRun("remembered"); n != 1 {
		f.T.Errorf("a cached task ran %d times", n)
	}
}

// checkFormat2Features checks the features that the first format did not have.
func (f *format) checkFormat2Features() {
	f.T.Helper()
	for _, storage := range []string{"archived ", "live "} {
		f.expectOutput(`^3\s+5\s+8\s*$`, "runs", "result", f.runs[storage+"numbers"])
	}
	f.awaitOutput("runs result "+f.runs["pages"], "7")
	f.expectOutput("13", "submit", "--result", "later/secret")
	f.expectOutput("the deployed one", "submit", "--result", "shipped/version")
	f.expectOutput(`later/every_minute .*paused +promise/second .* paused`, "schedules", "list")
	f.expectOutput(`warehouse +5 `, "concurrency", "list")
	f.expectOutput(`nobody +everywhere`, "alerts", "list")
}

// checkFormat5Features checks the features added in e7d9da17.
func (f *format) checkFormat5Features() {
	f.T.Helper()
	f.checkVariables()
	f.checkBackfills()
	f.checkKeptLimit()
	f.checkChains()
	f.checkCleanup()
	f.checkParts()
	f.checkExpiredValues()
	if e2e.LibrariesPython() != "" {
		f.checkOutboxes()
	}
}

// checkFormat6Features checks the features added in f4ae0209.
func (f *format) checkFormat6Features() {
	f.T.Helper()
	f.checkRunningOnceKey()
	f.checkEndedOnceKeys()
	f.checkReportedReferences()
	f.checkPool()
	if e2e.LibrariesPython() != "" {
		f.checkCeleryTasks()
	}
	f.checkScheduleLists()
	f.checkReminders()
}

// checkFormat7Features checks the features added in f643f01f.
func (f *format) checkFormat7Features() {
	f.T.Helper()
	f.checkGenerations()
	f.checkHeldCalls()
	f.checkReleasedRuns()
	f.checkDismissedFailures()
	f.checkRunEpochs()
	if e2e.LibrariesPython() != "" {
		f.checkSerialQueue()
	}
}
