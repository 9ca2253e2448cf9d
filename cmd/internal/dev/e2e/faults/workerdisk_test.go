//go:build e2e

package faults

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const workerDiskFlows = retentionFlows + `
import os

# No row refers to its upload until the gate opens.
@coflux.workflow
def uploader(letter):
    path = pathlib.Path(__file__).with_name("upload")
    path.write_bytes(letter.encode() * 2**20)
    context = coflux._execution._context.execution()
    context.channel.wait(context.link.start("upload_blob", {"source_path": str(path)}))
    await_gate("uploader")

@coflux.workflow
def logger(letter):
    coflux.log_info("{data}", data=letter.encode() * 2**20)

@coflux.task
def frame(i):
    return os.urandom(8 << 20)

@coflux.task
def measure(handle):
    return len(handle.result())

@coflux.workflow
def frames(count):
    await_gate("frames")
    return sum(measure(frame.submit(i)) for i in range(count)) >> 20
`

func TestWorkerValuesAreReclaimed(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("kept.py", workerDiskFlows)
	for range 3 {
		m.Add()
	}
	m.Ready()
	n := m.Nodes[1]
	m.LaunchWorker(n.Host(), "worker.log", "--path", m.Code, "--register", "--concurrency", "2", "kept")
	awaitWorkerLog(m, "worker is up")
	submitDetached(n, "kept/uploader", "u")
	awaitPath(t, filepath.Join(m.Code, "uploader.waiting"))
	m.AwaitValue(n, submitDetached(n, "kept/logger", "l"))
	runPayload(n, "k")
	runs := []string{runPayload(n, "u"), runPayload(n, "x"), runPayload(n, "x")} // the second x is only held
	n.ExpectCLI("3 runs deleted", append([]string{"runs", "delete", "--yes"}, runs...)...)
	awaitReclaimed(m, "x")
	for _, letter := range []string{"u", "l", "k"} {
		if copies := payloadCopies(m, letter); copies < 2 {
			t.Errorf("payload %s has %d copies", letter, copies)
		}
	}
}

func awaitWorkerLog(m *e2e.Mesh, text string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if log, _ := os.ReadFile(filepath.Join(m.Dir, "worker.log")); !strings.Contains(string(log), text) {
			return "the worker has not logged " + text + ":\n" + string(log)
		}
		return ""
	})
}

func TestWorkerWithSmallDisk(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	mountSmallDisk(m, "small", 160)
	disk := &e2e.Node{Mesh: m, Dir: filepath.Join(m.Dir, "small")}
	m.Write("kept.py", workerDiskFlows)
	m.Add()
	m.Ready()
	n := m.Nodes[0]
	expectWaiting := func(run string) {
		t.Helper()
		n.AwaitOutput("disk of worker w is full", "why", run)
		if o := n.CLI("doctor"); o.Status != 1 || !strings.Contains(o.Stdout, "disk of worker w is full") {
			t.Error(o)
		}
	}

	fillDisk(disk, 15<<20)
	worker := e2e.Launch(t, filepath.Join(m.Dir, "worker.log"), m.Dir,
		[]string{filepath.Join(e2e.Bin, "coflux"), "--host", n.Host(), "worker", "--name", "w", "--path", m.Code, "--register", "kept"}, "TMPDIR="+disk.Dir)
	t.Cleanup(func() { worker.Kill(t) })
	awaitWorkerLog(m, "the disk is full")
	awaitWorkerLog(m, "worker is up")
	run := submitDetached(n, "kept/frames", "25")
	expectWaiting(run)
	freeDisk(disk)
	awaitPath(t, filepath.Join(m.Code, "frames.waiting"))

	fillDisk(disk, 1<<20) // while the workflow is running
	n.AwaitOutput("draining", "sessions", "list", "-o", "json")
	m.Write("frames", "")
	expectWaiting(run)
	freeDisk(disk)
	n.ExpectResult(run, "200")
}
