//go:build e2e

package compat

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// labelProgram submits one run without labels and one with them, and prints the outcome of each.
const labelProgram = `
import coflux

client = coflux.Client()
for submitter in client, client.with_labels(customer=4711):
    try:
        submitter.submit("hello/greet")
        print("submitted")
    except RuntimeError as error:
        print(error)
`

// TestOptionsAgainstOlderNodes uses newer options with a node of each commit in .ci/baseline. The
// node applies each option, or the client refuses it and nothing changes.
func TestOptionsAgainstOlderNodes(t *testing.T) {
	t.Parallel()
	for generation, commit := range e2e.Baseline(t) {
		t.Run(commit[:8], func(t *testing.T) {
			t.Parallel()
			checkOptions(t, e2e.BuildNode(t, e2e.Checkout(t, commit), commit), generation)
		})
	}
}

func checkOptions(t *testing.T, program string, generation int) {
	m := e2e.NewMesh(t)
	m.Program = program
	m.Write("hello.py", "import coflux\n\n@coflux.workflow()\ndef greet():\n    print('first')\n    print('second')\n")
	m.Write("shared.py", "import coflux\n\n@coflux.workflow(share='office')\ndef report():\n    pass\n")
	n := m.Add("--repo", "hello")
	m.Ready()
	coflux := func(args ...string) e2e.Output {
		return e2e.RunBinary(t, m.Code, []string{"COFLUX_HOST=" + n.Host()}, e2e.WaitTimeout, "coflux", args...)
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if out := coflux("manifests", "inspect"); !strings.Contains(out.Stdout, "greet") {
			return "the workflow is not registered: " + out.String()
		}
		return ""
	})
	runs := func(query client.RunQuery) []client.RunSummary {
		page, err := n.Client.Runs(t.Context(), m.Workspace, query)
		if err != nil {
			t.Fatal(err)
		}
		return page.Value.Runs
	}
	if out := coflux("submit", "hello/greet"); out.Status != 0 {
		t.Fatalf("a submission without options: %s", out)
	}
	run := runs(client.RunQuery{})[0].RunID
	if generation >= e2e.From9a33083f {
		if out := coflux("calendars", "set", "bank"); out.Status != 0 {
			t.Fatal(out)
		}
	}

	wantRuns := 1
	for _, tt := range []struct {
		command, option string
		minGeneration   int
	}{
		{"runs list", "", e2e.From5e4fd66},
		{"logs " + run, "", e2e.From5e4fd66},
		{"submit --retries 2 hello/greet", "", e2e.From5e4fd66},
		{"manifests register hello", "", e2e.From5e4fd66},
		{"submit --priority 7 hello/greet", "--priority", e2e.From4ed3e10},
		{"runs list --status failed", "--status", e2e.From4ed3e10},
		{"submit --label customer=4711 hello/greet", "--label", e2e.From9a33083f},
		{"schedules create pay hello/greet --cron @yearly --paused --calendar bank", "--calendar", e2e.From9a33083f},
		{"runs list --search 4711", "--search", e2e.From9a33083f},
		{"logs " + run + " --tail 1", "--tail", e2e.From9a33083f},
		{"submit --refresh hello/greet", "--refresh", e2e.FromE7d9da17},
		{"alerts create ops --remind 1h --to workflow:hello/greet", "--remind", e2e.FromF4ae0209},
		{"runs list --failure open", "--failure", e2e.FromF643f01f},
		{"manifests register shared", "share", e2e.From9a33083f},
	} {
		out := coflux(strings.Fields(tt.command)...)
		switch {
		case generation < tt.minGeneration:
			if out.Status != 2 || !strings.Contains(out.Stderr, tt.option) || !strings.Contains(out.Stderr, n.Host()) || !strings.Contains(out.Stderr, "upgrade that node") {
				t.Errorf("coflux %s was not refused as expected: %s", tt.command, out)
			}
		case out.Status != 0:
			t.Errorf("coflux %s: %s", tt.command, out)
		case strings.HasPrefix(tt.command, "submit"):
			wantRuns++
		}
	}

	if out := coflux("webhooks", "list"); generation < e2e.From9a33083f && (out.Status != 2 || !strings.Contains(out.Stderr, "older version")) {
		t.Errorf("a command that the node does not support: %s", out)
	}

	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", labelProgram)
	python.Dir = m.Dir
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	out, err := python.CombinedOutput()
	want := "submitted\nsubmitted\n"
	if generation < e2e.From9a33083f {
		want = "submitted\nthe node at http://" + n.Host() + " runs an older version that does not support labels: upgrade"
	}
	if err != nil || !strings.HasPrefix(string(out), want) {
		t.Errorf("the Python client: %v\n%s", err, out)
	}

	all := runs(client.RunQuery{})
	if wantRuns += strings.Count(want, "submitted"); len(all) != wantRuns {
		t.Errorf("%d runs exist, want %d", len(all), wantRuns)
	}
	schedules, err := n.Client.Schedules(t.Context(), m.Workspace)
	if err != nil && generation > e2e.From5e4fd66 { // that commit has no schedules
		t.Fatal(err)
	}
	labeled := slices.DeleteFunc(all, func(r client.RunSummary) bool { return r.Labels["customer"] != "4711" })
	if generation >= e2e.From9a33083f && (len(labeled) != 2 || schedules.Value["pay"].Calendar != "bank") || generation < e2e.From9a33083f && len(schedules.Value) > 0 {
		t.Errorf("%d runs have the label, and the schedules are %s", len(labeled), cmp.Or(string(schedules.Raw), "none"))
	}

	m.StartWorker(n.Host())
	var log []byte
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if log, _ = os.ReadFile(filepath.Join(m.Dir, "worker.log")); !bytes.Contains(log, []byte("worker is up")) {
			return "the worker has not started"
		}
		return ""
	})
	if warned := bytes.Contains(log, []byte("ignores schedules")); warned != (generation == e2e.From5e4fd66) {
		t.Errorf("the worker logged:\n%s", log)
	}
	if generation <= e2e.FromE7d9da17 {
		for _, args := range [][]string{{"--deployed"}, {"--time-limit", "1h", "hello"}} {
			if out := coflux(append([]string{"worker"}, args...)...); out.Status != 2 || !strings.Contains(strings.ToLower(out.Stderr), "upgrade") {
				t.Errorf("worker %v: %s", args, out)
			}
		}
	} else if out := coflux("worker", "--deployed", "--time-limit", "1h", "--idle-timeout", "1s"); out.Status != 0 {
		t.Errorf("a worker for deployed code: %s", out)
	}
}

