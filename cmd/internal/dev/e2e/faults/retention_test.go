//go:build e2e

package faults

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const retentionFlows = `
import pathlib, time
import coflux

def await_gate(name):
    here = pathlib.Path(__file__).parent
    (here / (name + ".waiting")).touch()
    while not (here / name).exists():
        time.sleep(0.05)

@coflux.workflow
def payload(letter):
    print("personal data of", letter)
    return letter.encode() * 2**20

# It must outlast 'runs delete', which waits for its node for longer than the short lease.
@coflux.workflow(requires={"node": "n3"}, lease="5m")
def late(letter):
    time.sleep(8)  # until the lease has been extended
    await_gate("late")
    return letter.encode() * 2**20
`

const retentionNotebook = `
import coflux, kept, operator
with coflux.Executor() as pool:
    assert pool.submit(operator.mul, b"n", 2**20).result() == b"n" * 2**20
    kept.await_gate("notebook")
    assert pool.submit(bytes.upper, b"n" * 2**20).result() == b"N" * 2**20
`

func submitDetached(n *e2e.Node, args ...string) (run string) {
	n.Mesh.T.Helper()
	_, run, _ = strings.Cut(n.ExpectCLI("run: ", append([]string{"submit", "--no-wait"}, args...)...), "run: ")
	return strings.TrimRight(run, ").\n")
}

func runPayload(n *e2e.Node, letter string) (run string) {
	n.Mesh.T.Helper()
	run = submitDetached(n, "kept/payload", letter)
	n.Mesh.AwaitValue(n, run)
	return run
}

// payloadCopies returns the number of nodes that store a payload.
func payloadCopies(m *e2e.Mesh, letter string) (copies int) {
	for _, n := range m.Nodes {
		if _, err := os.Stat(blobFile(n, e2e.PayloadKey(letter))); err == nil {
			copies++
		}
	}
	return copies
}

func awaitReclaimed(m *e2e.Mesh, letter string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.ReclaimTimeout, func() string {
		if payloadCopies(m, letter) > 0 {
			return "payload " + letter + " is still stored"
		}
		return ""
	})
}

func awaitPath(t *testing.T, path string) {
	t.Helper()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if _, err := os.Stat(path); err != nil {
			return err.Error()
		}
		return ""
	})
}

