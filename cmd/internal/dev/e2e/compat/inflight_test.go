//go:build e2e

package compat

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// This file finishes the durable runs that ../testdata/formats/inflight.py leaves waiting. Each must
// end as it would have without the upgrade: with its answers, without a repeated question or effect.

// variants returns the meshes of inflight.py in the stored data. Version 0.6.0 had other defaults without
// and with edition = "2027" in a project.
func (f *format) variants() []string {
	if f.number == 8 {
		return []string{"plain", "edition"}
	}
	return []string{"current"}
}

// inFlightFlags are the FLAGS of inflight.py.
var inFlightFlags = strings.Fields("--repo repo_orders --repo installed_orders --reload --archive-after 1s")

// TestRunsInFlightDuringUpgrade starts the runs on three nodes of the previous release, and upgrades
// those under load. A group of runs finishes after each node.
func TestRunsInFlightDuringUpgrade(t *testing.T) {
	// Not parallel: each mesh has about a hundred waiting processes.
	previous := buildPreviousRelease(t)
	groups := []string{"first", "second", "third"}
	const variant = "current"
	m := e2e.NewMesh(t)
	m.Program = previous.node()
	m.Env = inFlightEnv(m.Dir)
	runInFlightScript(m, previous, "prepare", m.Dir, variant)
	for range 3 {
		m.Add(slices.Concat(inFlightFlags, []string{"--repo", "flows", "--python", formatPython()})...)
	}
	m.Ready()
	start := []string{"start", m.Dir, previous.bin, m.Nodes[0].Host()}
	runInFlightScript(m, previous, append(start, groups...)...)
	runs := readRunsInFlight(m.Nodes[0], m.Dir, variant)

	stop := m.StartSubmitting("r")
	for i, group := range groups {
		restartWith(filepath.Join(e2e.Bin, "coflux-node"), m.Nodes[i])
		runs.finish(group)
	}
	t.Logf("%d submissions during the upgrade", stop())
	m.Settle(e2e.WaitTimeout)
	for id, run := range m.Runs(m.Nodes[0]) {
		if run.Module != "flows" { // the history has only the submissions of the load
			m.History.Invoke(checker.Event{Op: "submit", Client: id})(checker.Event{Run: id}, nil)
		}
	}
	m.Verify(true)
}

func inFlightEnv(home string) []string {
	return []string{"PROMISE=" + filepath.Join(home, "notes"), "PYTHONPATH=" + filepath.Join(home, "site-packages")}
}

func runInFlightScript(m *e2e.Mesh, p programs, args ...string) {
	m.T.Helper()
	argv := append([]string{"-B", e2e.Testdata("formats", "inflight.py")}, args...)
	script := exec.CommandContext(m.T.Context(), formatPython(), argv...)
	script.Dir = m.Dir
	script.Env = append(e2e.Environment(), "PYTHONPATH="+p.sdk(), "LIBRARIES="+e2e.LibrariesPython())
	if out, err := script.CombinedOutput(); err != nil {
		m.T.Fatalf("inflight.py %s: %v\n%s", args[0], err, out)
	}
}

// checkRunsInFlight opens the meshes of inflight.py in the stored data.
func (f *format) checkRunsInFlight() {
	for _, variant := range f.variants() {
		f.T.Run(variant, func(t *testing.T) { f.finishStoredRuns(t, variant) })
	}
}

func (f *format) finishStoredRuns(t *testing.T, variant string) {
	m := e2e.NewMesh(t)
	m.Dir = filepath.Join(f.Dir, variant)
	m.Code = filepath.Join(m.Dir, "code")
	m.Env = inFlightEnv(m.Dir)
	checkDefaultsReport(m, variant)
	removeEdition(m, "code") // as check-upgrade advises
	n := m.Add(slices.Concat(inFlightFlags, []string{"--python", formatPython()})...)
	m.Ready()
	if doctor := n.CLI("doctor").Stdout; strings.Contains(doctor, "keeps the defaults") != (variant == "plain") {
		t.Errorf("doctor printed:\n%s", doctor)
	}
	runs := readRunsInFlight(n, m.Dir, variant)
	if !f.hasSamePython() { // sent code and the keys of Cache(code=True) contain bytecode
		t.Log("the data is for another Python version: some checks are left to TestFormatsWithFreshData")
		maps.DeleteFunc(runs.ids, func(name, _ string) bool {
			return strings.Contains(name, "-sent-") || strings.HasSuffix(name, "-cached")
		})
	}
	runs.hasNewInputs = f.recordsInputs()
	runs.finish("stored")
}

