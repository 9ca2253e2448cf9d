package e2e

import (
	"bufio"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func needLibraries(t *testing.T) {
	t.Helper()
	if librariesPython() == "" {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with NumPy and pandas")
	}
}

const layoutsSecret = "correct-horse-battery"

// startLayoutsNode starts a node of the given program that serves testdata/layouts.py.
func startLayoutsNode(t *testing.T, program string, args ...string) (*mesh, *node) {
	t.Helper()
	source, err := os.ReadFile("testdata/layouts.py")
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	m.program = program
	m.write("layouts.py", string(source))
	n := m.add(append([]string{"--repo", "layouts", "--python", formatPython()}, args...)...)
	m.ready()
	if err := n.client.SetSecret(t.Context(), m.workspace, "TOKEN", layoutsSecret); err != nil {
		t.Fatal(err)
	}
	return m, n
}

// submitLayouts submits a workflow of layouts.py, and returns the ID of its run.
func (n *node) submitLayouts(target string, args ...string) string {
	n.m.t.Helper()
	return document[struct{ RunID string }](n, append([]string{"submit", "layouts/" + target, "--no-wait"}, args...)...).RunID
}

// runLayouts is like submitLayouts, but waits until the run has succeeded.
func (n *node) runLayouts(target string, args ...string) string {
	n.m.t.Helper()
	run := n.submitLayouts(target, args...)
	n.m.awaitValue(n, run)
	return run
}

// expectIntact checks the value of a Python expression, which is evaluated with the package of p.
func (n *node) expectIntact(p programs, expression string) {
	n.m.t.Helper()
	cmd := exec.CommandContext(n.m.t.Context(), formatPython(), "-B", "-c", "import coflux, layouts, pickle; assert layouts.is_intact("+expression+")")
	cmd.Dir, cmd.Env = n.m.code, append(environment(), "COFLUX_HOST="+n.host(), "PYTHONPATH="+p.sdk())
	if out, err := cmd.CombinedOutput(); err != nil {
		n.m.t.Errorf("%s: %v\n%s", expression, err, out)
	}
}

func clientResult(run string) string { return "coflux.Client().run('" + run + "').result()" }

// awaitLayouts waits until GET /api/value_formats reports want.
func (n *node) awaitLayouts(want bool) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		resp, err := (&http.Client{Transport: n.m.transport}).Get("http://" + n.host() + "/api/value_formats")
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); compact(string(body)) != `{"layouts":`+strconv.FormatBool(want)+`}` {
			return "the formats are " + string(body)
		}
		return ""
	})
}

// expectParts checks whether a value of a run has parts.
func (n *node) expectParts(run string, want bool) {
	n.m.t.Helper()
	if doc := n.m.runDocumentJSON(n, run); strings.Contains(doc, `"parts"`) != want {
		n.m.t.Errorf("want parts: %v, got %s", want, doc)
	}
}

// expectCompletePickles checks that each document of a run has the blobKey of its complete result.
func (n *node) expectCompletePickles(run string) {
	m := n.m
	get := func(path, header, value string) string {
		r, err := http.NewRequestWithContext(m.t.Context(), http.MethodGet, "http://"+n.host()+path, nil)
		m.must(err)
		r.Header.Set(header, value)
		resp, err := m.transport.RoundTrip(r)
		m.must(err)
		defer resp.Body.Close()
		lines := bufio.NewScanner(resp.Body)
		for lines.Scan() && !strings.Contains(lines.Text(), "blobKey") {
		}
		return lines.Text()
	}
	topic := "/topics/workspaces/" + m.workspace + "/runs/" + run
	for _, c := range []struct {
		doc    string
		copied bool
	}{
		{get(topic, "Accept", "*/*"), true},
		{get("/api/await_run?workspaceId="+m.workspace+"&runId="+run, "Accept", "*/*"), true},
		{get(topic, "Coflux-Joined-Keys", "true"), false},
		{get(topic, "Accept", "text/event-stream"), false},
		{compact(n.expectCLI("", "runs", "inspect", run, "-o", "json")), false},
	} {
		match := regexp.MustCompile(`"blobKey":"(.*?)".*?"size":(\d+)`).FindStringSubmatch(c.doc)
		if match == nil || (len(match[1]) == 64) != c.copied {
			m.t.Fatalf("want the key of a copy: %v, got %s", c.copied, c.doc)
		}
		file := filepath.Join(m.code, "complete")
		n.expectCLI("", "blobs", "get", match[1], "-o", file) // verifies the hash of a copy
		if info, err := os.Stat(file); err != nil || strconv.FormatInt(info.Size(), 10) != match[2] {
			m.t.Errorf("want %s bytes, got %v (%v)", match[2], info, err)
		}
		n.expectIntact(programs{source: repository(m.t)}, "pickle.load(open('complete', 'rb'))")
	}
}

