//go:build e2e

package replay

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// These tests check that an interrupted durable workflow has the effects of some uninterrupted run.
// They generate programs, interrupt each of them at each step, and compare the ledger in which the
// tasks record their effects with what the program allows.
//
//	COFLUX_LEDGER_SEEDS=100-199  runs the programs of other seeds, with all their faults

//go:embed testdata/ledger/world.py
var worldModule string

// ledgerSeeds returns the seeds in COFLUX_LEDGER_SEEDS, or else the first count seeds.
func ledgerSeeds(t *testing.T, count int) (seeds []int) {
	t.Helper()
	text := cmp.Or(os.Getenv("COFLUX_LEDGER_SEEDS"), fmt.Sprint("0-", count-1))
	for part := range strings.SplitSeq(text, ",") {
		from, to, _ := strings.Cut(part, "-")
		first, err1 := strconv.Atoi(from)
		last, err2 := strconv.Atoi(cmp.Or(to, from))
		if err1 != nil || err2 != nil || last < first {
			t.Fatalf("COFLUX_LEDGER_SEEDS is %q, want seeds or ranges such as 7,100-199", text)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// fault is a failure that is injected when a run reaches a site for the nth time.
type fault struct {
	kind, site string
	visit      int
}

func (f fault) String() string { return fmt.Sprintf("%s@%s#%d", f.kind, f.site, f.visit) }

var noFault = fault{"none", "-", 0}

// faults returns a fault for each visit to a site in the ledger of an uninterrupted run. Each visit
// gets one of the fault kinds that apply to its site, if there are any.
func (g *generatedProgram) faults(uninterrupted ledger, kinds func(site) []string) (faults []fault) {
	visits := uninterrupted.count("visit")
	for _, name := range slices.Sorted(maps.Keys(visits)) {
		info := g.sites[name]
		for visit := range min(visits[name], info.visits) {
			if applicable := kinds(info); len(applicable) > 0 {
				choice := crc32.ChecksumIEEE(fmt.Append(nil, g.seed, name, visit)) % uint32(len(applicable))
				faults = append(faults, fault{applicable[choice], name, visit + 1})
			}
		}
	}
	return faults
}

// crashes returns the kinds of faults that kill a process.
func (g *generatedProgram) crashes(info site) []string {
	switch {
	case info.batched:
		return []string{"kill-workflow"}
	case info.call:
		return []string{"kill-workflow", "kill-workflow", "kill"}
	case info.nested:
		return []string{"kill", "kill-twice", "kill", "kill-workflow"}
	}
	return []string{"kill", "kill", "kill-twice"}
}

// recoveries returns the ways to continue a run after an uncaught failure. With "-kill", a process
// is killed as soon as the run has made progress.
func (g *generatedProgram) recoveries(info site) []string {
	switch {
	case !info.call:
		return nil
	case !g.catchesErrors || g.strict:
		return []string{"rerun", "rerun-kill", "repair", "repair-kill", "fix", "retry"}
	}
	return []string{"keep-failures", "keep-failures-kill"} // the other recoveries rerun caught failures, as documented
}

// TestLedger kills processes and injects failures on one node.
func TestLedger(t *testing.T) {
	t.Parallel()
	var combinations atomic.Int64
	t.Cleanup(func() { t.Logf("%d combinations of a program and a fault", combinations.Load()) })
	for _, seed := range ledgerSeeds(t, len(constructs())) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			g := generate(seed)
			m := startLedgerMesh(t, 1, g)
			reference := startTrial(m, t, g, noFault)
			if reference.check(t); t.Failed() {
				return
			}
			for i, f := range append(g.faults(reference.ledger, g.crashes), g.faults(reference.ledger, g.recoveries)...) {
				if i%2 == 1 && os.Getenv("COFLUX_LEDGER_SEEDS") == "" {
					continue // to stay within a minute of CPU time
				}
				t.Run(f.String(), func(t *testing.T) {
					r := startTrial(m, t, g, f)
					r.recover(t)
					r.check(t)
					if len(r.ledger.find("interrupted")) > 0 { // because of a race, the run may have bypassed the site
						combinations.Add(1)
					}
				})
			}
		})
	}
}

