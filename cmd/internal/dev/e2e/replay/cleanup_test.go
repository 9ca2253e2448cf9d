//go:build e2e

package replay

import (
	"cmp"
	_ "embed"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

//go:embed testdata/ledger/cleanups.py
var cleanupsModule string

// cleanupRun is a run of a workflow in cleanups.py.
type cleanupRun struct {
	*testing.T
	m      *e2e.Mesh
	id     string
	ledger ledger
}

func startCleanupMesh(t *testing.T) *e2e.Mesh {
	m := e2e.NewMesh(t)
	m.Write("world.py", worldModule)
	m.Write("cleanups.py", cleanupsModule)
	m.Add("--repo", "cleanups", "--concurrency", "4", "--kill-grace", "1m")
	m.Ready()
	return m
}

// startCleanupRun starts a run. A strict one is killed in the middle of its clean-up.
func startCleanupRun(m *e2e.Mesh, t *testing.T, workflow, wait string) *cleanupRun {
	r := &cleanupRun{T: t, m: m, ledger: ledger(filepath.Join(m.Dir, "ledger-"+workflow+"-"+wait))}
	if strings.HasPrefix(workflow, "strict") {
		if err := r.ledger.record("crash", "cleanup"); err != nil {
			t.Fatal(err)
		}
	}
	submitted, err := m.Nodes[0].Client.Submit(t.Context(), client.SubmitRequest{WorkspaceID: m.Workspace, Module: "cleanups", Target: workflow, Arguments: e2e.Arguments(r.ledger, wait)})
	if err != nil {
		t.Fatal(err)
	}
	r.id = submitted.RunID
	return r
}

func (r *cleanupRun) awaitParked(times int) {
	r.Helper()
	e2e.Await(r.T, e2e.WaitTimeout, func() string {
		if len(r.ledger.find("parked")) < times {
			return "the run has not parked:\n" + r.ledger.text()
		}
		return ""
	})
}

func (r *cleanupRun) cancel() {
	r.Helper()
	r.awaitParked(1)
	if err := r.m.Nodes[0].Client.CancelExecution(r.Context(), r.m.Workspace, r.id+":1:1", false); err != nil {
		r.Fatal(err)
	}
	if err := r.ledger.record("interrupted", "-"); err != nil {
		r.Fatal(err)
	}
}

// expect checks the result, the effects in order, and a part of the warnings, or "" for none.
func (r *cleanupRun) expect(result, effects, warning string) {
	r.Helper()
	got, err := e2e.AwaitResult(r.Context(), r.m.Nodes[0], r.m.Workspace, r.id, e2e.WaitTimeout)
	if err != nil {
		r.Fatalf("%v\n%s", err, r.ledger.text())
	}
	var names []string
	for _, line := range r.ledger.find("effect") {
		names = append(names, line[0])
	}
	warnings := strings.Join(warnings(r.m, r.T, r.id), "\n")
	if got.Type != result || strings.Join(names, " ") != effects || !strings.Contains(warnings, warning) || warning == "" && warnings != "" {
		r.Errorf("got %s, effects %v and warnings %q, want %s, [%s] and %q", got.Type, names, warnings, result, effects, warning)
	}
}

func TestCleanupAtEachWait(t *testing.T) {
	t.Parallel()
	const usual = "start save stop"
	special := map[string]string{
		"unwinding":  "start unwound save stop",
		"program":    "start unwound save stop",
		"shield":     "start first second save stop",
		"exit-stack": "start second save stop",
		"child":      "start inner-start inner-save inner-stop save stop",
		"gather":     "start branch save stop",
	}
	const blocking, async = "call unwinding select poll map stream pool own-loop child sleep event question own-code program shield exit-stack", "call shield blocking gather wait-for stream sleep event own-code"
	m := startCleanupMesh(t)
	for workflow, waits := range map[string]string{"plain": blocking, "strict": blocking + " suspense suspend", "plain_async": async, "strict_async": async} {
		for wait := range strings.FieldsSeq(waits) {
			t.Run(workflow+"/"+wait, func(t *testing.T) {
				r := startCleanupRun(m, t, workflow, wait)
				r.cancel()
				warning := ""
				if wait == "exit-stack" {
					warning = "leaving a `with` block"
				} else if strings.HasPrefix(workflow, "strict") && (wait == "own-code" || wait == "program") {
					warning = "in its own code"
				}
				r.expect(client.ResultCancelled, cmp.Or(special[wait], usual), warning)
			})
		}
	}
	t.Run("swallowed", func(t *testing.T) {
		r := startCleanupRun(m, t, "plain", "swallow")
		r.cancel()
		r.expect(client.ResultCancelled, "start", "resumed its work")
	})
	t.Run("timeout", func(t *testing.T) { startCleanupRun(m, t, "timed", "call").expect("timeout", "stop", "") })
}

// A clean-up survives the loss of its node, shows in the CLI, and ends with --force.
func TestCleanupCommands(t *testing.T) {
	t.Parallel()
	m := startCleanupMesh(t)
	n, r := m.Nodes[0], startCleanupRun(m, t, "stuck", "call")
	r.awaitParked(1)
	n.ExpectCLI("is cleaning up", "runs", "cancel", r.id)
	r.awaitParked(2)
	n.HardKill()
	awaitNoExecutors(n)
	n.Start()
	m.Ready()
	r.awaitParked(3)
	n.ExpectCLI("cleaning up", "runs", "list")
	n.ExpectCLI("Cleaning up", "runs", "inspect", "--no-wait", r.id)
	n.ExpectCLI("Execution cancelled", "runs", "cancel", "--force", r.id)
	r.expect(client.ResultCancelled, "save", "did not finish")
}

func TestUnknownOutcomeStopsCleanup(t *testing.T) {
	t.Parallel()
	s := startSagaShop(t)
	for _, c := range []struct{ workflow, how, remedy, effects string }{
		{"order", "hang", "forget", "release"},
		{"order", "hang with key", "forget", "release"},
		{"order", "repaired with key", "repair", "release"},
		{"direct", "repaired", "repair", "release"},
		{"parent", "nested", "repair", "release release"},
		{"refunding", "refunded", "repair", "refund"},
		{"refunding", "recorded", "record", "refund"},
	} {
		run := e2e.SubmitNoWait(s.Node, "shop/"+c.workflow, s.log, c.how)
		s.expectEffects("charge")
		s.ExpectCLI(``, "runs", "cancel", run)
		s.AwaitMention("The clean-up was stopped", "runs", "inspect", run)
		s.AwaitMention("charge:"+c.how, "failures")
		s.expectEffects("")
		s.AwaitMention("CleanupFailed", "failures")
		switch c.remedy {
		case "forget":
			s.ExpectCLI(``, "once", "forget", "--yes", "--undone", "charge:"+c.how)
			s.CLI(s.advice(run, "runs rerun")...)
		case "record":
			s.ExpectCLI(``, "once", "record", "--value", "paid", "charge:"+c.how)
			s.ExpectCLI(``, "failures", "retry", "--all", "--yes")
		default:
			s.CLI(append(s.advice(run, "failures resolve"), "--value", "paid")...)
		}
		s.expectEffects(c.effects)
		s.AwaitMention("No open failures", "failures")
	}

	run := e2e.SubmitNoWait(s.Node, "shop/unguarded", s.log, "unguarded with key")
	s.expectEffects("charge")
	s.ExpectCLI(``, "runs", "cancel", run)
	s.AwaitMention(run, "runs", "list", "--status", "cancelled")
	if out := s.CLI("runs", "inspect", run).String(); strings.Contains(out, "clean-up") {
		t.Error(out)
	}
	s.AwaitMention("charge:unguarded with key", "failures")

	run = e2e.SubmitNoWait(s.Node, "shop/idle", s.log)
	s.expectEffects("idle")
	awaitRelease(s.Node, run)
	s.ExpectCLI(``, "runs", "cancel", run)
	s.AwaitMention(run, "runs", "list", "--status", "cancelled")
	if out := s.CLI("runs", "inspect", run).String(); strings.Contains(out, "no clean-up call") {
		t.Error(out)
	}
}
