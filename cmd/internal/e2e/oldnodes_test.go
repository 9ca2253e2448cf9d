package e2e

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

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
	slow(t)
	t.Parallel()
	for generation, commit := range baseline(t) {
		t.Run(commit[:8], func(t *testing.T) {
			t.Parallel()
			checkOptions(t, buildNode(t, checkout(t, commit), commit), generation)
		})
	}
}

// The positions in .ci/baseline of the first commits that support an option.
const (
	from5e4fd66 = iota
	from4ed3e10
	from9a33083f
	from71f8ef24
)

func checkOptions(t *testing.T, program string, generation int) {
	m := newMesh(t)
	m.program = program
	m.write("hello.py", "import coflux\n\n@coflux.workflow()\ndef greet():\n    print('first')\n    print('second')\n")
	m.write("shared.py", "import coflux\n\n@coflux.workflow(share='office')\ndef report():\n    pass\n")
	n := m.add("--repo", "hello")
	m.ready()
	coflux := func(args ...string) output {
		return runBinary(t, m.code, []string{"COFLUX_HOST=" + n.host()}, waitTimeout, "coflux", args...)
	}
	await(t, waitTimeout, func() string {
		if out := coflux("manifests", "inspect"); !strings.Contains(out.stdout, "greet") {
			return "the workflow is not registered: " + out.String()
		}
		return ""
	})
	runs := func(query client.RunQuery) []client.RunSummary {
		page, err := n.client.Runs(t.Context(), m.workspace, query)
		if err != nil {
			t.Fatal(err)
		}
		return page.Value.Runs
	}
	if out := coflux("submit", "hello/greet"); out.status != 0 {
		t.Fatalf("a submission without options: %s", out)
	}
	run := runs(client.RunQuery{})[0].RunID
	if generation >= from9a33083f {
		if out := coflux("calendars", "set", "bank"); out.status != 0 {
			t.Fatal(out)
		}
	}

	wantRuns := 1
	for _, tt := range []struct {
		command, option string
		minGeneration   int
	}{
		{"runs list", "", from5e4fd66},
		{"logs " + run, "", from5e4fd66},
		{"submit --retries 2 hello/greet", "", from5e4fd66},
		{"manifests register hello", "", from5e4fd66},
		{"submit --priority 7 hello/greet", "--priority", from4ed3e10},
		{"runs list --status failed", "--status", from4ed3e10},
		{"submit --label customer=4711 hello/greet", "--label", from9a33083f},
		{"schedules create pay hello/greet --cron @yearly --paused --calendar bank", "--calendar", from9a33083f},
		{"runs list --search 4711", "--search", from9a33083f},
		{"logs " + run + " --tail 1", "--tail", from9a33083f},
		{"submit --refresh hello/greet", "--refresh", from71f8ef24 + 1},
		{"manifests register shared", "share", from9a33083f},
	} {
		out := coflux(strings.Fields(tt.command)...)
		switch {
		case generation < tt.minGeneration:
			if out.status != 2 || !strings.Contains(out.stderr, tt.option) || !strings.Contains(out.stderr, n.host()) || !strings.Contains(out.stderr, "upgrade that node") {
				t.Errorf("coflux %s was not refused as expected: %s", tt.command, out)
			}
		case out.status != 0:
			t.Errorf("coflux %s: %s", tt.command, out)
		case strings.HasPrefix(tt.command, "submit"):
			wantRuns++
		}
	}

	if out := coflux("webhooks", "list"); generation < from9a33083f && (out.status != 2 || !strings.Contains(out.stderr, "older version")) {
		t.Errorf("a command that the node does not support: %s", out)
	}

	python := exec.CommandContext(t.Context(), "python3", "-B", "-c", labelProgram)
	python.Dir = m.dir
	python.Env = append(environment(), "COFLUX_HOST="+n.host(), "PYTHONPATH="+filepath.Join(repository(t), "pyexec", "sdk"))
	out, err := python.CombinedOutput()
	want := "submitted\nsubmitted\n"
	if generation < from9a33083f {
		want = "submitted\nthe node at http://" + n.host() + " runs an older version that does not support labels: upgrade"
	}
	if err != nil || !strings.HasPrefix(string(out), want) {
		t.Errorf("the Python client: %v\n%s", err, out)
	}

	all := runs(client.RunQuery{})
	if wantRuns += strings.Count(want, "submitted"); len(all) != wantRuns {
		t.Errorf("%d runs exist, want %d", len(all), wantRuns)
	}
	schedules, err := n.client.Schedules(t.Context(), m.workspace)
	if err != nil && generation > from5e4fd66 { // that commit has no schedules
		t.Fatal(err)
	}
	labeled := slices.DeleteFunc(all, func(r client.RunSummary) bool { return r.Labels["customer"] != "4711" })
	if generation >= from9a33083f && (len(labeled) != 2 || schedules.Value["pay"].Calendar != "bank") || generation < from9a33083f && len(schedules.Value) > 0 {
		t.Errorf("%d runs have the label, and the schedules are %s", len(labeled), cmp.Or(string(schedules.Raw), "none"))
	}

	m.startWorker(n.host())
	var log []byte
	await(t, waitTimeout, func() string {
		if log, _ = os.ReadFile(filepath.Join(m.dir, "worker.log")); !bytes.Contains(log, []byte("worker is up")) {
			return "the worker has not started"
		}
		return ""
	})
	if warned := bytes.Contains(log, []byte("ignores schedules")); warned != (generation == from5e4fd66) {
		t.Errorf("the worker logged:\n%s", log)
	}
}
