package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/internal/localmesh"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit"
)

// readmeExample returns the first Python example in README.md.
func readmeExample(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../README.md")
	match := regexp.MustCompile("(?s)```python\n(.*?)```").FindSubmatch(text)
	if match == nil {
		t.Fatalf("README.md has no example: %v", err)
	}
	return string(match[1])
}

func TestReadmeExampleMatchesItsFile(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("../../examples/sales.py")
	if err != nil {
		t.Fatal(err)
	}
	code := func(text string) []string { // without blank lines, and the comment or docstring at the top
		return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })[1:]
	}
	if diff := cmp.Diff(code(string(file)), code(readmeExample(t))); diff != "" {
		t.Errorf("the examples differ (-examples/sales.py +README.md): %s", diff)
	}
}

// randintGate is appended to the example. Without changing its functions, it blocks fetch until the
// file "open" exists, and makes the result predictable.
const randintGate = `
import pathlib, random, time

def randint(low, high):
    pathlib.Path(__file__).with_name("waiting").touch()
    while not pathlib.Path(__file__).with_name("open").exists():
        time.sleep(0.02)
    return high

random.randint = randint
random.random = lambda: 0.5
`

// The README promises that any machine may die. This test kills the one that matters most: it is
// the leader, has accepted the submission, and is running the workflow and its tasks.
func TestReadmeExampleSurvivesFailover(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Minute
	ctx, dir := t.Context(), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, text string) { must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	write("sales.py", readmeExample(t)+randintGate)
	mesh, err := localmesh.Start(localmesh.Config{Nodes: 3, Path: []string{dir}, Repos: []string{"sales"}, Required: []string{"sales"}, Temporary: true})
	must(err)
	defer func() {
		for _, n := range mesh.Nodes {
			if t.Failed() {
				t.Logf("log of %s:\n%s", n.Name, n.Tail(20))
			}
		}
		must(mesh.Stop(context.Background(), false))
	}()
	must(mesh.Ready(ctx, timeout))
	for _, n := range mesh.Nodes {
		testkit.Eventually(t, timeout, n.Name+" knows that all nodes vote", func() bool {
			nodes, err := n.Client.Nodes(ctx)
			return err == nil && nodes.Value.Survives == 1
		})
	}
	workspace, err := mesh.WorkspaceID(ctx)
	must(err)
	leader, survivor, err := mesh.Leader(ctx)
	must(err)

	// While the other nodes are drained, all work is assigned to the leader.
	drainOthers := func(undo bool) {
		for _, n := range mesh.Nodes {
			if n != leader {
				must(leader.Client.DrainNode(ctx, n.Name, undo))
			}
		}
	}
	drainOthers(false)
	submitted, err := leader.Client.Submit(ctx, client.SubmitRequest{WorkspaceID: workspace, Module: "sales", Target: "report", Arguments: []string{"4"}})
	must(err)
	testkit.Eventually(t, timeout, "fetch is running", func() bool {
		_, err := os.Stat(filepath.Join(dir, "waiting"))
		return err == nil
	})
	drainOthers(true)
	must(leader.Signal(syscall.SIGKILL))
	<-leader.Done()
	write("open", "")

	testkit.Eventually(t, timeout, "the run has ended", func() bool {
		awaited, err := survivor.Client.AwaitRun(ctx, workspace, submitted.RunID, time.Second)
		return err == nil && awaited.Done
	})
	result := strings.Join(strings.Fields(run(t, survivor.HTTP, "runs", "result", submitted.RunID)), "")
	if want := `{"0":100,"1":100,"2":100,"3":100}`; result != want {
		t.Errorf("the result is %s, want %s", result, want)
	}
	finished, err := survivor.Client.Run(ctx, workspace, submitted.RunID)
	must(err)
	first := finished.Value.Steps[submitted.StepID].Executions["1"]
	if *first.Node != leader.Name || first.Result.Type != "abandoned" {
		t.Errorf("the first attempt ended on %s with %s, want it abandoned on %s", *first.Node, first.Result.Raw, leader.Name)
	}
}
