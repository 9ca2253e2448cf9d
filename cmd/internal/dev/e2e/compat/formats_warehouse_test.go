//go:build e2e

package compat

import (
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// This file checks the workflows of ../testdata/formats/code/warehouse.py and of the project pricing
// next to it.

// checkFormat9Features checks the features added in 6f7ff593.
func (f *format) checkFormat9Features() {
	f.T.Helper()
	f.checkPeriods()
	f.checkCacheInputs()
	f.checkExistingRows()
	f.checkBadVersion()

	f.answerOpenPrompt(f.runs["inline"])
	f.expectResult(f.runs["inline"], `["debit","credit"]`)
	f.expectEffects("inline ", "debit", "credit")

	f.answerOpenPrompt(f.runs["resolved"])
	f.expectResult(f.runs["resolved"], `"receipt 7"`)
	f.expectEffects("wired", "")
}

// recordsInputs reports whether the stored results have their inputs. A cached task that reads the variable
// PROMISE then runs again, because the data is opened in another directory.
func (f *format) recordsInputs() bool { return f.number >= 9 }

// checkPeriods checks that a backfill runs only the day that has failed, and that a stored success joins
// only one of the same day.
func (f *format) checkPeriods() {
	f.T.Helper()
	f.openGate("sales")
	days := []string{"--from", "2026-03-01", "--to", "2026-03-03"}
	f.queryNode.ExpectCLI("", slices.Concat([]string{"backfill", "warehouse/sales", "--outdated", "--yes"}, days)...)
	f.expectEffects("sales ", "1", "2", "2", "3")

	f.expectRun("null", "warehouse/stock", "tuesday")
	f.expectRun("null", "warehouse/stock", "monday")
	f.expectAllResults("warehouse/merge", `"monday"`)
}

// checkCacheInputs checks that a cached result is reused only while the variable that it has read is unchanged.
func (f *format) checkCacheInputs() {
	f.T.Helper()
	f.expectRun(`"day"`, "warehouse/quote")
	f.queryNode.ExpectCLI("", "env", "set", "TARIFF", "night")
	f.expectRun(`"night"`, "warehouse/quote")
	f.expectEffects("tariff ", "day", "night")
	if f.hasSamePython() { // Cache(code=True) hashes bytecode
		f.expectOutput(f.runs["serial"], "submit", "--result", "pricing/serial")
	}
}

// checkExistingRows checks that the rows of a first poll still wait for a choice.
func (f *format) checkExistingRows() {
	f.T.Helper()
	f.expectAllResults("warehouse/pick")
	f.queryNode.ExpectCLI("", "triggers", "resume", "pick", "--existing", "run")
	f.expectAllResults("warehouse/pick", `"desk"`, `"lamp"`, `"sofa"`)
}

// checkBadVersion checks that declared settings stay, and that a run does not continue with a result of a
// version that was rolled back.
func (f *format) checkBadVersion() {
	f.T.Helper()
	f.expectOutput(`pricing +3 `, "concurrency", "list")
	run := f.runs["bad result"]
	f.coflux("inputs", "respond", run+"/i1", `"yes"`) // it may have stopped already
	f.coflux("runs", "inspect", "--wait", run)
	stop := f.coflux("runs", "result", run)
	decision := regexp.MustCompile(`--accept (\w+)`).FindStringSubmatch(stop)
	if decision == nil {
		f.T.Fatalf("the run has not stopped at the bad result: %s", stop)
	}
	f.queryNode.ExpectCLI("", "runs", "rerun", run, "--accept", decision[1], "--repeat-steps", "--no-wait")
	f.expectResult(run, `"correct EUR"`)
}

// expectAllResults waits until the runs of a workflow have exactly these sorted results.
func (f *format) expectAllResults(workflow string, want ...string) {
	f.T.Helper()
	e2e.Await(f.T, e2e.WaitTimeout, func() string {
		if got := f.results(workflow); !slices.Equal(got, want) {
			return "the runs of " + workflow + " returned " + strings.Join(got, ", ")
		}
		return ""
	})
}
