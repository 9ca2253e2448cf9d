//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// versionsMesh has one suspended run on each old version of testdata/versions.py.
type versionsMesh struct {
	deployedMesh
	runs map[int]string // by version
}

func startVersionsMesh(t *testing.T, versions int) versionsMesh {
	m := versionsMesh{deployedMesh{Mesh: e2e.NewMesh(t)}, map[int]string{}}
	m.first = m.Add()
	m.Ready()
	m.first.ExpectCLI(``, "env", "set", "GATES="+m.Code)
	for version := 1; version <= versions; version++ {
		m.deployVersion(version)
		m.runs[version] = e2e.SubmitNoWait(m.first, "shop/trial")
		m.awaitAttempts(version, 2) // the next deploy would move a queued run
		if version%50 == 10 {
			t.Logf("%d versions: %+v", version, countResources(m.first))
		}
	}
	m.deployVersion(versions + 1)
	return m
}

func (m versionsMesh) project(version, tasks int) string {
	source, err := os.ReadFile(e2e.Testdata("versions.py"))
	m.Must(err)
	for i := range tasks {
		source = fmt.Appendf(source, "@coflux.task()\ndef process_the_invoices_of_the_customers_in_region_%d(): pass\n", i)
	}
	return m.WriteProject("shop", map[string]string{
		"shop.py":        strings.Replace(string(source), "VERSION = 0", fmt.Sprint("VERSION = ", version), 1),
		"config.py":      "import os\ndef setup(): os.environ['SET_UP'] = os.environ['RELEASE']\n",
		"pyproject.toml": "[tool.coflux]\nmodules = [\"shop\"]\nsetup = \"config:setup\"\npackages = false\n",
	})
}

// releaseOf returns the variable of a version. It changes with every third deploy.
func releaseOf(version int) int { return (version - 1) / 3 }

func (m versionsMesh) deployVersion(version int) {
	if version%3 == 1 {
		m.first.ExpectCLI(``, "env", "set", fmt.Sprint("RELEASE=", releaseOf(version)))
	}
	if m.first.ExpectCLI(``, "deploy", m.project(version, 200)); m.T.Failed() {
		m.T.FailNow()
	}
}

func (m versionsMesh) awaitAttempts(version, want int) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		run := m.runs[version]
		if got := len(m.Document(m.first, run).Steps[run+":1"].Executions); got < want {
			return fmt.Sprintf("the run of version %d has %d attempts, want %d", version, got, want)
		}
		return ""
	})
}

func (m versionsMesh) wake(version int, where string) {
	m.first.ExpectCLI(``, "events", "send", fmt.Sprint("wake:", version), `"`+where+`"`)
}

func (m versionsMesh) expectOwnCode(version int) {
	m.T.Helper()
	_, err := m.Result(m.first, m.runs[version], e2e.WaitTimeout+time.Duration(len(m.runs))*5*time.Second)
	m.Must(err)
	m.first.ExpectResult(m.runs[version], fmt.Sprintf("[%d,%d,%[2]d]", version, releaseOf(version)))
}

func countImports(n *e2e.Node) int {
	log, err := os.ReadFile(n.Log)
	n.Mesh.Must(err)
	return strings.Count(string(log), "serving deployed code")
}

func awaitLoadedAtMost(n *e2e.Node, want int) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, time.Minute+e2e.WaitTimeout, func() string {
		if dirs, _ := os.ReadDir(filepath.Join(n.Dir, "scratch", "deployed")); len(dirs) > want {
			return fmt.Sprintf("%s has %d versions loaded, want at most %d", n.Name, len(dirs), want)
		}
		return ""
	})
}

func TestManyVersionsInUse(t *testing.T) {
	t.Parallel()
	versions, isSlow := 12, os.Getenv("COFLUX_SLOW") != ""
	if isSlow {
		versions = 300
	}
	m := startVersionsMesh(t, versions)
	n := m.first
	awaitLoadedAtMost(n, 1)
	n.HardKill()
	before := countImports(n)
	n.ServesModules = true
	n.Start()
	m.Ready()
	n.ExpectCLI(`wake:1`, "why", m.runs[1])
	for i := range 3 {
		m.wake(1, "again")
		m.awaitAttempts(1, 3+i)
	}
	n.AwaitOutput(`"n1": ?""`, "deployments", "-o", "json")
	if imports := countImports(n) - before; imports != 2 {
		t.Errorf("%d imports since the restart, want one of the current version and one of the first", imports)
	}
	n.ExpectCLI(`restores`, "rollback", "shop", "--to", "2", "--move-started=false")

	m.Add().ServesModules = true
	m.Add().ServesModules = true
	m.Ready()
	for _, joined := range m.Others(n) {
		if imports := countImports(joined); imports > 3 { // the replay of the log may stall
			t.Errorf("%s has imported %d versions while it joined", joined.Name, imports)
		}
	}
	m.LaunchWorker(n.Host(), "worker.log", "--deployed", "--provides", "worker")
	m.startLauncher(m.writePool("local", ""), "launcher.log")
	for version := range m.runs {
		m.wake(version, []string{"worker", "pool", "node"}[min(version%10, 2)])
	}
	for version := range m.runs {
		m.expectOwnCode(version)
	}
	awaitZero(t, n)
	m.deployVersion(versions + 2)
	if doc, err := n.Client.Deployments(t.Context(), m.Workspace); err != nil || len(doc.Value["shop"].Versions) != 6 {
		t.Errorf("%d versions remain: %v", len(doc.Value["shop"].Versions), err)
	}
	for _, n := range m.Nodes {
		if isSlow {
			awaitLoadedAtMost(n, 1)
		}
		t.Logf("%s in the end: %d imports, %+v", n.Name, countImports(n), countResources(n))
	}
}

// Runs wait behind a limit until some of their versions have been unloaded again, and can no longer
// be imported.
func TestOldVersionsThatCannotBeImported(t *testing.T) {
	t.Parallel()
	m := startVersionsMesh(t, 6)
	n := m.first
	n.ExpectCLI(``, "concurrency", "set", "trials", "0")
	for version := range m.runs {
		m.wake(version, "node")
	}
	for version, run := range m.runs {
		n.AwaitMention("was set to 0", "why", run)
		m.Write(fmt.Sprint("broken-", version), "")
	}
	awaitLoadedAtMost(n, 5)
	n.ExpectCLI(``, "concurrency", "clear", "trials")
	n.AwaitMention("the database is gone", "deployments", "-o", "json")
	n.ExpectCLI(`(?s)the database is gone.*runs move --queued --search version:shop@`, "deployments", "inspect", "shop")
	n.ExpectOutput(1, "queued runs need version", "doctor")
	for version := range m.runs {
		m.Must(os.Remove(filepath.Join(m.Code, fmt.Sprint("broken-", version))))
	}
	for version := range m.runs {
		m.expectOwnCode(version)
	}
}

func TestTooManyTargetsAreReported(t *testing.T) {
	t.Parallel()
	m := startVersionsMesh(t, 1)
	const reason = "too many tasks and workflows"
	if out := m.first.CLI("deploy", m.project(3, 6000)); !strings.Contains(out.String(), reason) {
		t.Errorf("the deploy does not report the refusal: %s", out)
	}
	m.first.ExpectOutput(1, reason, "doctor")
	m.wake(1, "node")
	m.expectOwnCode(1)
	m.first.ExpectCLI(`restores`, "rollback", "shop")
}
