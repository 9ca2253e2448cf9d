//go:build e2e

package portable

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func flows(t *testing.T) string {
	text, err := os.ReadFile("testdata/flows.py")
	must(t, err)
	return string(text)
}

// startNode starts a node that serves testdata/flows.py.
func startNode(t *testing.T, args ...string) *e2e.Node {
	m := e2e.NewMesh(t)
	m.Write("flows.py", flows(t))
	n := m.Add(append([]string{"--repo", "flows"}, args...)...)
	m.Ready()
	return n
}

// submit starts a workflow whose argument is a directory for its notes.
func submit(t *testing.T, n *e2e.Node, workflow string) (run, notes string) {
	notes = t.TempDir()
	return e2e.SubmitNoWait(n, "flows/"+workflow, notes), notes
}

// awaitNote returns the process ID that a function has written to a note.
func awaitNote(t *testing.T, notes, name string) (pid int) {
	t.Helper()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		text, _ := os.ReadFile(filepath.Join(notes, name))
		if pid, _ = strconv.Atoi(string(text)); pid == 0 {
			return "no function has written the note " + name
		}
		return ""
	})
	return pid
}

func TestCalls(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, c := range []struct{ workflow, want string }{
		{"is_portable", "true"},
		{"reuses_process", "true"},
		{"replaces_process_with_child", "true"},
		{"shares_process", "true"},
		{"batched_map", "4950"},
		{"retried", "3"},
		{"large_value", "3000000"},
		{"process_pool", "[0, 1, 4]"},
		{"ignores_stray_signal", "true"},
	} {
		t.Run(c.workflow, func(*testing.T) { n.ExpectResult(e2e.SubmitNoWait(n, "flows/"+c.workflow), c.want) })
	}
}

func TestInterruption(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, c := range []struct {
		workflow string
		// The note "ended" is written by a finally block or a signal handler, and "child" by a subprocess.
		hasChild, timesOut bool
	}{
		{workflow: "sleeping"},
		{workflow: "awaiting"},
		{workflow: "with_threads"},
		{workflow: "with_subprocess", hasChild: true},
		{workflow: "with_fork", hasChild: true},
		{workflow: "with_sigterm_handler"},
		{workflow: "blocking_shared_loop"},
		{workflow: "with_cleanup"},
		{workflow: "timing_out", hasChild: true, timesOut: true},
	} {
		t.Run(c.workflow, func(t *testing.T) {
			run, notes := submit(t, n, c.workflow)
			awaitNote(t, notes, "started")
			if c.timesOut {
				n.AwaitFailure(run, `(?i)timeout|timed out`)
			} else {
				n.ExpectCLI(``, "runs", "cancel", run)
			}
			awaitNote(t, notes, "ended")
			if c.hasChild {
				awaitExit(t, awaitNote(t, notes, "child"))
			}
		})
	}
}

func TestDurableWaitSurvivesCrash(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	var runs []string
	for _, workflow := range []string{"asking", "asking_async"} {
		run, notes := submit(t, n, workflow)
		awaitExit(t, awaitNote(t, notes, "started"))
		runs = append(runs, run)
	}
	for workflow, obstacle := range map[string]string{"asking_with_file": "an open file", "asking_with_child": "a subprocess"} {
		run, _ := submit(t, n, workflow)
		n.AwaitMention("it has "+obstacle, "logs", run)
		runs = append(runs, run)
	}
	n.HardKill()
	n.Start()
	n.Mesh.Ready()
	for _, run := range runs {
		n.ExpectCLI(``, "inputs", "respond", n.AwaitPrompt(run), "true")
		n.ExpectResult(run, "true")
	}
}

// The process gets a signal to export its span before it is terminated.
func TestSuspendedWorkflowExportsSpan(t *testing.T) {
	t.Parallel()
	if exec.Command(e2e.LibrariesPython(), "-c", "import opentelemetry.sdk").Run() != nil {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with opentelemetry-sdk")
	}
	code, err := filepath.Abs("testdata")
	must(t, err)
	m, notes := e2e.NewMesh(t), t.TempDir()
	n := m.Add("--python", e2e.LibrariesPython(), "--path", code, "--repo", "traced")
	m.Ready()
	e2e.SubmitNoWait(n, "traced/suspended", notes)
	awaitNote(t, notes, "stopped")
}

func TestLimits(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--limit", "memory=2G")
	n.AwaitLog(`(--limit memory does not apply)`)
	n.AwaitFailure(e2e.SubmitNoWait(n, "flows/spinning"), `CPU`)

	run := e2e.SubmitNoWait(n, "flows/over_memory_limit")
	n.ExpectResult(run, "100000000")
	n.AwaitMention("The memory limit of flows.over_memory_limit does not apply", "logs", run)
}

func TestDoctorListsWhatIsNotEnforced(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.AwaitMention("for development only", "doctor")
	n.AwaitMention("memory limits", "doctor")
}

func TestRefusedOptions(t *testing.T) {
	t.Parallel()
	for option, want := range map[string]string{
		"--bind=0.0.0.0":  "is not a loopback address",
		"--run-as=nobody": "only a node on Linux",
	} {
		dir, port := t.TempDir(), e2e.FreePorts(t)
		o := e2e.RunBinary(t, dir, nil, e2e.WaitTimeout, "coflux-node", option, "--data-dir", filepath.Join(dir, "data"),
			"--http-port", strconv.Itoa(port), "--gossip-port", strconv.Itoa(port+1), "--peer-port", strconv.Itoa(port+2))
		if o.Status == 0 || !strings.Contains(o.Stderr, want) {
			t.Errorf("%s: want an error with %q, got %s", option, want, o)
		}
	}
}
