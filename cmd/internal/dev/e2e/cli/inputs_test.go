//go:build e2e

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestInputs checks that a prompt survives a leader crash, can be answered once through any node,
// and accepts only valid answers.
func TestInputs(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("questions.py", e2e.QuestionsModule)
	for range 3 {
		m.Add("--repo", "flows", "--repo", "questions")
	}
	m.Ready()
	leader := m.Leader()
	run := ""
	for i := 0; ; i++ { // retry until neither task runs on the leader
		if i == 50 {
			t.Fatal("the leader was assigned a task in every attempt")
		}
		token := fmt.Sprint("t", i)
		run = e2e.Document[struct{ RunID string }](m.Others(leader)[i%2], "submit", "questions/prompts_for_date", `"`+token+`"`, "--no-wait").RunID
		parentTask, childTask := m.AwaitStart(token), m.AwaitStart(token+".1")
		if m.NodeOfEffect(parentTask) != leader && m.NodeOfEffect(childTask) != leader {
			break
		}
		leader.ExpectCLI(`^Execution cancelled\.\n$`, "runs", "cancel", run+":1:1")
	}
	input := leader.AwaitPrompt(run)
	leader.HardKill()
	nodeA, nodeB := m.Others(leader)[0], m.Others(leader)[1]
	if listed := nodeB.AwaitPrompt(run); listed != input {
		t.Errorf("after the leader died, %s is listed, want %s", listed, input)
	}
	const details = `(?s)^Input: R\w+/i1\nTitle: When\?\nKey: \w{16} \(step 1, recurrence 0, ask 1\)\n` +
		`.*Requires: team:eu\nPrompt: Ship \*\*\["t\d+"\]\*\* when\?\n.*Status: pending\n$`
	nodeB.ExpectCLI(details, "inputs", "inspect", input)
	nodeB.ExpectRefusal("validation_failed", "inputs", "respond", input, `"tomorrow"`)
	nodeB.ExpectRefusal("validation_failed", "inputs", "respond", input, `5`)
	nodeB.ExpectRefusal("not_found", "inputs", "respond", input+"0", `5`)
	nodeA.ExpectCLI(`^Input 'R\w+/i1' responded\.\n$`, "inputs", "respond", input, `"2026-11-30"`)
	nodeB.ExpectRefusal("already_responded", "inputs", "respond", input, `"2026-12-01"`)
	nodeA.ExpectRefusal("already_responded", "inputs", "dismiss", input)
	for _, n := range m.Running() {
		if got := e2e.Compact(m.Value(n, run)); got != `["2026-11-30","2026-11-30"]` {
			t.Errorf("%s: the run returned %s", n.Name, got)
		}
		n.ExpectCLI(`(?s)Status: value\n.*Value: "2026-11-30"\n$`, "inputs", "inspect", input)
		n.ExpectCLI(`^No pending inputs\.\n$`, "inputs", "list", "--run", run)
	}
}

