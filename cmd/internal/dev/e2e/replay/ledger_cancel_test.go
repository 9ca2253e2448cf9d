//go:build e2e

package replay

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// generateWithCleanup returns a program that compensates with two calls when it is cancelled. Both
// record the line at which it was interrupted.
func generateWithCleanup(seed int) *generatedProgram {
	s := startProgram(seed, seed%2 == 0, nil, `cleanup="10m"`)
	body := s.open("try:")
	body.mainBody()
	sleep := map[bool]string{false: "coflux.sleep", true: "await coflux.asleep"}[s.async]
	body.open(`if find(ledger, "fault", "cancel"):`).emit("note(ledger, \"finished\", \"main\")\n%s(3600)", sleep)
	body.emit(`return "main"`)
	cleanup := s.open("except (coflux.Interrupted, asyncio.CancelledError) as exc:")
	cleanup.emit("%s", s.call("audit", `f"undo.first.{exc.__traceback__.tb_lineno}"`))
	cleanup.emit("crash_during_cleanup(ledger)")
	cleanup.emit("%s", s.call("audit", `f"undo.second.{exc.__traceback__.tb_lineno}"`))
	cleanup.emit("raise")
	return s.generatedProgram
}

// TestLedgerUnderCancellation cancels programs at their sites, and kills most of them in the middle
// of their clean-up.
func TestLedgerUnderCancellation(t *testing.T) {
	t.Parallel()
	for _, seed := range ledgerSeeds(t, len(constructs())) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			g := generateWithCleanup(seed)
			m := startLedgerMesh(t, 1, g)
			reference := startTrial(m, t, g, noFault)
			if reference.check(t); t.Failed() {
				return
			}
			for i, f := range g.faults(reference.ledger, func(site) []string { return []string{"cancel"} }) {
				if i%5 != 0 && os.Getenv("COFLUX_LEDGER_SEEDS") == "" {
					continue // to stay within a minute of CPU time
				}
				t.Run(f.String(), func(t *testing.T) {
					r := startTrial(m, t, g, f)
					if i%4 != 3 {
						r.record(t, "crash", "cleanup")
					}
					e2e.Await(t, e2e.WaitTimeout, func() string {
						if len(r.ledger.find("parked"))+len(r.ledger.find("finished")) == 0 {
							return r.report("the run has neither parked nor finished")
						}
						return ""
					})
					err := m.Nodes[0].Client.CancelExecution(t.Context(), m.Workspace, r.run+":1:1", false)
					if err != nil {
						t.Fatal(err)
					}
					r.record(t, "interrupted", f.site)
					if problems := r.cleanupProblems(t); len(problems) > 0 {
						t.Error(r.report(problems...))
					}
				})
			}
		})
	}
}

// cleanupProblems checks that a cancelled run has repeated nothing, and that its last effects are
// those of one complete clean-up.
func (r *trial) cleanupProblems(t *testing.T) (problems []string) {
	t.Helper()
	if result := r.result(t); result.Type != client.ResultCancelled {
		problems = append(problems, fmt.Sprintf("the run ended with %s", result.Raw))
	}
	for _, violation := range r.program.want.violations(r.ledger.count("effect")) {
		// A cancelled run may stop before the first effect of a branch, by which it is recognized.
		if strings.Contains(violation, "is repeated") && !strings.Contains(violation, ".charge") && !isRacer(violation) {
			problems = append(problems, violation)
		}
	}
	var last []string
	for _, line := range r.ledger.find("effect") {
		if name := line[0]; strings.HasPrefix(name, "undo.") || len(last) > 0 && !strings.HasSuffix(name, ".asked") {
			last = append(last, name)
		}
	}
	if len(last) != 2 || !strings.HasPrefix(last[0], "undo.first.") || last[1] != strings.Replace(last[0], "first", "second", 1) {
		problems = append(problems, fmt.Sprintf("the effects from the start of the clean-up are %v", last))
	}
	return append(problems, slices.DeleteFunc(warnings(r.m, t, r.run), func(text string) bool {
		return strings.Contains(text, "in its own code") || // on a busy machine, at its site
			!strings.Contains(text, "clean") && !strings.Contains(text, "deterministic")
	})...)
}

func isRacer(violation string) bool {
	return strings.Contains(violation, ".a is") || strings.Contains(violation, ".b is")
}

// warnings returns the warnings of all attempts of a run's workflow.
func warnings(m *e2e.Mesh, t *testing.T, run string) (warnings []string) {
	t.Helper()
	doc, err := m.Nodes[0].Client.Run(t.Context(), m.Workspace, run)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range doc.Value.Steps[run+":1"].Executions {
		warnings = append(warnings, e.Warnings...)
	}
	return warnings
}
