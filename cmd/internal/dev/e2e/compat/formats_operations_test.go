//go:build e2e

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// This file checks the workflows of ../testdata/formats/code/operations.py.

// openGate lets the tasks that wait in hold(name) continue.
func (f *format) openGate(name string) {
	f.T.Helper()
	f.Must(os.WriteFile(filepath.Join(f.effectsDir, "open "+name), nil, 0o600))
}

// awaitStatuses waits until the runs that the flags select have exactly the given statuses, oldest
// first.
func (f *format) awaitStatuses(want string, flags ...string) {
	f.T.Helper()
	e2e.Await(f.T, e2e.WaitTimeout, func() string {
		var statuses []string
		for _, run := range slices.Backward(e2e.Document[struct {
			Runs []struct{ Status string }
		}](f.queryNode, append([]string{"runs", "list"}, flags...)...).Runs) {
			statuses = append(statuses, run.Status)
		}
		if got := strings.Join(statuses, " "); got != want {
			return "the runs with " + strings.Join(flags, " ") + " are " + got + ", want " + want
		}
		return ""
	})
}

// checkVariables checks that a run in flight keeps the environment variables that it started with,
// and that a new run gets the current ones.
func (f *format) checkVariables() {
	f.T.Helper()
	f.expectOutput(`^south\s*$`, "env", "get", "REGION")
	f.expectRun(`"south None"`, "operations/variables")
	f.answerOpenPrompt(f.runs["pinned"])
	f.expectResult(f.runs["pinned"], `["north gold","north gold"]`)
	f.expectEffects("variables ", "before", "after", "new")
}

// checkBackfills checks that backfills continue with their remaining values, one at a time, and
// that a finished one retries only the value that has failed.
func (f *format) checkBackfills() {
	f.T.Helper()
	f.expectEffects("backfill began ", "1", "2", "3")
	f.openGate("backfill")
	f.awaitStatuses("completed completed completed completed completed", "--workflow", "operations/part")
	f.expectEffects("backfill began ", "1", "2", "3", "4", "5")
	f.expectEffects("backfill loaded ", "1", "2", "3", "4", "5")

	f.queryNode.ExpectCLI("", "backfill", "operations/region", "--each", "name=eu,us,asia", "--name", "regions")
	f.expectEffects("region ", "eu", "us", "us", "asia")

	// The first day has refreshed the cached rate, and the later days share its result.
	f.answerOpenPrompt(f.runs["nightly"])
	f.awaitStatuses("completed completed completed completed", "--label", "backfill-of=nightly")
	f.expectEffects("nightly 2026-03-", "01 at 2", "02 at 2", "03 at 2", "04 at 2")
	f.expectEffects("exchange rate ", "1", "2")
}

// checkKeptLimit checks that a run without a process still keeps its concurrency limit.
func (f *format) checkKeptLimit() {
	f.T.Helper()
	holder, waiter := f.runs["limit holder"], f.runs["limit waiter"]
	f.queryNode.AwaitMention(holder+":1 has no process, but keeps the limit", "why", waiter)
	f.answerOpenPrompt(holder)
	f.expectResult(holder, `"paid"`)
	f.expectResult(waiter, `"refused"`)
	f.expectEffects("withdrawal ", "checked first", "paid first", "checked second")
}

// checkChains checks that the first run of a continue_as_new chain gets the result of the last, and
// that cancelling it cancels the latest. The runs share their label.
func (f *format) checkChains() {
	f.T.Helper()
	f.awaitStatuses("waiting completed waiting", "--label", "chain=resumed")
	f.answerOpenPrompt(f.runs["resumed link"])
	f.expectResult(f.runs["resumed chain"], "15")
	f.awaitStatuses("completed completed completed completed completed", "--label", "chain=resumed")
	f.expectEffects("chain resumed ", "1", "2", "3", "4", "5")

	f.queryNode.ExpectCLI("", "runs", "cancel", f.runs["cancelled chain"])
	f.awaitStatuses("cancelled completed cancelled", "--label", "chain=cancelled")
	f.expectEffects("chain cancelled ", "1", "2", "3")
}

// checkCleanup checks that a cancelled run finishes its clean-up, with the UUID that it had
// generated and without repeating a call.
func (f *format) checkCleanup() {
	f.T.Helper()
	f.awaitOutput("runs inspect --no-wait "+f.runs["cleanup"], "(?i)cleaning up")
	effects, err := os.ReadFile(filepath.Join(f.effectsDir, "effects"))
	f.Must(err)
	machine := regexp.MustCompile(`machine (\w+ )started`).FindStringSubmatch(string(effects))[1]
	f.expectEffects("machine ", machine+"started", machine+"drained")
	f.openGate("cleanup")
	f.awaitStatuses("cancelled", "--workflow", "operations/train")
	f.expectEffects("machine ", machine+"started", machine+"drained", machine+"stopped", machine+"released")
}
