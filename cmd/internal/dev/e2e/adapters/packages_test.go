//go:build e2e

package adapters

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/google/go-cmp/cmp"
)

// publishedPackages lists the packages installed from the registry, which programs written for
// Coflux 0.11 and 0.12 use. The tests only run them and never read their source.
var publishedPackages = []string{"coflux>=0.11,<0.12", "coflux>=0.12,<0.13"}

// TestPackages runs one script with each package that tasks may use: our embedded package, our
// package installed from its directory and driven like any other adapter, the published packages,
// and all of them together in one mesh.
func TestPackages(t *testing.T) {
	t.Parallel()
	source := e2e.Source("pyexec/sdk")
	adapter := func(venv string) []string { return []string{"--adapter", venv + "/bin/python3,-m,coflux"} }
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		runScript(t, nil)
	})
	t.Run("installed", func(t *testing.T) {
		t.Parallel()
		venv := install(t, source)
		checkSameFiles(t, filepath.Join(source, "coflux"), venv)
		runScript(t, adapter(venv))
		checkAdapterReadsParts(t, adapter(venv))
	})
	t.Run("published", func(t *testing.T) {
		t.Parallel()
		nodes := [][]string{nil}
		for _, version := range publishedPackages {
			flags := adapter(install(t, version))
			runScript(t, flags)
			checkAdapterReadsParts(t, flags)
			nodes = append(nodes, flags)
		}
		runScript(t, nodes...)
	})
}

// TestPackagesOfProjects follows node/docs/deploy.md: two deployments with conflicting packages
// share a node and a run.
func TestPackagesOfProjects(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(e2e.Source("node/docs/deploy.md"))
	if err != nil {
		t.Fatal(err)
	}
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	env := []string{"COFLUX_HOST=" + n.Host(), "PATH=" + os.Getenv("PATH") + ":" + install(t, "uv") + "/bin"}
	example := regexp.MustCompile("(?s)```python\n(# (\\w+)/(\\S+), where requirements.txt has (\\S+)\n.*?)```")
	for _, match := range example.FindAllStringSubmatch(string(page), -1) {
		code, project, file, requirement := match[1], match[2], match[3], match[4]
		dir := m.WriteProject(project, map[string]string{file: code, "requirements.txt": requirement})
		if o := e2e.RunBinary(t, m.Dir, env, e2e.WaitTimeout, "coflux", "deploy", dir); o.Status != 0 {
			t.Fatalf("deploy %s: %s", project, o)
		}
	}
	n.ExpectCLI(`(?s)"scored with": ?"21.3".*"offered with": ?"24.2"`, "submit", "offers/offer", "ann", "--result")
}

// install creates a virtual environment with the package.
func install(t *testing.T, requirement string) string {
	t.Helper()
	venv := filepath.Join(t.TempDir(), "venv")
	if out, err := exec.Command("python3", "-m", "venv", venv).CombinedOutput(); err != nil {
		t.Fatalf("python3 -m venv: %v\n%s", err, out)
	}
	if out, err := pip(venv, "install", requirement); err != nil {
		t.Fatalf("pip install %s: %v\n%s", requirement, err, out)
	}
	return venv
}

func pip(venv string, args ...string) ([]byte, error) {
	return exec.Command(venv+"/bin/python3", append([]string{"-m", "pip", "--disable-pip-version-check", "-q"}, args...)...).CombinedOutput()
}

// checkSameFiles compares the package's source directory with the installed files.
func checkSameFiles(t *testing.T, source, venv string) {
	t.Helper()
	installed, _ := filepath.Glob(venv + "/lib/python3*/site-packages/coflux")
	if len(installed) != 1 {
		t.Fatalf("the package is installed in %v", installed)
	}
	for _, dir := range []string{source, installed[0]} {
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			if entry.Name() == "__pycache__" {
				continue
			}
			a, _ := os.ReadFile(filepath.Join(source, entry.Name()))
			b, _ := os.ReadFile(filepath.Join(installed[0], entry.Name()))
			if !bytes.Equal(a, b) {
				t.Errorf("%s differs between the source directory and the installed package", entry.Name())
			}
		}
	}
}

