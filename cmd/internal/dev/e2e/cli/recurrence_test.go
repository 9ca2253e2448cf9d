//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// recurrencesModule is a module whose task counts its own starts in the effects file, and returns
// nothing until the third start.
const recurrencesModule = `
import json, os
import flows
from coflux import workflow, task

def count_effects(token):
    with open(os.path.join(flows.HERE, "effects")) as file:
        return sum(1 for line in file if json.loads(line)["token"] == token)

@task(recurrent=True, delay=0.1)
def until_third(token):
    flows.effect("start", token)
    flows.effect("end", token)
    return token if count_effects(token) >= 6 else None

@workflow(recurrent=True, delay=0.05)
def recur_forever(token):
    flows.effect("start", token)
    flows.effect("end", token)

@workflow()
def poll_until_done(token):
    return until_third(token)
`

// TestRecurrence checks that a task recurs until it returns a value, which is all that its caller
// sees, and that a run recurs until it is cancelled.
func TestRecurrence(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("recurrences.py", recurrencesModule)
	n := m.Add("--repo", "flows", "--repo", "recurrences")
	m.Ready()
	o := n.CLI("submit", "recurrences/poll_until_done", `"p"`, "-o", "json")
	doc := e2e.Compact(o.Stdout)
	if started, _ := m.Counts(); o.Status != 0 || started["p"] != 3 {
		t.Fatalf("the task ran %d times, want 3: %s", started["p"], o)
	}
	if strings.Count(doc, `"successor":2,"type":"recurred"`) != 1 || strings.Count(doc, `"successor":3,"type":"recurred"`) != 1 || strings.Count(doc, `"data":"p"`) < 2 || !strings.Contains(doc, `"recurrent":true`) {
		t.Errorf("the document does not show the recurrence: %s", o)
	}

	run := e2e.Document[struct{ RunID string }](n, "submit", "recurrences/recur_forever", `"v"`, "--no-wait").RunID
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if started, _ := m.Counts(); started["v"] < 3 {
			return "the run does not recur"
		}
		return ""
	})
	n.ExpectCLI(`^Execution cancelled\.\n$`, "runs", "cancel", run+":1:1")
	if o := n.CLI("runs", "result", run); o.Status != 1 || o.Stdout != "Cancelled\n" {
		t.Errorf("runs result: %s", o)
	}
	before, _ := m.Counts()
	n.ExpectCLI(`^R\w+\n$`, "submit", "flows/sleeps", `"n"`, "0.5")
	if after, _ := m.Counts(); after["v"] > before["v"]+1 {
		t.Errorf("the run keeps recurring after it was cancelled: %d starts, then %d", before["v"], after["v"])
	}
}