// removeEdition removes the line edition from a project of inflight.py, if it has one.
func removeEdition(m *e2e.Mesh, project string) {
	file := filepath.Join(m.Dir, project, "pyproject.toml")
	text, err := os.ReadFile(file)
	m.Must(err)
	m.Must(os.WriteFile(file, bytes.ReplaceAll(text, []byte("edition = \"2027\"\n"), nil), 0o600))
}

// checkDefaultsReport checks what check-upgrade says about the projects of a stored mesh.
func checkDefaultsReport(m *e2e.Mesh, variant string) {
	report := func(status int, modules ...string) string {
		args := []string{"check-upgrade", "--data-dir", "n1", "--path", m.Code, "--python", formatPython()}
		o := e2e.RunBinary(m.T, m.Dir, m.Env, e2e.WaitTimeout, "coflux-node", append(args, modules...)...)
		if o.Status != status {
			m.T.Errorf("check-upgrade: %s, want the status %d", o, status)
		}
		return o.Stdout
	}
	changes := regexp.MustCompile(`(?s)deploy them again: deployed version.*repo_orders.*Unfinished runs \([1-9]`)
	editions := regexp.MustCompile(`remove the line edition .*deployed_orders.*repo_orders`)
	got := report(0, "--repo", "repo_orders")
	if changes.MatchString(got) != (variant == "plain") || editions.MatchString(got) == (variant == "plain") {
		m.T.Errorf("check-upgrade printed:\n%s", got)
	}
	m.Write("eager.py", "import coflux\n@coflux.task\ndef load(): pass\nload()\n")
	if got := report(1, "--repo", "eager"); !strings.Contains(got, "calls load during the import") {
		m.T.Errorf("check-upgrade printed:\n%s", got)
	}
}

// runsInFlight is a mesh with the runs of inflight.py.
type runsInFlight struct {
	node          *e2e.Node
	home, variant string
	ids           map[string]string // by name
	// hasNewInputs reports that cached results have read a variable that has changed since.
	hasNewInputs bool
}

func readRunsInFlight(n *e2e.Node, home, variant string) runsInFlight {
	text, err := os.ReadFile(filepath.Join(home, "runs.json"))
	n.Mesh.Must(err)
	ids := e2e.Decode[map[string]string](n.Mesh.T, string(text))
	return runsInFlight{node: n, home: home, variant: variant, ids: ids}
}

// waitingRun is a run of ../testdata/formats/code/inflight.
type waitingRun struct {
	id, name        string
	place, workflow string
	// hasEdition reports that it has the current defaults, except for the prompts of code that 0.6.0 has sent.
	hasEdition bool
}

// finish continues the runs of a group, and checks their outcomes.
func (r runsInFlight) finish(group string) {
	t := r.node.Mesh.T
	var runs, redeployed []waitingRun
	for _, name := range slices.Sorted(maps.Keys(r.ids)) {
		parts := strings.Split(name, "-")
		run := waitingRun{id: r.ids[name], name: name, place: parts[1], workflow: parts[2]}
		run.hasEdition = r.variant == "current" || (r.variant == "edition" && run.place != "installed")
		switch {
		case parts[0] != group:
		case run.workflow == "redeployed":
			redeployed = append(redeployed, run)
		default:
			runs = append(runs, run)
		}
	}
	if len(runs) == 0 {
		t.Fatalf("there are no runs in the group %s", group)
	}
	for _, run := range runs {
		r.resume(run)
	}
	for _, run := range runs {
		r.check(run)
	}
	for _, run := range redeployed {
		project := r.node.Mesh.WriteProject("deployed", map[string]string{"added.py": ""})
		removeEdition(r.node.Mesh, "deployed")
		r.node.ExpectCLI("", "deploy", project)
		r.resume(run)
		r.check(run)
	}
}

