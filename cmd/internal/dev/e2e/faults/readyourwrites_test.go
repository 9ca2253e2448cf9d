//go:build e2e

package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestReadYourWrites writes through one node and immediately reads through another, with a
// different client. An acknowledged write is visible everywhere.
func TestReadYourWrites(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	for range 3 {
		m.Add()
	}
	m.Ready()
	for round := range 12 { // each node, including the leader, takes each role several times
		clientAt := func(k int) *client.Client { return m.Nodes[(round+k*(1+round%2))%3].Client }
		if err := checkReadYourWrites(t.Context(), clientAt, fmt.Sprintf("space/%d", round)); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
	}
}

// checkReadYourWrites takes a workspace and one of its runs through their life cycle.
func checkReadYourWrites(ctx context.Context, clientAt func(int) *client.Client, name string) error {
	w, err := clientAt(0).CreateWorkspace(ctx, name, "")
	if err != nil {
		return err
	}
	workspaces, err := clientAt(1).Workspaces(ctx)
	if err != nil || workspaces.Value[w].Name != name {
		return fmt.Errorf("after creating the workspace: %v, %w", workspaces.Value, err)
	}
	manifests := map[string]map[string]client.Definition{"m": {"f": {Parameters: []client.Parameter{}, WaitFor: []int{}}}}
	if err := clientAt(2).RegisterManifests(ctx, w, manifests); err != nil {
		return err
	}
	if _, err := clientAt(0).Workflow(ctx, w, "m", "f"); err != nil {
		return fmt.Errorf("after registering the workflow: %w", err)
	}
	run, err := clientAt(1).Submit(ctx, client.SubmitRequest{WorkspaceID: w, Module: "m", Target: "f"})
	if err != nil {
		return err
	}
	if _, err := clientAt(2).Run(ctx, w, run.RunID); err != nil {
		return fmt.Errorf("after submitting the run: %w", err)
	}
	if queue, err := clientAt(0).Queue(ctx, w); err != nil || len(queue.Value) != 1 {
		return fmt.Errorf("after submitting the run, the queue contains %v, %w", queue.Value, err)
	}
	if err := clientAt(1).CancelExecution(ctx, w, run.ExecutionID, false); err != nil {
		return err
	}
	doc, err := clientAt(2).Run(ctx, w, run.RunID)
	if err != nil || doc.Value.Steps[run.StepID].Executions["1"].Result == nil {
		return fmt.Errorf("the cancelled run has no result, %w", err)
	}
	if _, err := clientAt(0).RerunStep(ctx, w, run.StepID); err != nil {
		return err
	}
	doc, err = clientAt(1).Run(ctx, w, run.RunID)
	if err != nil || doc.Value.Steps[run.StepID].Executions["2"] == nil {
		return fmt.Errorf("the rerun step has no second attempt, %w", err)
	}
	if err := clientAt(2).PauseWorkspace(ctx, w); err != nil {
		return err
	}
	if workspaces, err = clientAt(0).Workspaces(ctx); err != nil || workspaces.Value[w].State != "paused" {
		return fmt.Errorf("after the pause: %v, %w", workspaces.Value[w], err)
	}
	if err := clientAt(1).ArchiveWorkspace(ctx, w); err != nil {
		return err
	}
	if err := clientAt(2).ResumeWorkspace(ctx, w); !client.IsCode(err, client.CodeNotFound) {
		return fmt.Errorf("the archived workspace can be resumed: %v", err)
	}
	return nil
}

// TestWorkerInNewWorkspace creates a workspace through one node, attaches a worker to the second,
// submits through the third and reads through the first, without delays. As soon as a worker is up,
// its workflows can be submitted.
func TestWorkerInNewWorkspace(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	for range 3 {
		m.Add()
	}
	m.Ready()
	n1, n2, n3 := m.Nodes[0], m.Nodes[1], m.Nodes[2]
	n1.ExpectCLI(`^Created workspace 'fresh'\.\n$`, "workspaces", "create", "fresh")
	m.StartWorker(n2.Host(), "--workspace", "fresh")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if log, _ := os.ReadFile(filepath.Join(m.Dir, "worker.log")); !strings.Contains(string(log), "worker is up") {
			return "the worker has not logged that it is up"
		}
		return ""
	})
	run := n3.ExpectCLI(`^R\w+\n$`, "submit", "-w", "fresh", "flows/parent", `"new"`, `""`)
	n1.ExpectCLI(`^\["new", "new.1"\]\n$`, "runs", "result", "-w", "fresh", run)
}

// A worker serves its fast modules first, but reports that it is up only when the slow ones are
// registered too.
func TestWorkerReadyAfterSlowestModule(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	gate := filepath.Join(m.Dir, "imported")
	m.Write("late.py", fmt.Sprintf(`import os, time
from coflux import workflow

while not os.path.exists(%q):
    time.sleep(0.05)

@workflow()
def flow():
    return 1
`, gate))
	m.StartWorker(n.Host(), "--workspace", "fresh", "late")
	isUp := func() bool {
		log, _ := os.ReadFile(filepath.Join(m.Dir, "worker.log"))
		return strings.Contains(string(log), "worker is up")
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		all, _ := n.Client.Workspaces(t.Context())
		for id, w := range all.Value {
			if _, err := n.Client.Workflow(t.Context(), id, "flows", "parent"); w.Name == "fresh" && err == nil {
				return ""
			}
		}
		return "the fast module is not registered"
	})
	n.ExpectCLI(`^R\w+\n$`, "submit", "-w", "fresh", "flows/parent", `"new"`, `""`)
	if isUp() {
		t.Error("the worker reported that it is up while still importing a module")
	}
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if !isUp() {
			return "the worker has not logged that it is up"
		}
		return ""
	})
	n.ExpectCLI(`^R\w+\n$`, "submit", "-w", "fresh", "late/flow")
}