// TestLedgerOnThreeNodes parks many runs at their fault sites, and then kills or drains a node that
// runs them. It is not parallel: its processes would starve those of other tests.
func TestLedgerOnThreeNodes(t *testing.T) {
	var programs []*generatedProgram
	for _, seed := range ledgerSeeds(t, len(constructs())) {
		programs = append(programs, generate(seed))
	}
	for group := range slices.Chunk(programs, len(constructs())) {
		t.Run(fmt.Sprint(group[0].seed, "-", group[len(group)-1].seed), func(t *testing.T) {
			m := startLedgerMesh(t, 3, group...)
			references := map[*generatedProgram]*trial{}
			for _, g := range group {
				references[g] = startTrial(m, t, g, noFault)
			}
			for _, g := range group {
				references[g].check(t)
			}
			for _, kind := range []string{"kill-node", "drain"} {
				var trials []*trial
				for _, g := range group {
					faults := g.faults(references[g].ledger, func(info site) []string {
						if info.busy {
							return nil
						}
						return []string{kind}
					})
					if len(faults) > 0 {
						trials = append(trials, startTrial(m, t, g, faults[g.rand.IntN(len(faults))]))
					}
				}
				interruptNode(m, t, kind, trials)
				for _, r := range trials {
					r.check(t)
				}
			}
		})
	}
}

// interruptNode waits until the runs are parked, and restarts the node with the most parked runs.
func interruptNode(m *e2e.Mesh, t *testing.T, kind string, trials []*trial) {
	parked := map[string]int{}
	for _, r := range trials {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if lines := r.ledger.find("parked"); len(lines) > 0 {
				parked[lines[0][3]]++
			} else if got, _ := m.Nodes[0].Client.AwaitRun(t.Context(), m.Workspace, r.run, time.Millisecond); !got.Done {
				return r.report("the run has neither parked nor finished")
			}
			return ""
		})
	}
	victim := slices.MaxFunc(m.Nodes, func(a, b *e2e.Node) int { return parked[a.ID] - parked[b.ID] })
	t.Logf("%s: %d runs, of which %d are parked on %s", kind, len(trials), parked[victim.ID], victim.Name)
	if kind == "drain" {
		victim.GracefulStop()
	} else {
		victim.HardKill()
	}
	awaitNoExecutors(victim)
	for _, r := range trials {
		r.record(t, "interrupted", r.fault.site)
	}
	victim.Start()
	m.Ready()
}

// awaitNoExecutors waits for the processes of a stopped node, which exit shortly after it.
func awaitNoExecutors(n *e2e.Node) {
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if pids := e2e.ExecutorPIDs(n.ID); len(pids) > 0 {
			return fmt.Sprintf("processes %v outlived their node", pids)
		}
		return ""
	})
}

// startLedgerMesh starts nodes that serve the programs, and answers their prompts.
func startLedgerMesh(t *testing.T, nodes int, programs ...*generatedProgram) *e2e.Mesh {
	t.Helper()
	m := e2e.NewMesh(t)
	m.Write("world.py", worldModule)
	args := []string{"--concurrency", "200"} // racers and parked tasks keep their slots
	hasPrompts := false
	for _, g := range programs {
		m.Write(g.module()+".py", g.version(1))
		args = append(args, "--repo", g.module())
		hasPrompts = hasPrompts || strings.Contains(g.source(), "Prompt(")
		if g.scenario != nil && (g.scenario.name == "rename" || g.scenario.name == "move") {
			// A workflow without a process is not replayed while it waits for a task that no node has.
			m.Write("pyproject.toml", "[tool.coflux]\nrelease-waiting = false\n")
		}
	}
	for range nodes {
		m.Add(args...)
	}
	m.Ready()
	faulttest.NoRetry(t)
	if hasPrompts {
		done := make(chan struct{})
		t.Cleanup(func() { <-done })
		go func() {
			defer close(done)
			answerPrompts(t.Context(), m.Nodes[0].Client, m.Workspace)
		}()
	}
	return m
}

// answerPrompts answers yes before a run is interrupted, and no afterwards. A prompt consists of
// the ledger path and the name of an effect. Failed requests are retried by the next poll.
func answerPrompts(ctx context.Context, c *client.Client, workspace string) {
	recorded := map[string]bool{}
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		open, _ := c.Inputs(ctx, workspace)
		for id := range open.Value {
			input, err := c.Input(ctx, id)
			if err != nil {
				continue
			}
			path, name, _ := strings.Cut(input.Value.Template, " ")
			if l := ledger(path); recorded[id] || l.record("effect", name, id) == nil {
				recorded[id] = true
				_ = c.RespondInput(ctx, id, json.RawMessage(strconv.FormatBool(len(l.find("interrupted")) == 0)))
			}
		}
	}
}

// trial is a run of a program with a fault.
type trial struct {
	m            *e2e.Mesh
	program      *generatedProgram
	fault        fault
	ledger       ledger
	run          string
	reproCommand string // the command that reproduces the trial

	// These are set only in TestLedgerUnderChange.
	affected bool   // the fault has happened
	mayStop  bool   // the edit could repeat an effect
	stopped  bool   // an attempt has failed with NondeterminismError
	rival    string // a run that needs the same limit
}