// TestLayouts downloads a value with parts from the archive, repairs an argument that shares objects,
// and searches the disk for a secret that such arguments contained.
func TestLayouts(t *testing.T) {
	t.Parallel()
	slow(t)
	needLibraries(t)
	m, n := startLayoutsNode(t, filepath.Join(bin, "coflux-node"), "--archive-after", "1s")
	current := programs{source: repository(t)}
	made := n.runLayouts("make")
	n.expectParts(made, true)
	n.expectIntact(current, clientResult(n.runLayouts("with_secret"))+"[1].content")

	broken := n.submitLayouts("broken")
	if _, err := m.result(n, broken, waitTimeout); err != nil {
		t.Fatal(err)
	}
	if o := n.cli("runs", "repair", broken+":2", "--arg", "1=7", "--yes"); o.status != 0 || !strings.Contains(o.stderr, "keep the old objects") {
		t.Errorf("want a repair with a warning: %s", o)
	}
	n.expectCLI(`"old"`, "runs", "result", broken)

	await(t, waitTimeout, func() string {
		if m.packedRuns(n) < 2 {
			return "the runs are not archived"
		}
		return ""
	})
	shown := decode[struct {
		Blob  string
		Bytes int
	}](t, n.expectCLI("", "runs", "result", made))
	if shown.Bytes>>20 != 2 {
		t.Errorf("the value is shown with %d bytes, want 2 MiB", shown.Bytes)
	}
	n.expectCLI("", "blobs", "get", shown.Blob, "-o", filepath.Join(m.code, "download"))
	n.expectIntact(current, "pickle.load(open('download', 'rb'))")
	n.expectCompletePickles(made)
	for _, part := range []string{strings.Repeat("0", 64), "x"} {
		if o := n.cli("blobs", "get", part+shown.Blob[64:]); !strings.Contains(o.stderr, "blob not found") {
			t.Errorf("with the missing part %s: %s", part, o)
		}
	}

	n.gracefulStop()
	for path, content := range m.files() {
		if strings.Contains(content, layoutsSecret) {
			t.Errorf("%s contains the secret", path)
		}
	}
}

// TestLayoutsWithOlderVersion upgrades a node of the last version without layouts, and then uses it
// with a client, a worker and a node of that version.
func TestLayoutsWithOlderVersion(t *testing.T) {
	t.Parallel()
	slow(t)
	needLibraries(t)
	old := buildCommit(t, baseline(t)[from71f8ef24])
	m, n := startLayoutsNode(t, old.node())
	inFlight := n.submitLayouts("compare", `"first"`)
	m.awaitStart("first")
	n.hardKill()
	n.program = filepath.Join(bin, "coflux-node")
	n.start()
	m.ready()
	n.awaitLayouts(true)
	n.hardKill() // the run may have resumed before the upgrade was recorded
	m.openGate("first")
	n.start()
	m.ready()
	m.awaitValue(n, inFlight)
	calls := decode[int](t, n.expectCLI("", "runs", "result", inFlight))
	n.expectParts(n.runLayouts("compare", `""`), true)
	counts := map[string]int{}
	for _, e := range m.effects() {
		counts[e.Token]++
	}
	if counts["cached"] != calls || counts["recorded"] != 2*calls {
		t.Errorf("two runs of %d calls each had the effects %v", calls, counts)
	}

	n.expectIntact(old, clientResult(n.runLayouts("make")))
	n.expectIntact(old, clientResult(n.runLayouts("with_secret"))+"[1].content")

	queued := n.submitLayouts("to_reader")
	m.awaitStart("submitted")
	argv := []string{old.client(), "--host", n.host(), "worker", "--path", m.code, "--python", formatPython(), "--provides", "reader", "layouts"}
	worker := launch(t, filepath.Join(m.dir, "worker.log"), m.dir, argv, "TMPDIR="+t.TempDir())
	t.Cleanup(func() { worker.kill(t) })
	m.awaitValue(n, queued)
	n.expectCLI("true", "runs", "result", queued)
	n.expectParts(queued, true)
	if doc := m.runDocumentJSON(n, queued); !strings.Contains(doc, "runs an older version") {
		t.Errorf("no warning about the shared objects: %s", doc)
	}
	n.awaitLayouts(false)
	worker.signal(t, syscall.SIGTERM)
	n.awaitLayouts(true)

	m.add() // it can join, because the schema number has not changed
	n.awaitLayouts(false)
	n.expectParts(n.runLayouts("make"), false)
}

const adapterPartsModule = `
from coflux import task, workflow

class Box:
    def __init__(self):
        self.content = b"x" * (2 << 20)

@task(requires={"role": "reader"})
def read(boxes):
    return boxes[0] is boxes[1] and boxes[0].content == Box().content

@workflow(requires={"role": "writer"})
def write():
    return read([Box()] * 2)
`

// checkAdapterReadsParts passes a value with parts to a node that has the given adapter flags.
func checkAdapterReadsParts(t *testing.T, flags []string) {
	t.Helper()
	m := newMesh(t)
	m.write("layouts.py", adapterPartsModule)
	n := m.add("--repo", "layouts", "--provides", "role:writer")
	m.ready()
	m.add(append([]string{"--repo", "layouts", "--provides", "role:reader"}, flags...)...)
	run := n.runLayouts("write")
	n.expectCLI("true", "runs", "result", run)
	n.expectParts(run, true)
}
