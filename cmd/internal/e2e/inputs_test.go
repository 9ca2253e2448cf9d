package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// questionsModule is a module that prompts users.
const questionsModule = `
import datetime
import coflux as cf
import flows
from coflux import Input, Prompt, task, workflow

ORDER = {"type": "object", "properties": {"a": {"type": "integer"}}, "required": ["a"]}


@task()
def await_answer(token, answer: Input[datetime.date]):
    flows.effect("start", token)
    got = answer.result()
    flows.effect("end", token)
    return str(got)


@workflow()
def prompts_for_date(token):
    flows.effect("start", token)
    prompt = Prompt("Ship **{item}** when?", datetime.date, title="When?", requires={"team": "eu"})
    answer = prompt.submit(item=[token])
    child = await_answer.submit(token + ".1", answer)
    same = prompt.submit(item=[token]) == answer
    got = [str(answer.result()), child.result(), same]
    flows.effect("end", token)
    return got


@workflow()
def order(who):
    return Prompt("An order of {who}", schema=ORDER).with_initial({"a": 1})(who=who)


@workflow()
def declined():
    try:
        return Prompt("Go on?", bool)()
    except cf.InputDismissed as exc:
        return str(exc)


@workflow()
def calls():
    print("calling")
    return nested_prompt()


@workflow()
def nested_prompt():
    print("asking")
    return Prompt("Go on?", bool)()


@workflow()
def dismissed():
    return Prompt("Go on?", bool)()


@workflow()
def suspending(token):
    flows.effect("start", token)
    with cf.suspense(0):
        try:
            return Prompt("Later?", schema={})()
        except cf.InputDismissed:
            return "dismissed"


@workflow()
def cancels_prompt():
    question = Prompt("Go on?").submit()
    before = question.poll(default="open")
    question.cancel()
    try:
        return question.result()
    except cf.ExecutionCancelled as exc:
        return [before, str(exc)]


@workflow()
def races():
    question, quick, slow = Prompt("Faster?").submit(), await_answer.submit("quick", FakeInput()), await_answer.submit("slow", Prompt("Never").submit())
    winner, rest = cf.select([question, slow, quick], cancel_remaining=True)
    try:
        slow.result()
    except cf.ExecutionCancelled:
        return [winner.result(), rest == [question, slow], question.poll(default="open")]


class FakeInput:
    def result(self):
        return "given"


@workflow()
def invalid_prompts():
    errors = []
    for make in (
        lambda: Prompt("t", schema={"type": "strin"}),
        lambda: Prompt("t", schema={"$ref": "http://127.0.0.1:1/"}),
        lambda: Prompt("t").with_initial(1),
        lambda: Prompt("t", int).with_initial("x"),
        lambda: Prompt("other").with_key("k"),
    ):
        Prompt("t").with_key("k").submit()
        try:
            make().submit()
        except RuntimeError as exc:
            errors.append(str(exc).split(": ")[:3])
    for missing in (Input("Rnone/i1"), Input("x")):
        try:
            missing.poll()
        except RuntimeError as exc:
            errors.append(str(exc).split(": ")[:2])
    return errors
`

// awaitPrompt waits until the node lists a prompt of the run, and returns its ID. Other prompts may
// be opened in the meantime.
func (n *node) awaitPrompt(run string) (id string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		for key := range document[map[string]client.InputSummary](n, "inputs", "list", "--run", run) {
			id = key
			return ""
		}
		return "run " + run + " has no open prompt"
	})
	return id
}

// expectRefusal runs a command that must fail with a JSON error that has the given code.
func (n *node) expectRefusal(code string, args ...string) {
	n.m.t.Helper()
	if o := n.cli(append(args, "-o", "json")...); o.status != 2 || o.stdout != "" || !strings.HasPrefix(o.stderr, `{"error":"`+code+`"`) || strings.Contains(o.stderr, "goroutine") {
		n.m.t.Errorf("coflux %s: want error code %s\n%s", strings.Join(args, " "), code, o)
	}
}

// TestInputs checks that a prompt survives a leader crash, can be answered once through any node,
// and accepts only valid answers.
func TestInputs(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("questions.py", questionsModule)
	for range 3 {
		m.add("--repo", "flows", "--repo", "questions")
	}
	m.ready()
	leader := m.leader()
	run := ""
	for i := 0; ; i++ { // retry until neither task runs on the leader
		if i == 50 {
			t.Fatal("the leader was assigned a task in every attempt")
		}
		token := fmt.Sprint("t", i)
		run = document[struct{ RunID string }](m.others(leader)[i%2], "submit", "questions/prompts_for_date", `"`+token+`"`, "--no-wait").RunID
		parentTask, childTask := m.awaitStart(token), m.awaitStart(token+".1")
		if m.nodeOfEffect(parentTask) != leader && m.nodeOfEffect(childTask) != leader {
			break
		}
		leader.expectCLI(`^Execution cancelled\.\n$`, "runs", "cancel", run+":1:1")
	}
	input := leader.awaitPrompt(run)
	leader.hardKill()
	nodeA, nodeB := m.others(leader)[0], m.others(leader)[1]
	if listed := nodeB.awaitPrompt(run); listed != input {
		t.Errorf("after the leader died, %s is listed, want %s", listed, input)
	}
	nodeB.expectCLI(`(?s)^Input: R\w+/i1\nTitle: When\?\nKey: \w{16}\n.*Requires: team:eu\nPrompt: Ship \*\*\["t\d+"\]\*\* when\?\n.*Status: pending\n$`, "inputs", "inspect", input)
	nodeB.expectRefusal("validation_failed", "inputs", "respond", input, `"tomorrow"`)
	nodeB.expectRefusal("validation_failed", "inputs", "respond", input, `5`)
	nodeB.expectRefusal("not_found", "inputs", "respond", input+"0", `5`)
	nodeA.expectCLI(`^Input 'R\w+/i1' responded\.\n$`, "inputs", "respond", input, `"2026-11-30"`)
	nodeB.expectRefusal("already_responded", "inputs", "respond", input, `"2026-12-01"`)
	nodeA.expectRefusal("already_responded", "inputs", "dismiss", input)
	for _, n := range m.running() {
		if got := compact(m.value(n, run)); got != `["2026-11-30","2026-11-30",true]` {
			t.Errorf("%s: the run returned %s", n.name, got)
		}
		n.expectCLI(`(?s)Status: value\n.*Value: "2026-11-30"\n$`, "inputs", "inspect", input)
		n.expectCLI(`^No pending inputs\.\n$`, "inputs", "list", "--run", run)
	}
}

