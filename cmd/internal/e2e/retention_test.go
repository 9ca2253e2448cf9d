package e2e

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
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

@coflux.workflow(requires={"node": "n3"})
def late(letter):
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

// reclaimTimeout covers several rounds of garbage collection on a busy machine.
const reclaimTimeout = 6 * time.Minute

func payloadKey(letter string) string {
	return fmt.Sprintf("%x", sha256.Sum256(bytes.Repeat([]byte(letter), 1<<20)))
}

func (n *node) submitDetached(args ...string) (run string) {
	n.m.t.Helper()
	_, run, _ = strings.Cut(n.expectCLI("run: ", append([]string{"submit", "--no-wait"}, args...)...), "run: ")
	return strings.TrimRight(run, ").\n")
}

func (n *node) runPayload(letter string) (run string) {
	n.m.t.Helper()
	run = n.submitDetached("kept/payload", letter)
	n.m.awaitValue(n, run)
	return run
}

// payloadCopies returns the number of nodes that store a payload.
func (m *mesh) payloadCopies(letter string) (copies int) {
	for _, n := range m.nodes {
		if _, err := os.Stat(n.blobFile(payloadKey(letter))); err == nil {
			copies++
		}
	}
	return copies
}

func (m *mesh) awaitReclaimed(letter string) {
	m.t.Helper()
	await(m.t, reclaimTimeout, func() string {
		if m.payloadCopies(letter) > 0 {
			return "payload " + letter + " is still stored"
		}
		return ""
	})
}

func awaitPath(t *testing.T, path string) {
	t.Helper()
	await(t, waitTimeout, func() string {
		if _, err := os.Stat(path); err != nil {
			return err.Error()
		}
		return ""
	})
}

// Deleted runs share their values with a notebook, an upload, and a task that returns while its node
// is cut off.
func TestValuesInUseSurviveDeletion(t *testing.T) {
	slow(t)
	if librariesPython() == "" {
		t.Skip("needs COFLUX_TEST_PYTHON with cloudpickle")
	}
	vnet := newVirtualNetwork(t, 3)
	m := newMesh(t)
	m.write("kept.py", retentionFlows)
	secret := filepath.Join(m.dir, "n1", "mesh-secret")
	for i, join := range []string{"--new-mesh", "--secret-file=" + secret, "--secret-file=" + secret} {
		m.addAt(vnet.ip(i), vnet.ns(i), "--repo", "flows", "--repo", "kept", "--insecure", "--bind", vnet.ip(i), join)
		awaitPath(t, secret)
	}
	m.ready()
	n1, n2 := m.nodes[0], m.nodes[1]
	m.write("upload", strings.Repeat("u", 1<<20))
	n2.expectCLI(payloadKey("u"), "blobs", "put", filepath.Join(m.code, "upload"))
	n2.hardKill()
	n2.start()
	m.ready()
	runs := []string{n1.runPayload("n"), n1.runPayload("u"), n1.runPayload("p"), n1.runPayload("x")}

	sdk, _ := filepath.Abs("../../../pyexec/sdk")
	notebook := exec.CommandContext(t.Context(), librariesPython(), "-B", "-c", retentionNotebook)
	notebook.Dir, notebook.Env, notebook.Stderr = m.code, append(environment(), "COFLUX_HOST=http://"+n1.host(), "PYTHONPATH="+sdk), t.Output()
	if err := notebook.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = notebook.Wait() })
	late := n1.submitDetached("--retries", "2", "kept/late", "p")
	awaitPath(t, filepath.Join(m.code, "notebook.waiting"))
	awaitPath(t, filepath.Join(m.code, "late.waiting"))
	if o := n2.cli("runs", "delete", "--yes", late); o.status != 1 || !strings.Contains(o.stderr, "has not finished") {
		t.Error(o)
	}
	if o := n2.cli("runs", "delete", runs[0]); o.status != 2 || !strings.Contains(o.stderr, "--yes") {
		t.Error(o)
	}

	vnet.setLinkState(2, "down")
	m.write("late", "")
	await(t, waitTimeout, func() string { // n3 may have been the leader
		if o := n2.cli(append([]string{"runs", "delete", "--yes"}, runs...)...); o.status != 0 {
			return o.String()
		}
		if o := n2.cli("history"); !strings.Contains(o.stderr, "is offline") {
			return o.String()
		}
		return ""
	})
	vnet.setLinkState(2, "up")
	m.awaitReclaimed("x")
	m.awaitValue(n1, late)
	for _, letter := range []string{"n", "u", "p"} {
		if copies := m.payloadCopies(letter); copies < 2 {
			t.Errorf("payload %s has %d copies", letter, copies)
		}
	}
	m.write("notebook", "")
	if err := notebook.Wait(); err != nil {
		t.Error(err)
	}
	n1.expectCLI("delete_runs.*"+runs[3], "audit")
	await(t, reclaimTimeout, func() string {
		segments, _ := filepath.Glob(filepath.Join(m.dir, "n?", "journal", "*", "*.log"))
		for _, file := range segments {
			if content, _ := os.ReadFile(file); bytes.Contains(content, []byte("personal data")) {
				return file + " has a line of a deleted run"
			}
		}
		return ""
	})
}

func TestDiskLimitFreesFullDisks(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("kept.py", retentionFlows)
	for _, name := range []string{"n1", "n2", "n3"} {
		m.mountSmallDisk(name, 128)
		m.add("--repo", "flows", "--repo", "kept", "--disk-reserve", "64M")
	}
	m.ready()
	n := m.nodes[1]
	deleted, expired, newest := n.runPayload("a"), n.runPayload("b"), n.runPayload("c")
	n.expectCLI(`(?s)use 3.0MiB of at most 1.0GiB.*kept/payload +3 +3.0MiB.*`+newest, "history")
	for workflow, warns := range map[string]bool{"kept/payload": false, "kept/paylod": true} {
		if o := n.cli("history", "set", "--keep-values", "1d", "--workflow", workflow); o.status != 0 || strings.Contains(o.stderr, "no current workflow") != warns {
			t.Error(o)
		}
	}
	n.expectCLI("keepValuesMs=86400000.*workflow=kept/payload", "audit")
	for _, n := range m.nodes {
		n.fillDisk(24 << 20)
	}
	n.expectCLI("1 run deleted. 1.0MiB", "runs", "delete", "--yes", deleted)
	n.expectCLI("remove 1.0MiB", "history", "set", "--keep-disk", "1500K", "--archive-after", "1s")
	m.awaitReclaimed("a")
	m.awaitReclaimed("b")
	for _, n := range m.nodes {
		n.freeDisk()
	}
	n.expectCLI(payloadKey("c"), "runs", "result", newest)
	n.expectCLI("large values expired", "runs", "inspect", expired)
	for _, command := range []string{"result", "rerun"} {
		await(t, waitTimeout, func() string { // until the leader has seen the free space
			if o := n.cli("runs", command, expired); o.status == 0 || !strings.Contains(o.stderr, "expired") {
				return o.String()
			}
			return ""
		})
	}
}
