//go:build e2e

package compat

import (
	"bufio"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func needLibraries(t *testing.T) {
	t.Helper()
	if e2e.LibrariesPython() == "" {
		t.Skip("set COFLUX_TEST_PYTHON to an interpreter with NumPy and pandas")
	}
}

const layoutsSecret = "correct-horse-battery"

// startLayoutsNode starts a node of the given program that serves ../testdata/layouts.py.
func startLayoutsNode(t *testing.T, program string, args ...string) (*e2e.Mesh, *e2e.Node) {
	t.Helper()
	source, err := os.ReadFile(e2e.Testdata("layouts.py"))
	if err != nil {
		t.Fatal(err)
	}
	m := e2e.NewMesh(t)
	m.Program = program
	m.Write("layouts.py", string(source))
	n := m.Add(append([]string{"--repo", "layouts", "--python", formatPython()}, args...)...)
	m.Ready()
	if err := n.Client.SetSecret(t.Context(), m.Workspace, "TOKEN", layoutsSecret); err != nil {
		t.Fatal(err)
	}
	return m, n
}

// expectIntact checks the value of a Python expression, which is evaluated with the package of p.
func expectIntact(n *e2e.Node, p programs, expression string) {
	n.Mesh.T.Helper()
	cmd := exec.CommandContext(n.Mesh.T.Context(), formatPython(), "-B", "-c", "import coflux, layouts, pickle; assert layouts.is_intact("+expression+")")
	cmd.Dir, cmd.Env = n.Mesh.Code, append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+p.sdk())
	if out, err := cmd.CombinedOutput(); err != nil {
		n.Mesh.T.Errorf("%s: %v\n%s", expression, err, out)
	}
}

func clientResult(run string) string { return "coflux.Client().run('" + run + "').result()" }

// expectCompletePickles checks that each document of a run has the blobKey of its complete result.
func expectCompletePickles(n *e2e.Node, run string) {
	m := n.Mesh
	get := func(path, header, value string) string {
		r, err := http.NewRequestWithContext(m.T.Context(), http.MethodGet, "http://"+n.Host()+path, nil)
		m.Must(err)
		r.Header.Set(header, value)
		resp, err := m.Transport.RoundTrip(r)
		m.Must(err)
		defer resp.Body.Close()
		lines := bufio.NewScanner(resp.Body)
		for lines.Scan() && !strings.Contains(lines.Text(), "blobKey") {
		}
		return lines.Text()
	}
	topic := "/topics/workspaces/" + m.Workspace + "/runs/" + run
	for _, c := range []struct {
		doc    string
		copied bool
	}{
		{get(topic, "Accept", "*/*"), true},
		{get("/api/await_run?workspaceId="+m.Workspace+"&runId="+run, "Accept", "*/*"), true},
		{get(topic, "Coflux-Joined-Keys", "true"), false},
		{get(topic, "Accept", "text/event-stream"), false},
		{e2e.Compact(n.ExpectCLI("", "runs", "inspect", run, "-o", "json")), false},
	} {
		match := regexp.MustCompile(`"blobKey":"(.*?)".*?"size":(\d+)`).FindStringSubmatch(c.doc)
		if match == nil || (len(match[1]) == 64) != c.copied {
			m.T.Fatalf("want the hash as the key: %v, got %s", c.copied, c.doc)
		}
		file := filepath.Join(m.Code, "complete")
		n.ExpectCLI("", "blobs", "get", match[1], "-o", file) // verifies the hash
		if info, err := os.Stat(file); err != nil || strconv.FormatInt(info.Size(), 10) != match[2] {
			m.T.Errorf("want %s bytes, got %v (%v)", match[2], info, err)
		}
		expectIntact(n, programs{source: e2e.Source()}, "pickle.load(open('complete', 'rb'))")
	}
}

// TestLayouts downloads a value with parts from the archive, repairs an argument that shares objects,
// and searches the disk for a secret that such arguments contained.
func TestLayouts(t *testing.T) {
	t.Parallel()
	needLibraries(t)
	m, n := startLayoutsNode(t, filepath.Join(e2e.Bin, "coflux-node"), "--archive-after", "1s")
	current := programs{source: e2e.Source()}
	made := n.RunLayouts("make")
	n.ExpectParts(made, true)
	expectIntact(n, current, clientResult(n.RunLayouts("with_secret"))+"[1].content")

	broken := n.SubmitLayouts("broken")
	if _, err := m.Result(n, broken, e2e.WaitTimeout); err != nil {
		t.Fatal(err)
	}
	if o := n.CLI("runs", "repair", broken+":2", "--arg", "1=7", "--yes"); o.Status != 0 || !strings.Contains(o.Stderr, "keep the old objects") {
		t.Errorf("want a repair with a warning: %s", o)
	}
	n.ExpectCLI(`"old"`, "runs", "result", broken)

	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 2 {
			return "the runs are not archived"
		}
		return ""
	})
	shown := e2e.Decode[struct {
		Blob  string
		Bytes int
	}](t, n.ExpectCLI("", "runs", "result", made))
	if shown.Bytes>>20 != 2 {
		t.Errorf("the value is shown with %d bytes, want 2 MiB", shown.Bytes)
	}
	n.ExpectCLI("", "blobs", "get", shown.Blob, "-o", filepath.Join(m.Code, "download"))
	expectIntact(n, current, "pickle.load(open('download', 'rb'))")
	expectCompletePickles(n, made)
	for _, part := range []string{strings.Repeat("0", 64), "x"} {
		if o := n.CLI("blobs", "get", part+shown.Blob[64:]); !strings.Contains(o.Stderr, "blob not found") {
			t.Errorf("with the missing part %s: %s", part, o)
		}
	}

	n.GracefulStop()
	for path, content := range m.Files() {
		if strings.Contains(content, layoutsSecret) {
			t.Errorf("%s contains the secret", path)
		}
	}
}
