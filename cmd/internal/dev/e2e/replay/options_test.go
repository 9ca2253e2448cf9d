//go:build e2e

package replay

import (
	_ "embed"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

//go:embed testdata/ledger/options.py
var optionsBaseSource string

// The options of tasks and workflows, each with a value. $ is unique to the row.
var (
	commonOptions = []string{
		`name="renamed_$"`, `wait=True`, `cache=True`, `retries=1`, `recurrent=True`, `defer=True`, `delay=0.05`, `memo=True`,
		`requires={"zone": "a"}`, `timeout="10m"`, `concurrency={"$": 1}`, `keep_limits=False, concurrency={"$": 1}`,
		`rate={"$": "100/s"}`, `needs={"seat_$": 1}`,
		`limits={"files": 500}`, `linger=10`, `lease=30`, `secrets="PASSWORD"`, `reuse_process=True`, `streams=Streams(buffer=1)`, `once="$"`,
		`share_process=10`, `once_compare=[], once="$"`,
	}
	taskOptions = []string{`same_node=True`, `restart=False`, `once_window=None, once="$"`,
		`on_unknown="raise", once="$"`, `inline=True`}
	workflowOptions = []string{
		`durable=False`, `strict=False`, `cleanup=0`, `priority=7`, `share="office"`, `on=finished("upstream")`,
		`on_failure="handler"`,
		`expires="1h"`, `late_after="1h"`, `deadline="1h"`, `every="300d"`, leapDaySchedule,
		`timezone="Asia/Tokyo", ` + leapDaySchedule, `calendar="office", ` + leapDaySchedule, `free_day="after", calendar="office", ` + leapDaySchedule,
		`overlap="queue", ` + leapDaySchedule, `catch_up="all", ` + leapDaySchedule, `jitter="1m", ` + leapDaySchedule,
	}
)

const leapDaySchedule = `schedule="0 3 29 2 *"`

// operations maps each operation that can be applied to a run to its implementation. Each function
// is called once the runs are submitted, and returns once they are unblocked. The Python side
// is in testdata/ledger/options.py.
var operations = map[string]func(*matrix){
	"crash-task":     func(*matrix) {},
	"crash-workflow": func(*matrix) {},
	"suspend":        func(*matrix) {},
	"drain": func(x *matrix) {
		x.awaitParked()
		first := x.Nodes[0]
		first.ServesModules = true
		for range 2 {
			x.Add(x.args...).ServesModules = true
		}
		x.Ready()
		first.GracefulStop()
		x.release()
	},
	"cancel": func(x *matrix) {
		x.awaitParked()
		x.forEach(func(p *pair) { p.runCommand("runs", "cancel", p.run) })
		x.forEach(func(p *pair) {
			if result := p.result(); result.Type != client.ResultCancelled {
				p.problem = "after runs cancel: " + string(result.Raw)
			}
			p.awaitProcessExit()
		})
		x.release()
		x.forEach(func(p *pair) { p.runCommand("runs", "rerun", p.run, "--no-wait", "--yes") })
	},
	"deploy": func(x *matrix) {
		x.awaitParked()
		x.Write("options.py", strings.Replace(x.source, "VERSION = 1", "VERSION = 2", 1))
		x.Nodes[0].ExpectCLI("", "deploy", x.Code)
		x.release()
	},
	"rerun": func(x *matrix) {
		x.awaitFailed()
		x.release()
		x.forEach(func(p *pair) { p.runCommand("runs", "rerun", p.run, "--no-wait", "--yes") })
	},
	"repair": func(x *matrix) {
		x.awaitFailed()
		x.release()
		x.forEach(func(p *pair) {
			p.record("effect", "second", 1)
			p.runCommand("runs", "repair", p.run, "--value", `"second"`, "--no-wait")
		})
	},
	"fix": func(x *matrix) {
		x.awaitFailed()
		x.forEach(func(p *pair) {
			if o := p.cli("fix", p.run); !strings.Contains(o.Stdout+o.Stderr, "Injected: second") {
				p.problem = "fix does not reproduce the failure: " + o.String()
			}
		})
		x.release()
		x.forEach(func(p *pair) { p.runCommand("fix", p.run, "--done", "--no-wait") })
	},
	"archive": func(x *matrix) {
		x.awaitFailed()
		x.Nodes[0].ExpectCLI("", "history", "set", "--archive-after", "1s")
		e2e.Await(x.T, e2e.WaitTimeout+time.Minute, func() string { // a run that is not ready at first is checked again after a minute
			if got, want := x.PackedRuns(x.Nodes[0]), len(x.Runs(x.Nodes[0])); got != want {
				return fmt.Sprintf("%d runs are archived, want %d\n%s", got, want, x.Nodes[0].CLI("runs", "list", "--limit", "100"))
			}
			return ""
		})
		x.release()
		x.forEach(func(p *pair) { p.runCommand("runs", "rerun", p.run, "--no-wait", "--yes") })
	},
}

// documentedExceptions lists the pairs that are not expected to complete with each effect exactly
// once. Each value is a pattern for the error or refusal that the documentation specifies instead.
var documentedExceptions = map[string]string{
	"crash-task task_restart":         "ExecutionCrashed",
	"drain task_restart":              "ExecutionAbandoned",
	"cancel task_restart":             "ExecutionCancelled",
	"crash-task task_once":            "EffectUnknown",
	"crash-task task_once_compare":    "EffectUnknown",
	"crash-task task_once_window":     "EffectUnknown",
	"crash-task task_on_unknown":      "EffectUnknown",
	"drain task_on_unknown":           "EffectUnknown",
	"cancel task_on_unknown":          "ExecutionCancelled",
	"drain task_once":                 "EffectUnknown",
	"drain task_once_compare":         "EffectUnknown",
	"drain task_once_window":          "EffectUnknown",
	"cancel task_once":                "EffectUnknown",
	"cancel task_once_compare":        "EffectUnknown",
	"cancel task_once_window":         "EffectUnknown",
	"deploy task_recurrent":           `\[third 2\]`, // each recurrence uses the current version
	"crash-task task_streams":         "ExecutionCrashed",
	"drain task_streams":              "Execution(Crashed|Abandoned)",
	"drain task_same_node":            firstEffectRepeated, // its files are on the other node
	"suspend task_inline":             "has inline=True, so it cannot suspend",
	"crash-workflow workflow_streams": "not resumed, because it has opened a stream",
	"drain workflow_streams":          "abandoned",

	"crash-task workflow_durable":     "ExecutionCrashed",
	"crash-workflow workflow_durable": "the process ended without a result",
	"drain workflow_durable":          "(?i)abandoned",
	"rerun workflow_durable":          firstEffectRepeated,
	"cancel workflow_durable":         firstEffectRepeated,
	"archive workflow_durable":        firstEffectRepeated,
	"repair workflow_durable":         "refused: the workflow is not durable",
	"fix workflow_durable":            "refused: .* would run again",
}

const firstEffectRepeated = `\[\[first 1\] \[first 1\] \[second 1\] \[third 1\]\]`

// TestOptionsAgainstOperations applies each operation to a run for each option.
func TestOptionsAgainstOperations(t *testing.T) {
	t.Parallel()
	for _, operation := range slices.Sorted(maps.Keys(operations)) {
		t.Run(operation, func(t *testing.T) {
			t.Parallel()
			x := startMatrix(t, operation)
			operations[operation](x)
			x.forEach((*pair).check)
			for _, p := range x.pairs {
				// A workflow with share_process cannot be durable.
				want := documentedExceptions[operation+" "+strings.Replace(p.name, "workflow_share_process", "workflow_durable", 1)]
				if want == "" && p.problem != "" || !regexp.MustCompile(want).MatchString(p.problem) {
					t.Errorf("%s: got %q, want %q\n%s", p.name, p.problem, want, p.ledger.text())
				}
			}
		})
	}
}

// TestOptionsAreListed fails if an option in the Python reference is missing from the tables.
func TestOptionsAreListed(t *testing.T) {
	reference, err := os.ReadFile(e2e.Source("node", "docs", "reference-python.md"))
	if err != nil {
		t.Fatal(err)
	}
	for kind, specificOptions := range map[string][]string{"task": taskOptions, "workflow": workflowOptions} {
		signature := regexp.MustCompile(`(?s)\n` + kind + `\(\n.*?\n\)`).Find(reference)
		names := regexp.MustCompile(`\w+=`).FindAllString(string(signature), -1)
		if len(names) == 0 {
			t.Errorf("the reference has no signature for %s", kind)
		}
		for _, name := range names {
			if !slices.ContainsFunc(slices.Concat(commonOptions, specificOptions), func(option string) bool { return strings.HasPrefix(option, name) }) {
				t.Errorf("add the %s option %s to the tables in options_test.go", kind, name)
			}
		}
	}
}

// matrix is a mesh with a run for each option.
type matrix struct {
	*e2e.Mesh
	args   []string // node arguments
	source string
	pairs  []*pair
}

// pair is the run that combines one option with one operation.
type pair struct {
	x       *matrix
	name    string // such as task_cache
	option  string
	ledger  ledger
	run     string
	problem string // the first problem found
}

func startMatrix(t *testing.T, operation string) *matrix {
	x := &matrix{Mesh: e2e.NewMesh(t), args: []string{"--concurrency", "200", "--provides", "zone:a"}, source: optionsBaseSource + "\n\nimport asyncio\nfrom coflux import Streams, finished, task\n"}
	for _, option := range slices.Concat(commonOptions, taskOptions) {
		x.define("task", option)
	}
	for _, option := range slices.Concat(commonOptions, workflowOptions) {
		x.define("workflow", option)
	}
	x.Write("flows.py", "")
	x.Write("world.py", worldModule)
	x.Write("options.py", x.source)
	x.Write("pyproject.toml", "[tool.coflux]\nname = 'matrix'\nmodules = ['options']\n")
	x.args = append(x.args, "--path", t.TempDir())
	n := x.Add(x.args...)
	x.Ready()
	faulttest.NoRetry(t)
	if err := n.Client.SetSecret(t.Context(), x.Workspace, "PASSWORD", "open sesame"); err != nil {
		t.Fatal(err)
	}
	n.ExpectCLI("", "calendars", "set", "office")
	n.ExpectCLI("", "deploy", x.Code)
	for _, p := range x.pairs {
		p.record("operation", operation)
		p.submit()
	}
	for _, p := range x.pairs {
		p.run, _, _ = strings.Cut(p.await("attempt")[0], ":")
	}
	return x
}

// define adds a task and a durable workflow, one of which has the option.
func (x *matrix) define(kind, option string) {
	key, _, _ := strings.Cut(option, "=")
	p := &pair{x: x, name: kind + "_" + key, option: option}
	p.ledger = ledger(filepath.Join(x.Dir, p.name))
	taskArgs, workflowArgs, keyword := "", "durable=True", "return"
	switch {
	case kind == "task":
		taskArgs = option
	case key == "durable" || key == "share_process":
		workflowArgs = option
	default:
		workflowArgs += ", " + option
	}
	if strings.HasPrefix(p.name, "task_once") || p.name == "task_on_unknown" {
		taskArgs = strings.Replace(taskArgs, `"$"`, `"$:{name}"`, 1)
	}
	if p.name == "task_streams" {
		keyword = "yield"
	}
	if key == "needs" {
		x.args = append(x.args, "--resource", "seat_"+p.name+"=1")
	}
	source := strings.ReplaceAll(fmt.Sprintf(`

@task(%s)
def work_$(ledger, name, after):
    %s work(ledger, name)


@workflow(%s)
def $(ledger=%q):
    return flow(ledger, work_$)
`, taskArgs, keyword, workflowArgs, p.ledger), "$", p.name)
	switch p.name {
	case "task_share_process":
		source = strings.Replace(source, "def work_", "async def work_", 1)
	case "workflow_share_process":
		source = strings.NewReplacer("def workflow_", "async def workflow_", "return flow(", "return await asyncio.to_thread(flow, ").Replace(source)
	}
	x.source += source
	x.pairs = append(x.pairs, p)
}

// forEach calls f for each pair that has no problem yet.
func (x *matrix) forEach(f func(*pair)) {
	for _, p := range x.pairs {
		if p.problem == "" {
			f(p)
		}
	}
}

func (x *matrix) awaitParked() { x.forEach(func(p *pair) { p.await("parked") }) }

func (x *matrix) release() { x.forEach(func(p *pair) { p.record("interrupted", "second") }) }

func (x *matrix) awaitFailed() {
	x.forEach(func(p *pair) {
		if result := p.result(); result.Type != client.ResultError || result.Error.Message != "second" {
			p.problem = "want the injected failure, got " + string(result.Raw)
		}
	})
}

// submit starts the run in the way that its option requires.
func (p *pair) submit() {
	c, ctx := p.x.Nodes[0].Client, p.x.T.Context()
	request := client.SubmitRequest{WorkspaceID: p.x.Workspace, Module: "options", Target: p.name, Arguments: e2e.Arguments(p.ledger)}
	switch p.name {
	case "workflow_name":
		request.Target = "renamed_" + p.name
	case "workflow_on":
		request.Target = "upstream"
	}
	var err error
	if strings.HasSuffix(p.option, leapDaySchedule) || p.name == "workflow_every" {
		_, err = c.RunSchedule(ctx, p.x.Workspace, "options/"+p.name)
	} else {
		_, err = c.Submit(ctx, request)
	}
	if err != nil {
		p.x.T.Fatalf("%s: %v", p.name, err)
	}
}

func (p *pair) record(fields ...any) {
	if err := p.ledger.record(fields...); err != nil {
		p.x.T.Fatal(err)
	}
}

// await waits for the first ledger line of the given kind, and returns it.
func (p *pair) await(kind string) []string {
	e2e.Await(p.x.T, e2e.WaitTimeout, func() string {
		if len(p.ledger.find(kind)) == 0 {
			return fmt.Sprintf("the ledger of %s has no line %q:\n%s", p.name, kind, p.ledger.text())
		}
		return ""
	})
	return p.ledger.find(kind)[0]
}

// awaitProcessExit waits until the process of the parked task has exited.
func (p *pair) awaitProcessExit() {
	if p.name == "task_share_process" { // the process remains
		p.problem += e2e.Poll(e2e.WaitTimeout, func() string {
			if len(p.ledger.find("unparked")) == 0 {
				return "the task is still running"
			}
			return ""
		})
		return
	}
	var pid int
	_, _ = fmt.Sscan(p.await("parked")[1], &pid)
	p.problem += e2e.Poll(e2e.WaitTimeout, func() string {
		if e2e.Alive(pid) {
			return "the task is still running"
		}
		return ""
	})
}

func (p *pair) cli(args ...string) e2e.Output {
	return e2e.RunBinary(p.x.T, p.x.Dir, []string{"COFLUX_HOST=" + p.x.Running()[0].Host(), "PASSWORD=open sesame"}, e2e.WaitTimeout, "coflux", args...)
}

func (p *pair) runCommand(args ...string) {
	if o := p.cli(args...); o.Status != 0 {
		p.problem = "refused: " + o.Stderr
	}
}

func (p *pair) result() *client.Result {
	result, err := e2e.AwaitResult(p.x.T.Context(), p.x.Running()[0], p.x.Workspace, p.run, e2e.WaitTimeout)
	if err != nil {
		p.x.T.Fatalf("%s: %v\n%s\n%s", p.name, err, p.cli("why", p.run), p.ledger.text())
	}
	return result
}

// check verifies that the run completes with each effect exactly once, all produced by the code
// version that it started with.
func (p *pair) check() {
	result := p.result()
	if effects := fmt.Sprint(p.ledger.find("effect")); result.Type == client.ResultError {
		p.problem = "failed: " + result.Error.Type + ": " + result.Error.Message
	} else if result.Type != client.ResultValue {
		p.problem = "ended: " + string(result.Raw)
	} else if effects != "[[first 1] [second 1] [third 1]]" {
		p.problem = "effects: " + effects
	}
}