// runScript runs the script in a mesh with one node for each list of extra flags.
func runScript(t *testing.T, nodes ...[]string) *e2e.Mesh {
	t.Helper()
	m := e2e.NewMesh(t)
	script, err := os.ReadFile("testdata/script.py")
	if err != nil {
		t.Fatal(err)
	}
	m.Write("script.py", string(script))
	for _, flags := range nodes {
		m.Add(append([]string{"--repo", "script"}, flags...)...)
	}
	m.Ready()
	runs := 1
	if len(nodes) > 1 {
		runs = 3 // so that calls between the packages go both ways
	}
	for range runs {
		checkScript(m, m.Nodes[0])
	}
	return m
}

// startResponder answers or dismisses prompts, according to their titles, until the returned
// function is called.
func startResponder(m *e2e.Mesh, n *e2e.Node) (stop func()) {
	ctx, cancel := context.WithCancel(m.T.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			doc, _ := n.Client.Inputs(ctx, m.Workspace)
			for id, in := range doc.Value {
				if in.Title != nil && *in.Title == "dismiss" {
					_ = n.Client.DismissInput(ctx, id)
				} else {
					_ = n.Client.RespondInput(ctx, id, json.RawMessage(`{"n": 1.5}`))
				}
			}
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

func checkScript(m *e2e.Mesh, n *e2e.Node) {
	m.T.Helper()
	start := time.Now()
	defer startResponder(m, n)()
	o := e2e.RunBinary(m.T, m.Dir, []string{"COFLUX_HOST=" + n.Host()}, 5*time.Minute, "coflux", "workflow.run", "script", "script")
	if o.Status != 0 {
		m.T.Fatalf("%v: %s", n.Args, o)
	}
	run := strings.TrimSpace(o.Stdout)
	var got, want map[string]any
	result := e2e.Document[struct{ Value struct{ Data, Key string } }](n, "runs", "result", run)
	data := result.Value.Data
	if result.Value.Key != "" { // a JSON string, stored as a blob
		if err := json.Unmarshal([]byte(n.ExpectCLI("", "blobs", "get", result.Value.Key)), &data); err != nil {
			m.T.Error(err)
		}
	}
	if err := json.Unmarshal([]byte(data), &got); err != nil {
		m.T.Errorf("%v: the script returned %q", n.Args, data)
	}
	expected, err := os.ReadFile("testdata/script.json")
	if err != nil {
		m.T.Fatal(err)
	}
	if err := json.Unmarshal(expected, &want); err != nil {
		m.T.Fatal(err)
	}
	if text, _ := got["crash"].(string); strings.HasPrefix(text, "ExecutionCrashed: ") { // as Coflux 0.12 reports it
		got["crash"] = want["crash"]
	}
	if diff := cmp.Diff(want, got); diff != "" {
		m.T.Errorf("%v: %s", n.Args, diff)
	}
	for _, line := range []string{`STDOUT +printed`, `STDOUT +twice`, `STDERR +to stderr`, `INFO +logged \[1, "two"\]`, `WARN +beside \{"blob": "[0-9a-f]+", "format": "bytes", "bytes": 5\} "?largelarge`, `STDERR +raw`} {
		e2e.Await(m.T, e2e.WaitTimeout, func() string { // lines may arrive shortly after the result
			if o := n.CLI("logs", run); !regexp.MustCompile(`(?m)` + line).MatchString(o.Stdout) {
				return "the log does not contain " + line + ":\n" + o.String()
			}
			return ""
		})
	}
	m.T.Logf("the script took %s with %v", time.Since(start).Round(time.Millisecond), n.Args[len(n.Args)-2:])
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
	m := e2e.NewMesh(t)
	m.Write("layouts.py", adapterPartsModule)
	n := m.Add("--repo", "layouts", "--provides", "role:writer")
	m.Ready()
	m.Add(append([]string{"--repo", "layouts", "--provides", "role:reader"}, flags...)...)
	run := n.RunLayouts("write")
	n.ExpectCLI("true", "runs", "result", run)
	n.ExpectParts(run, true)
}
