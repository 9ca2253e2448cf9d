//go:build e2e

package compat

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// This file checks the workflows of ../testdata/formats/code/refunds.py and of the project
// approvals next to it.

// checkGenerations checks that the next call with each key has the generation and the idempotency
// key that the old version has listed, and that a replay keeps the outcome of its own generation.
func (f *format) checkGenerations() {
	f.T.Helper()
	if !f.withinRetention(400 * 24 * time.Hour) {
		f.T.Log("the keys of once= have expired: their generations are left to TestFormatsWithFreshData")
		return
	}
	for _, tt := range []struct {
		status     string // also the name of the key
		generation int
		calls      []string // the generation of each call, before and after the upgrade
	}{
		{"refused", 2, []string{"1", "2"}},
		{"undone", 2, []string{"1", "2"}},
		{"failed", 3, []string{"1", "2", "3", "3"}},
		{"forgotten", 2, []string{"1", "2", "2"}},
		{"succeeded", 2, []string{"1", "2"}},
	} {
		f.expectOutput("capture:"+tt.status+" +"+tt.status, "once", "list", "capture:"+tt.status)
		want := fmt.Sprintf("%d %s", tt.generation, f.runs[tt.status+" idempotency key"])
		f.expectRun(strconv.Quote(want), "refunds/collect", tt.status)
		f.expectEffects("capture "+tt.status+" ", tt.calls...)
	}
	f.expectRun(`"by hand"`, "refunds/collect", "recorded")
	f.expectRun(`"OnceError"`, "refunds/collect", "closed")

	// Another run has succeeded with the key since this one was refused.
	f.answerOpenPrompt(f.runs["refused earlier"])
	f.expectResult(f.runs["refused earlier"], `"EffectRefused"`)

	// The refund ends the generation whose result the run has received before the upgrade.
	f.answerOpenPrompt(f.runs["refund due"])
	f.expectResult(f.runs["refund due"], "null")
	f.expectOutput(`^"3 `, "submit", "--result", "refunds/collect", "due")
	f.expectEffects("capture due ", "1", "2", "3")
}

// checkHeldCalls checks the runs from before the restore. One call was already held, one is made
// now, and one has a key that was released. Each held call runs once, and only after its release.
func (f *format) checkHeldCalls() {
	f.T.Helper()
	f.answerOpenPrompt(f.runs["restored late"])
	f.answerOpenPrompt(f.runs["restored released"])
	f.expectResult(f.runs["restored released"], "true")
	f.awaitOutput("once list --status held", `(?s)capture:held +held.*capture:late +held`)
	for _, name := range []string{"held", "late"} {
		f.expectOutput("is held", "why", f.runs["restored "+name])
		f.expectEffects("capture " + name + " ")
	}

	f.queryNode.ExpectCLI("", "once", "release", "capture:held")
	f.expectResult(f.runs["restored held"], "true")
	f.expectOutput("is held", "why", f.runs["restored late"])
	f.queryNode.ExpectCLI("", "once", "release", "--all", "--yes")
	f.expectResult(f.runs["restored late"], "true")
	for _, name := range []string{"held", "late", "released"} {
		f.expectEffects("capture "+name+" ", "1")
	}
}

// checkReleasedRuns checks that workflows that have released their processes resume after an
// answer or a child workflow, without repeating their effects.
func (f *format) checkReleasedRuns() {
	f.T.Helper()
	f.expectEffects("approval ", "alone began", "parent began", "child began")
	f.answerOpenPrompt(f.runs["released alone"])
	f.answerOpenPrompt(f.runs["released child"])
	for _, name := range []string{"alone", "parent"} {
		f.expectResult(f.runs["released "+name], `"yes"`)
		f.expectEffects("approval "+name+" ", "began", "ended")
	}
	f.expectEffects("approval child ", "began", "ended")
}

// checkDismissedFailures checks that dismissed failures are neither listed nor retried, in archive
// files and in the tables.
func (f *format) checkDismissedFailures() {
	f.T.Helper()
	const workflow = "refunds/reconcile"
	var open []string
	list := e2e.Document[struct{ Runs []client.RunSummary }](f.queryNode, "runs", "list", "--workflow", workflow, "--failure", "open")
	for _, run := range list.Runs {
		open = append(open, run.RunID)
	}
	want := []string{f.runs["live open"], f.runs["archived open"]}
	if !slices.Equal(open, want) {
		f.T.Errorf("the open failures are %v, want %v", open, want)
	}
	f.queryNode.ExpectCLI("", "failures", "retry", "--workflow", workflow, "--yes")
	for _, run := range want {
		f.coflux("runs", "inspect", "--wait", run)
	}
	f.expectEffects("reconciled ", "archived dismissed", "live dismissed", "archived open", "archived open", "live open", "live open")
}

// checkRunEpochs checks that IDs with an epoch resolve, that deleted runs stay deleted whether or
// not the mesh still lists their IDs, and that new IDs cannot collide with the forgotten ones.
func (f *format) checkRunEpochs() {
	f.T.Helper()
	epochOf := func(run string) int64 {
		epoch, ok := state.ParseRunEpoch(run)
		if !ok {
			f.T.Errorf("%q is not a valid run ID", run)
		}
		return epoch
	}
	current := epochOf(f.runs["live finished"])
	if current <= epochOf(f.runs["forgotten"]) {
		f.T.Fatalf("run %s is not from a later epoch than %s", f.runs["live finished"], f.runs["forgotten"])
	}
	for _, name := range []string{"archived finished", "live finished"} {
		f.queryNode.ExpectCLI(f.runs[name]+" +promise/finished", "runs", "list", "--search", f.runs[name])
		f.queryNode.ExpectCLI(`"square": 16`, "runs", "result", f.runs[name]+":1")
	}
	f.queryNode.ExpectFailure("does not exist, or its record was removed", "runs", "inspect", f.runs["forgotten"])
	for _, name := range []string{"deleted", "deleted with epoch"} {
		f.queryNode.ExpectFailure("the record of run "+f.runs[name]+" was removed", "runs", "inspect", f.runs[name])
	}
	run := e2e.SubmitNoWait(f.queryNode, "refunds/filler")
	if epochOf(run) < current {
		f.T.Errorf("the new run %s may have the ID of a deleted one, because its epoch is below %d", run, current)
	}
}
