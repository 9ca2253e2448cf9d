//go:build e2e

package replay

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestLedgerUnderChange interrupts strict programs at each step, and changes something before they
// continue: see scenarios. A run may stop, but only if its edit concerns a call that it has made, and it
// must finish once an operator has decided.
func TestLedgerUnderChange(t *testing.T) {
	t.Parallel()
	var programs []*generatedProgram
	for _, seed := range ledgerSeeds(t, len(scenarios())) {
		programs = append(programs, generateWithScenario(seed))
	}
	var total changeCounts
	for group := range slices.Chunk(programs, 5) {
		t.Run(fmt.Sprint(group[0].seed, "-", group[len(group)-1].seed), func(t *testing.T) {
			m := startLedgerMesh(t, 1, group...)
			trials := interruptPrograms(m, t, group)
			restartWithEdits(m, t, group, trials)
			for _, r := range trials {
				r.resume(t)
			}
			for pending, round := slices.Clone(trials), 0; len(pending) > 0 && round < maxDecisions; round++ {
				pending = slices.DeleteFunc(pending, func(r *trial) bool { return !r.followAdvice(t) })
			}
			for _, r := range trials {
				r.checkUnderChange(t, &total)
			}
		})
	}
	t.Logf("%d combinations: %d stopped, %d false alarms, %d with wrong effects", total.combinations, total.stopped, total.falseAlarms, total.wrong)
}

// maxDecisions is the number of times that a run may stop: once for each edited call in a loop.
const maxDecisions = 12

type changeCounts struct{ combinations, stopped, falseAlarms, wrong int }

// changeFaults returns the faults that a program's scenario is combined with.
func (g *generatedProgram) changeFaults(uninterrupted ledger) (faults []fault) {
	if g.scenario.name == noRestartScenario {
		for _, ending := range []string{"kill", "kill-node", "timeout", "cancel"} {
			faults = append(faults, fault{ending, "c", 1}, fault{ending + "+retry", "c", 1})
		}
		return faults
	}
	return g.faults(uninterrupted, func(info site) (kinds []string) {
		if !info.busy {
			kinds = append(kinds, "kill-node")
		}
		if info.call && !info.busy && g.scenario.name != limitScenario {
			kinds = append(kinds, "rerun", "rerun")
		}
		return kinds
	})
}

// interruptPrograms starts a run for each fault, and waits until all are parked or have failed.
func interruptPrograms(m *e2e.Mesh, t *testing.T, programs []*generatedProgram) (trials []*trial) {
	var waiting []*trial
	for _, g := range programs {
		if g.scenario.name == deadlineScenario {
			continue
		}
		reference := startTrial(m, t, g, noFault)
		reference.check(t)
		for _, f := range g.changeFaults(reference.ledger) {
			r := startTrial(m, t, g, f)
			r.awaitInterruption(t)
			trials = append(trials, r)
		}
	}
	for _, g := range programs { // last, so that the node is killed before their deadlines
		if g.scenario.name == deadlineScenario {
			waiting = append(waiting, startTrial(m, t, g, fault{"outage", "-", 0}))
		}
	}
	for _, r := range waiting {
		r.awaitInterruption(t)
	}
	return append(trials, waiting...)
}

func (r *trial) awaitInterruption(t *testing.T) {
	n := r.m.Nodes[0]
	e2e.Await(t, e2e.WaitTimeout, func() string {
		got, _ := n.Client.AwaitRun(t.Context(), r.m.Workspace, r.run, time.Millisecond)
		if got.Done || len(r.ledger.find("parked")) > 0 || len(r.ledger.find("waiting")) > 0 && r.hasDeadline() {
			return ""
		}
		return r.report("the run has neither parked nor finished")
	})
	if strings.HasPrefix(r.fault.kind, "cancel") && len(r.ledger.find("parked")) > 0 {
		n.ExpectCLI("", "runs", "cancel", r.run)
	}
	if r.program.scenario.name == limitScenario {
		submitted, err := n.Client.Submit(t.Context(), client.SubmitRequest{WorkspaceID: r.m.Workspace, Module: r.program.module(), Target: "rival", Arguments: e2e.Arguments(r.ledger)})
		r.m.Must(err)
		r.rival = submitted.RunID
	}
}

func (r *trial) hasDeadline() bool {
	return slices.ContainsFunc(r.m.Nodes[0].Observations(r.run), func(o client.Observation) bool { return o.Kind == "deadline" })
}