// Deleted runs share their values with a notebook, an upload, and a task that returns while its node
// is cut off.
func TestValuesInUseSurviveDeletion(t *testing.T) {
	if e2e.LibrariesPython() == "" {
		t.Skip("needs COFLUX_TEST_PYTHON with cloudpickle")
	}
	vnet := e2e.NewVirtualNetwork(t, 3)
	m := e2e.NewMesh(t)
	m.Write("kept.py", retentionFlows)
	secret := filepath.Join(m.Dir, "n1", "mesh-secret")
	for i, join := range []string{"--new-mesh", "--secret-file=" + secret, "--secret-file=" + secret} {
		m.AddAt(vnet.IP(i), vnet.Namespace(i), "--repo", "flows", "--repo", "kept", "--insecure", "--bind", vnet.IP(i), join)
		awaitPath(t, secret)
	}
	m.Ready()
	n1, n2 := m.Nodes[0], m.Nodes[1]
	m.Write("upload", strings.Repeat("u", 1<<20))
	n2.ExpectCLI(e2e.PayloadKey("u"), "blobs", "put", filepath.Join(m.Code, "upload"))
	n2.HardKill()
	n2.Start()
	m.Ready()
	runs := []string{runPayload(n1, "n"), runPayload(n1, "u"), runPayload(n1, "p"), runPayload(n1, "x")}

	sdk := e2e.Source("pyexec/sdk")
	notebook := exec.CommandContext(t.Context(), e2e.LibrariesPython(), "-B", "-c", retentionNotebook)
	notebook.Dir, notebook.Env, notebook.Stderr = m.Code, append(e2e.Environment(), "COFLUX_HOST=http://"+n1.Host(), "PYTHONPATH="+sdk), t.Output()
	if err := notebook.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = notebook.Wait() })
	late := submitDetached(n1, "--retries", "2", "kept/late", "p")
	awaitPath(t, filepath.Join(m.Code, "notebook.waiting"))
	awaitPath(t, filepath.Join(m.Code, "late.waiting"))
	if o := n2.CLI("runs", "delete", "--yes", late); o.Status != 1 || !strings.Contains(o.Stderr, "has not finished") {
		t.Error(o)
	}
	if o := n2.CLI("runs", "delete", runs[0]); o.Status != 2 || !strings.Contains(o.Stderr, "--yes") {
		t.Error(o)
	}

	setLinkState(vnet, 2, "down")
	m.Write("late", "")
	e2e.Await(t, e2e.WaitTimeout, func() string { // n3 may have been the leader
		if o := n2.CLI(append([]string{"runs", "delete", "--yes"}, runs...)...); o.Status != 0 {
			return o.String()
		}
		if o := n2.CLI("history"); !strings.Contains(o.Stderr, "is offline") {
			return o.String()
		}
		return ""
	})
	setLinkState(vnet, 2, "up")
	awaitReclaimed(m, "x")
	m.AwaitValue(n1, late)
	for _, letter := range []string{"n", "u", "p"} {
		if copies := payloadCopies(m, letter); copies < 2 {
			t.Errorf("payload %s has %d copies", letter, copies)
		}
	}
	m.Write("notebook", "")
	if err := notebook.Wait(); err != nil {
		t.Error(err)
	}
	n1.ExpectCLI("delete_runs.*"+runs[3], "audit")
	e2e.Await(t, e2e.ReclaimTimeout, func() string {
		segments, _ := filepath.Glob(filepath.Join(m.Dir, "n?", "journal", "*", "*.log"))
		for _, file := range segments {
			if content, _ := os.ReadFile(file); bytes.Contains(content, []byte("personal data")) {
				return file + " has a line of a deleted run"
			}
		}
		return ""
	})
}

func TestDiskLimitFreesFullDisks(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("kept.py", retentionFlows)
	for _, name := range []string{"n1", "n2", "n3"} {
		mountSmallDisk(m, name, 128)
		m.Add("--repo", "flows", "--repo", "kept", "--disk-reserve", "61M")
	}
	m.Ready()
	n := m.Nodes[1]
	deleted, expired, newest := runPayload(n, "a"), runPayload(n, "b"), runPayload(n, "c")
	n.ExpectCLI(`(?s)use 3.0MiB of at most 1.0GiB.*kept/payload +3 +3.0MiB.*`+newest, "history")
	n.ExpectCLI("", "history", "set", "--keep-values", "1d", "--workflow", "kept/payload")
	n.ExpectOutput(2, "no current workflow", "history", "set", "--keep-values", "1d", "--workflow", "kept/paylod")
	n.ExpectCLI("keepValuesMs=86400000.*workflow=kept/payload", "audit")
	for _, n := range m.Nodes {
		fillDisk(n, 24<<20)
	}
	n.ExpectCLI("1 run deleted. 1.0MiB", "runs", "delete", "--yes", deleted)
	n.ExpectOutput(2, "(?s)--yes.*removes 1.0MiB", "history", "set", "--keep-disk", "1500K")
	n.ExpectOutput(2, "(?s)--yes.*whole run", "history", "set", "--keep-runs", "1")
	n.ExpectCLI("removes 1.0MiB", "history", "set", "--keep-disk", "1500K", "--archive-after", "1s", "--yes")
	awaitReclaimed(m, "a")
	awaitReclaimed(m, "b")
	for _, n := range m.Nodes {
		freeDisk(n)
	}
	n.ExpectCLI(e2e.PayloadKey("c"), "runs", "result", newest)
	n.ExpectCLI("large values expired", "runs", "inspect", expired)
	for _, command := range []string{"result", "rerun"} {
		e2e.Await(t, e2e.WaitTimeout, func() string { // until the leader has seen the free space
			if o := n.CLI("runs", command, expired); o.Status == 0 || !strings.Contains(o.Stderr, "expired") {
				return o.String()
			}
			return ""
		})
	}
}