// TestInputOutcomes tests every possible outcome of a prompt, on one node.
func TestInputOutcomes(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("questions.py", e2e.QuestionsModule)
	n := m.Add("--repo", "flows", "--repo", "questions")
	m.Ready()
	submit := func(target string, args ...string) string {
		return e2e.Document[struct{ RunID string }](n, append([]string{"submit", "questions/" + target, "--no-wait"}, args...)...).RunID
	}
	expectValue := func(run, want string) {
		t.Helper()
		if got := e2e.Compact(m.Value(n, run)); got != want {
			t.Errorf("run %s returned %s, want %s", run, got, want)
		}
	}
	orderRun := submit("order", `"Joe"`)
	inputID := n.AwaitPrompt(orderRun)
	n.ExpectRefusal("validation_failed", "inputs", "respond", inputID, `{"a":"x"}`)
	n.ExpectRefusal("wrong_call", "inputs", "respond", inputID, `{"a"`)
	n.ExpectCLI(`^\{\n  "responded": true\n\}\n$`, "inputs", "respond", inputID, `{"a": 2, "more": {"type": "dict"}}`, "-o", "json")
	expectValue(orderRun, `{"type":"dict","items":["a",2,"more",{"type":"dict","items":["type","dict"]}]}`)

	for target, want := range map[string]string{"declined": `"input was dismissed"`, "dismissed": ""} {
		run := submit(target)
		n.ExpectCLI(`dismissed\.\n$`, "inputs", "dismiss", n.AwaitPrompt(run))
		if want != "" {
			expectValue(run, want)
			continue
		}
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if o := n.CLI("runs", "result", run); !strings.Contains(o.Stdout+o.Stderr, "InputDismissed") {
				return o.String()
			}
			return ""
		})
	}
	checkNestedPrompt(n)
	declinedRun := submit("declined")
	n.ExpectCLI(`responded\.\n$`, "inputs", "respond", n.AwaitPrompt(declinedRun), "false")
	expectValue(declinedRun, "false")
	for i, command := range [][]string{{"respond", "", `{"a":0}`}, {"dismiss", ""}} { // the run is suspended while it waits
		token := fmt.Sprint("p", i)
		run := submit("suspending", `"`+token+`"`)
		command[1] = n.AwaitPrompt(run)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if m.Document(n, run).Steps[run+":1"].Executions["1"].Result == nil {
				return "the run is not suspended"
			}
			return ""
		})
		if listed := n.AwaitPrompt(run); listed != command[1] {
			t.Errorf("while the run is suspended, %s is listed, want %s", listed, command[1])
		}
		n.ExpectCLI(`ed\.\n$`, append([]string{"inputs"}, command...)...)
		expectValue(run, []string{`{"type":"dict","items":["a",0]}`, `"dismissed"`}[i])
		if started, _ := m.Counts(); started[token] != 2 {
			t.Errorf("the workflow started %d times, want 2", started[token])
		}
	}
	expectValue(submit("cancels_prompt"), `["open","execution was cancelled"]`)
	expectValue(submit("races"), `["given",true,"open"]`)
	expectValue(submit("invalid_prompts"), `[["input_error","server error","invalid_schema"],["input_error","server error","invalid_schema"],`+
		`["input_error","server error","invalid_initial"],["input_error","server error","invalid_initial"],`+
		`["input_error","server error","input_mismatch"],["select_error","input_not_found"],["select_error","input_not_found"]]`)
}

// checkNestedPrompt submits a workflow that calls another one, which opens a prompt. The waiting
// command must print the prompt and working instructions for answering it.
func checkNestedPrompt(n *e2e.Node) {
	t := n.Mesh.T
	t.Helper()
	log := filepath.Join(n.Mesh.Dir, "submit.log")
	waiter := e2e.Launch(t, log, n.Mesh.Dir, []string{e2e.Bin + "/coflux", "--host", n.Host(), "submit", "questions/calls"})
	promptPattern := regexp.MustCompile(`(?s)^(R\w+)\n.*calling\n.*waiting for an answer: Go on\?\n  answer it with: coflux --host \S+ (inputs respond R\w+/i1 true)\n`)
	var match []string
	e2e.Await(t, e2e.WaitTimeout, func() string {
		output, _ := os.ReadFile(log)
		if match = promptPattern.FindStringSubmatch(string(output)); match == nil {
			return "submit has not printed the prompt: " + string(output)
		}
		return ""
	})
	n.ExpectCLI(`responded\.\n$`, strings.Fields(match[2])...)
	if status := waiter.Wait(t, e2e.WaitTimeout); status != 0 {
		t.Errorf("the waiting command exited with status %d", status)
	}
	n.ExpectCLI(`^true\n$`, "runs", "result", match[1])
	n.ExpectCLI(`STDOUT `+match[1]+` questions/calls 1:1 │ calling\n.* STDOUT R\w+ questions/nested_prompt 1:1 │ asking\n$`, "logs", "--recursive", match[1])
}