// restartWithEdits kills the node, and starts it on the edited programs after all deadlines.
func restartWithEdits(m *e2e.Mesh, t *testing.T, programs []*generatedProgram, trials []*trial) {
	n := m.Nodes[0]
	n.HardKill()
	awaitNoExecutors(n)
	if slices.ContainsFunc(trials, func(r *trial) bool { return r.fault.kind == "outage" }) {
		time.Sleep(deadlineSeconds * time.Second)
	}
	for _, r := range trials {
		r.mayStop = r.program.scenario.mayStop && (r.ledger.count("effect")["c"] > 0 || r.fault == fault{"kill-node", "c", 1})
		if effect := r.program.scenario.acceptAfter; effect != "" {
			r.mayStop = r.ledger.count("effect")[effect] > 0 || r.fault == fault{"kill-node", effect, 1}
		}
		r.affected = len(r.ledger.find("waiting"))+len(r.ledger.find("parked"))+len(r.ledger.find("interrupted")) > 0
		r.record(t, "interrupted", r.fault.site)
	}
	for _, g := range programs {
		m.Write(g.module()+".py", g.version(2))
	}
	n.Start()
	m.Ready()
}

// resume does what the outside world and the operator do after the outage.
func (r *trial) resume(t *testing.T) {
	n := r.m.Nodes[0]
	switch {
	case r.affected && r.fault.kind == "outage":
		n.ExpectCLI("", "events", "send", strings.Join(r.ledger.find("waiting")[0], " "), "true")
	case r.affected && (r.fault.kind == "rerun" || r.program.scenario.name == noRestartScenario) && !r.result(t).OK():
		r.operate(t, "runs", "rerun", r.run, "--no-wait", "--yes")
	}
}

var (
	reuseAdvice  = regexp.MustCompile(`--reuse (R\w+:\d+) `)
	cancelAdvice = regexp.MustCompile(`runs cancel (R\w+:\d+)`)
)

// followAdvice waits for the run. If it was stopped, it continues the run as the error advises, and
// reports that it did so.
func (r *trial) followAdvice(t *testing.T) bool {
	outcome := r.result(t).Raw
	r.stopped = r.stopped || isStop(outcome)
	if accept := r.program.scenario.accept; accept != "" && r.mayStop && isStop(outcome) {
		command := cmp.Or(string(regexp.MustCompile(accept).Find(outcome)), "runs rerun --accept-changes "+r.run)
		r.operate(t, append(strings.Fields(command), "--no-wait")...)
		return true
	}
	if step := reuseAdvice.FindSubmatch(outcome); step != nil && r.mayStop {
		r.operate(t, "runs", "rerun", r.run, "--reuse", string(step[1]), "--no-wait")
		return true
	}
	if step := cancelAdvice.FindSubmatch(outcome); step != nil && r.mayStop { // it was parked before its effect
		r.operate(t, "runs", "cancel", string(step[1]))
		r.operate(t, "runs", "rerun", r.run, "--accept-changes", "--no-wait")
		return true
	}
	return false
}

func isStop(outcome []byte) bool { return bytes.Contains(outcome, []byte("NondeterminismError")) }

// checkUnderChange checks the outcome and the effects of a run.
func (r *trial) checkUnderChange(t *testing.T, counts *changeCounts) {
	result := r.result(t)
	if r.affected {
		counts.combinations++
	}
	if r.stopped {
		counts.stopped++
	}
	if r.stopped && !r.mayStop {
		counts.falseAlarms++
		t.Error(r.report(fmt.Sprintf("false alarm: %s", result.Raw)))
		return
	}
	if r.program.scenario.name == noRestartScenario && !result.OK() {
		r.provideUnknownOutcome(t)
	}
	var problems []string
	if isStop(result.Raw) && !reuseAdvice.Match(result.Raw) && r.program.scenario.accept == "" {
		// Only the old code can continue it. It may lack effects, and have some of a branch that it has
		// not entered yet.
		problems = slices.DeleteFunc(r.program.want.violations(r.ledger.count("effect")), func(v string) bool {
			return !strings.Contains(v, "is repeated") || strings.HasSuffix(v, "at most 0")
		})
	} else {
		problems = r.problems(t)
	}
	if r.rival != "" && e2e.Compact(r.m.Value(r.m.Nodes[0], r.rival)) != "true" {
		problems = append(problems, "a rival has taken the limit before the run finished")
	}
	if len(problems) > 0 {
		counts.wrong++
		t.Error(r.report(problems...))
	}
}

// provideUnknownOutcome repairs the call with restart=False, which a rerun must not have repeated.
func (r *trial) provideUnknownOutcome(t *testing.T) {
	if r.ledger.count("effect")["c"] == 0 { // on a busy machine, the timeout may come first
		r.record(t, "effect", "c", "manually")
	}
	for id, step := range r.m.Document(r.m.Nodes[0], r.run).Steps {
		if step.Target == "transfer" {
			r.operate(t, "runs", "repair", id, "--value", `"c"`, "--no-wait")
			return
		}
	}
}