// TestInputOutcomes tests every possible outcome of a prompt, on one node.
func TestInputOutcomes(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("questions.py", questionsModule)
	n := m.add("--repo", "flows", "--repo", "questions")
	m.ready()
	submit := func(target string, args ...string) string {
		return document[struct{ RunID string }](n, append([]string{"submit", "questions/" + target, "--no-wait"}, args...)...).RunID
	}
	expectValue := func(run, want string) {
		t.Helper()
		if got := compact(m.value(n, run)); got != want {
			t.Errorf("run %s returned %s, want %s", run, got, want)
		}
	}
	orderRun := submit("order", `"Joe"`)
	inputID := n.awaitPrompt(orderRun)
	n.expectRefusal("validation_failed", "inputs", "respond", inputID, `{"a":"x"}`)
	n.expectRefusal("wrong_call", "inputs", "respond", inputID, `{"a"`)
	n.expectCLI(`^\{\n  "responded": true\n\}\n$`, "inputs", "respond", inputID, `{"a": 2, "more": {"type": "dict"}}`, "-o", "json")
	expectValue(orderRun, `{"type":"dict","items":["a",2,"more",{"type":"dict","items":["type","dict"]}]}`)

	for target, want := range map[string]string{"declined": `"input was dismissed"`, "dismissed": ""} {
		run := submit(target)
		n.expectCLI(`dismissed\.\n$`, "inputs", "dismiss", n.awaitPrompt(run))
		if want != "" {
			expectValue(run, want)
			continue
		}
		await(t, waitTimeout, func() string {
			if o := n.cli("runs", "result", run); !strings.Contains(o.stdout+o.stderr, "InputDismissed") {
				return o.String()
			}
			return ""
		})
	}
	n.checkNestedPrompt()
	declinedRun := submit("declined")
	n.expectCLI(`responded\.\n$`, "inputs", "respond", n.awaitPrompt(declinedRun), "false")
	expectValue(declinedRun, "false")
	for i, command := range [][]string{{"respond", "", `{"a":0}`}, {"dismiss", ""}} { // the run is suspended while it waits
		token := fmt.Sprint("p", i)
		run := submit("suspending", `"`+token+`"`)
		command[1] = n.awaitPrompt(run)
		await(t, waitTimeout, func() string {
			if m.document(n, run).Steps[run+":1"].Executions["1"].Result == nil {
				return "the run is not suspended"
			}
			return ""
		})
		if listed := n.awaitPrompt(run); listed != command[1] {
			t.Errorf("while the run is suspended, %s is listed, want %s", listed, command[1])
		}
		n.expectCLI(`ed\.\n$`, append([]string{"inputs"}, command...)...)
		expectValue(run, []string{`{"type":"dict","items":["a",0]}`, `"dismissed"`}[i])
		if started, _ := m.counts(); started[token] != 2 {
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
func (n *node) checkNestedPrompt() {
	t := n.m.t
	t.Helper()
	log := filepath.Join(n.m.dir, "submit.log")
	waiter := launch(t, log, n.m.dir, []string{bin + "/coflux", "--host", n.host(), "submit", "questions/calls"})
	promptPattern := regexp.MustCompile(`(?s)^(R\w+)\n.*calling\n.*waiting for an answer: Go on\?\n  answer it with: coflux --host \S+ (inputs respond R\w+/i1 true)\n`)
	var match []string
	await(t, waitTimeout, func() string {
		output, _ := os.ReadFile(log)
		if match = promptPattern.FindStringSubmatch(string(output)); match == nil {
			return "submit has not printed the prompt: " + string(output)
		}
		return ""
	})
	n.expectCLI(`responded\.\n$`, strings.Fields(match[2])...)
	if status := waiter.wait(t, waitTimeout); status != 0 {
		t.Errorf("the waiting command exited with status %d", status)
	}
	n.expectCLI(`^true\n$`, "runs", "result", match[1])
	n.expectCLI(`STDOUT `+match[1]+` questions/calls 1:1 │ calling\n.* STDOUT R\w+ questions/nested_prompt 1:1 │ asking\n$`, "logs", "--recursive", match[1])
}