const windowFlows = `
import coflux

@coflux.task(once="charge:{order}", once_window="23h")
def charge(order):
    return "charged"

@coflux.workflow
def pay(order):
    return charge(order)
`

// A node without once_window= must never run such a task, or let a newer node run it unprotected.
func TestOnceWindowAgainstOlderNode(t *testing.T) {
	t.Parallel()
	commit := e2e.Baseline(t)[e2e.FromF643f01f]
	m := e2e.NewMesh(t)
	m.DelaySchema, m.Program = true, e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	m.Write("hello.py", "import coflux\n\n@coflux.workflow\ndef greet():\n    pass\n")
	m.Write("shop.py", windowFlows)
	old := m.Add("--repo", "hello")
	m.Ready()

	project := m.WriteProject("deployed", map[string]string{"deployed_shop.py": windowFlows})
	old.ExpectFailure("once_window", "deploy", project, "--yes")

	m.Write("script.py", windowFlows+"\nwith coflux.connect():\n    print(charge('sent'))\n")
	python := exec.CommandContext(t.Context(), "python3", "-B", filepath.Join(m.Code, "script.py"))
	python.Env = append(e2e.Environment(), "COFLUX_HOST="+old.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
	if out, err := python.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("OnceWindow")) {
		t.Errorf("sent code was not refused: %v\n%s", err, out)
	}

	m.Program = filepath.Join(e2e.Bin, "coflux-node")
	n := m.Add("--repo", "shop")
	n.AwaitOutput("shop", "manifests", "inspect")
	n.ExpectFailure("once_window= requires version 0.6.0 or newer on every node", "submit", "shop/pay", "a")

	old.GracefulStop()
	old.Program = m.Program
	old.Start()
	n.AwaitOutput(`^R\w+`, "submit", "shop/pay", "a")
	n.ExpectCLI("charged", "once", "inspect", "charge:a")
}