func (r runsInFlight) resume(run waitingRun) {
	switch run.workflow {
	case "unanswered":
		r.node.ExpectCLI("", "inputs", "respond", run.id+"/i1", `"first"`)
	case "failed", "redeployed":
		r.node.Mesh.Must(os.WriteFile(filepath.Join(r.home, "notes", "fixed "+run.name), nil, 0o600))
		r.node.ExpectCLI("", "runs", "rerun", run.id, "--no-wait")
	case "cancelled":
		r.node.ExpectCLI("", "runs", "cancel", run.id)
	default:
		r.node.ExpectCLI("", "events", "send", run.name, "1")
	}
}

// outcome is how a run ends. result is a pattern for its value, or else for its kind of result.
type outcome struct{ result, effects string }

var outcomes = map[string]outcome{
	"unanswered": {`^"first"$`, "began first"},
	"answered":   {`^"first"$`, "first ended"},
	"repeated":   {`^\["first", ?"first", ?"first"\]$`, ""},
	"timestamp":  {`^"ended"$`, "began ended"},
	"lenient":    {`^"ended"$`, "began ended"},
	"changed":    {`^"ended"$`, "began audited fixed ended"},
	"loop":       {`^4$`, "letter letter letter letter"},
	"unknown":    {`^\["deposit", ?"balance"\]$`, "deposit balance"},
	"reconciled": {`^\["deposit", ?"balance"\]$`, "deposit balance"},
	"cached":     {`^7$`, "priced"},
	"failed":     {`^"first"$`, "first"},
	"redeployed": {`^"first"$`, "first"},
	"imported":   {`^19$`, "began ended"},
	"throttled":  {`^"served"$`, "tried tried tried tried"},
	"cancelled":  {`"cancelled"`, "began cleaned"},
}

func (r runsInFlight) check(run waitingRun) {
	t := r.node.Mesh.T
	want, ok := outcomes[run.workflow]
	if !ok {
		t.Fatalf("%s has no expected outcome", run.name)
	}
	if run.workflow == "repeated" && run.hasEdition && (run.place != "sent" || r.variant == "current") {
		want.result = `^\["first", ?"second", ?"third"\]$`
		r.node.ExpectCLI("", "inputs", "respond", r.node.AwaitPrompt(run.id), `"third"`)
	}
	if problem := r.awaitOutcome(run, want); problem != "" {
		t.Errorf("%s: %s\n%s", run.name, problem, r.node.CLI("runs", "inspect", run.id))
	}
	// The key of a cached result changes only with the defaults of its code.
	keepsKey := run.place == "deployed" || (run.place == "repo" && run.hasEdition)
	if run.workflow == "cached" && keepsKey && !r.hasNewInputs {
		r.node.ExpectCLI("^7", "submit", "--result", run.place+"_orders/quote", run.name)
	}
	if got := r.effects(run); got != want.effects {
		t.Errorf("%s had the effects %q, want %q", run.name, got, want.effects)
	}
}

// awaitOutcome returns what is wrong with the end of a run, or "". It stops at an open question.
func (r runsInFlight) awaitOutcome(run waitingRun, want outcome) (problem string) {
	m := r.node.Mesh
	timeout := e2e.Poll(e2e.WaitTimeout, func() string {
		result, err := e2e.AwaitResult(m.T.Context(), r.node, m.Workspace, run.id, time.Second)
		if open := r.node.CLI("inputs", "list", "--run", run.id).Stdout; strings.Contains(open, run.id+"/i") {
			problem = "a question was asked again:\n" + open
			return ""
		}
		if err != nil {
			return err.Error()
		}
		got := string(result.Raw)
		if result.Value != nil {
			got = string(result.Value.Data)
		}
		if !regexp.MustCompile(want.result).MatchString(got) {
			problem = fmt.Sprintf("it ended with %s, want %s", got, want.result)
		}
		return ""
	})
	return problem + timeout
}

// effects returns the effects of a run in order, separated by spaces.
func (r runsInFlight) effects(run waitingRun) string {
	text, err := os.ReadFile(filepath.Join(r.home, "notes", "effects"))
	r.node.Mesh.Must(err)
	var steps []string
	for line := range strings.SplitSeq(string(text), "\n") {
		if step, ok := strings.CutPrefix(line, run.name+" "); ok {
			steps = append(steps, step)
		}
	}
	return strings.Join(steps, " ")
}