func startTrial(m *e2e.Mesh, t *testing.T, g *generatedProgram, f fault) *trial {
	t.Helper()
	r := &trial{m: m, program: g, fault: f, ledger: ledger(filepath.Join(m.Dir, fmt.Sprintf("ledger-%d-%s", g.seed, f)))}
	seeds := strings.Split(t.Name(), "/")[1]
	r.reproCommand = fmt.Sprintf("COFLUX_LEDGER_SEEDS=%s go test -tags e2e ./cmd/internal/dev/e2e/replay -run '^%s$'",
		seeds, strings.Replace(t.Name(), "/", "$/", 1))
	r.record(t, "fault", strings.TrimSuffix(f.kind, "+retry"), f.site, f.visit)
	request := client.SubmitRequest{WorkspaceID: m.Workspace, Module: g.module(), Target: "main", Arguments: e2e.Arguments(r.ledger)}
	if strings.HasSuffix(f.kind, "retry") {
		request.Options = map[string]json.RawMessage{"retries": json.RawMessage(`{"limit":1}`)}
	}
	submitted, err := m.Nodes[0].Client.Submit(t.Context(), request)
	if err != nil {
		t.Fatal(r.report(err.Error()))
	}
	r.run = submitted.RunID
	return r
}

func (r *trial) record(t *testing.T, fields ...any) {
	t.Helper()
	if err := r.ledger.record(fields...); err != nil {
		t.Fatal(err)
	}
}

func (r *trial) report(problems ...string) string {
	return fmt.Sprintf("seed %d, fault %s, run %s:\n%s\n\nprogram:\n%s\nledger:\n%s\nreplay: %s",
		r.program.seed, r.fault, r.run, strings.Join(problems, "\n"), r.program.source(), r.ledger.text(), r.reproCommand)
}

func (r *trial) result(t *testing.T) *client.Result {
	t.Helper()
	// After a restart, all trials resume at once. A run that still makes progress is not stuck.
	for round := 1; ; round++ {
		before := r.ledger.text()
		result, err := e2e.AwaitResult(t.Context(), r.m.Nodes[0], r.m.Workspace, r.run, e2e.WaitTimeout)
		if err == nil {
			return result
		}
		if round == maxWaitRounds || r.ledger.text() == before {
			t.Fatal(r.report("the run did not finish: " + err.Error()))
		}
	}
}

// maxWaitRounds ends the wait for a run that loops forever, in multiples of WaitTimeout.
const maxWaitRounds = 5

// recover waits for an injected failure, and continues the run as an operator would.
func (r *trial) recover(t *testing.T) {
	t.Helper()
	kind := strings.TrimSuffix(r.fault.kind, "-kill")
	commands := map[string][][]string{
		"rerun":         {{"runs", "rerun", r.run, "--yes"}},
		"keep-failures": {{"runs", "rerun", r.run, "--keep-failures", "--yes"}},
		"repair":        {{"runs", "repair", r.run, "--value", strconv.Quote(r.fault.site), "--yes"}},
		"fix":           {{"fix", r.run, "--no-run"}, {"fix", r.run, "--done", "--yes"}},
	}[kind]
	if commands == nil || r.result(t).Type != client.ResultError || len(r.ledger.find("interrupted")) == 0 {
		return
	}
	if kind == "repair" {
		r.record(t, "effect", r.fault.site, "manually")
	}
	for i, args := range commands {
		if i == len(commands)-1 {
			args = append(args, "--no-wait")
		}
		r.operate(t, args...)
	}
}

// operate runs a command that must succeed.
func (r *trial) operate(t *testing.T, args ...string) {
	t.Helper()
	env := []string{"COFLUX_HOST=" + r.m.Nodes[0].Host()}
	if o := e2e.RunBinary(t, r.m.Code, env, e2e.WaitTimeout, "coflux", args...); o.Status != 0 {
		t.Error(r.report(fmt.Sprintf("coflux %s: %s", strings.Join(args, " "), o)))
	}
}

// check waits for the run to finish, and checks it against the oracle.
func (r *trial) check(t *testing.T) {
	t.Helper()
	if problems := r.problems(t); len(problems) > 0 {
		t.Error(r.report(problems...))
	}
}

func (r *trial) problems(t *testing.T) (problems []string) {
	t.Helper()
	if result := r.result(t); result.Type != client.ResultValue || string(result.Value.Data) != `"main"` {
		problems = append(problems, fmt.Sprintf("the run ended with %s", result.Raw))
	}
	problems = append(problems, r.program.want.violations(r.ledger.count("effect"))...)
	warnings, err := r.m.Nodes[0].Client.Logs(t.Context(), client.LogQuery{Run: r.run, Level: 4, Grep: "is not deterministic"})
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range warnings.Value.Logs {
		problems = append(problems, "the run has a warning: "+*line.Template)
	}
	return problems
}
