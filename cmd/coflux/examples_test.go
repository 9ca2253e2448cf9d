package main

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// The examples in the documentation run on a node and return the results that their annotations
// specify.
func TestExamplesInDocs(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	all, _ := examples(t)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "documents"), 0o700); err != nil { // one package starts faster than many modules
		t.Fatal(err)
	}
	for i, e := range all {
		if err := os.WriteFile(filepath.Join(dir, "documents", e.module+".py"), []byte(e.code), 0o600); err != nil {
			t.Fatal(err)
		}
		all[i].module = "documents." + e.module
	}
	runExamples(t, all, "--path", dir, "--repo", "documents")
}

// TestExamples runs the repository's examples. COFLUX_TEST_PYTHON names an interpreter with the
// packages that some of them need.
func TestExamples(t *testing.T) {
	t.Parallel()
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("slow test; set COFLUX_SLOW=1 to run it")
	}
	python := os.Getenv("COFLUX_TEST_PYTHON")
	if python == "" {
		python = "python3"
	}
	all := []example{
		{module: "approval", workflow: "refund", arguments: []string{"Joe", "250"}, answer: json.RawMessage("true"), want: "Joe gets 250 €"},
		{module: "order", workflow: "place", arguments: []string{"chair", "4"}, want: "4 x chair is on its way"},
	}
	if err := exec.CommandContext(t.Context(), python, "-c", "import matplotlib, pandas, sklearn").Run(); err == nil {
		all = append(all,
			example{module: "etl", workflow: "report", arguments: []string{"3"}, want: map[string]any{"name": "sales", "files": 1.0}},
			example{module: "sweep", workflow: "best", want: map[string]any{"C": 10.0, "gamma": 0.01}})
	} else {
		t.Log("skipping the etl and sweep examples: matplotlib, pandas or scikit-learn is not installed")
	}
	args := []string{"--path", "../../examples", "--python", python}
	for _, e := range all {
		args = append(args, "--repo", e.module)
	}
	runExamples(t, all, args...)
}

// runExamples runs the examples concurrently on one node.
func runExamples(t *testing.T, all []example, args ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dev, out, errs := clitest.PlainApp()
	exitCode := make(chan int, 1)
	go func() { exitCode <- execute(ctx, dev, append([]string{"dev"}, args...)) }()
	host := waitForHost(t, exitCode, out, errs)
	t.Run("run", func(t *testing.T) {
		for _, e := range all {
			t.Run(e.module, func(t *testing.T) {
				t.Parallel()
				e.run(t, host)
			})
		}
	})
	cancel()
	if code := <-exitCode; code != 0 {
		t.Errorf("status %d: %s", code, errs.String())
	}
}

func (e example) run(t *testing.T, host string) {
	a, _, _ := clitest.PlainApp()
	a.Opts.Host, a.Opts.Workspace = host, "default"
	c, workspace, err := a.Workspace(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	submit := &workflows.SubmitOptions{Flags: cli.NewFlagSet("submit")}
	submitted, err := submit.SubmitStepwise(t.Context(), c, workspace, e.module, e.workflow, e.arguments)
	if err != nil {
		t.Fatalf("%s: %v", e.location, err)
	}
	for {
		got, err := c.AwaitRun(t.Context(), workspace, submitted.RunID, runs.InitialPollTimeout)
		if err != nil {
			t.Fatalf("%s: %v", e.location, err)
		}
		for _, question := range got.Questions {
			if err := c.RespondInput(t.Context(), question, e.answer); err != nil {
				t.Fatalf("%s: %v", e.location, err)
			}
		}
		if !got.Done {
			continue
		}
		text, err := runs.FormatResult(t.Context(), a, c, got.Result)
		var value any
		if err != nil || json.Unmarshal([]byte(text), &value) != nil {
			t.Fatalf("%s: %s %v", e.location, text, err)
		}
		if diff := cmp.Diff(e.want, filterToExpectedKeys(e.want, value)); diff != "" {
			t.Errorf("%s: result mismatch (-want +got): %s", e.location, diff)
		}
		return
	}
}

// filterToExpectedKeys returns value without the dict entries whose keys are not in want.
func filterToExpectedKeys(want, value any) any {
	wantMap, ok := want.(map[string]any)
	gotMap, gotOK := value.(map[string]any)
	if !ok || !gotOK {
		return value
	}
	maps.DeleteFunc(gotMap, func(name string, _ any) bool { _, mentioned := wantMap[name]; return !mentioned })
	return gotMap
}
