//go:build e2e

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// This file checks the workflows of ../testdata/formats/code/accounts.py and of the project carrier
// next to it.

// checkFormat8Features checks the features added in fb76a374.
func (f *format) checkFormat8Features() {
	f.T.Helper()
	f.checkTenants()
	f.awaitOutput("runs result "+f.runs["expiring"], "it expired")
	f.checkJoinedTrigger()
	f.checkUnknownOutcomes()
	f.checkMovedRun()
}

// checkTenants checks that the run of a small tenant does not wait for the backlog of a large one.
func (f *format) checkTenants() {
	f.T.Helper()
	f.queryNode.ExpectCLI("", "concurrency", "set", "statements", "1")
	f.awaitOutput("runs list --workflow accounts/statement", `(?s)(completed.*){7}`)
	effects, err := os.ReadFile(filepath.Join(f.effectsDir, "effects"))
	f.Must(err)
	if _, later, _ := strings.Cut(string(effects), "statement small"); !strings.Contains(later, "statement large") {
		f.T.Error("the tenants did not take turns")
	}
}

// checkJoinedTrigger checks that a success from before the upgrade counts for finished(all=True).
func (f *format) checkJoinedTrigger() {
	f.T.Helper()
	run := e2e.SubmitNoWait(f.queryNode, "accounts/customers")
	f.awaitOutput("runs list --workflow accounts/report", "completed")
	f.expectEffects("joined ", f.runs["upstream"]+" "+run)
}

// checkUnknownOutcomes checks that a stopped run stays stopped, that the window of a failed key still
// ends, and that a dismissed outcome stays dismissed.
func (f *format) checkUnknownOutcomes() {
	f.T.Helper()
	f.queryNode.ExpectFailure("EffectUnknown", "runs", "result", f.runs["stopped"])
	if f.withinRetention(400 * 24 * time.Hour) {
		f.awaitOutput("once list transfer:late", "transfer:late +unknown")
		f.queryNode.ExpectFailure("EffectUnknown: transfer_in_window was", "submit", "--result", "accounts/pay", "late")
		f.expectEffects("transferred late", "", ", and caught")
	}
	f.expectEffects("transferred stopped", "")
	listed := f.coflux("failures", "-o", "json")
	if !strings.Contains(listed, f.runs["open outcome"]) || strings.Contains(listed, f.runs["dismissed outcome"]) {
		f.T.Errorf("want only the open outcome, in run %s: %s", f.runs["open outcome"], listed)
	}
}

// checkMovedRun checks that a retry gets the version that a rollback has restored.
func (f *format) checkMovedRun() {
	f.T.Helper()
	f.Must(os.WriteFile(filepath.Join(f.effectsDir, "open carrier"), nil, 0o600))
	f.expectResult(f.runs["moved"], `"restored"`)
}
