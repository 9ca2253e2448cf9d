//go:build e2e

package compat

import (
	"fmt"
	"maps"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// This file checks the workflows of ../testdata/formats/code/payments.py.

// checkRunningOnceKey checks that calls from before and after the upgrade share the outcome of the
// run that has claimed their key.
func (f *format) checkRunningOnceKey() {
	f.T.Helper()
	f.expectOutput(`onboard:running +running`, "once", "list")
	later := e2e.SubmitNoWait(f.queryNode, "payments/onboard", "running")
	f.answerOpenPrompt(f.runs["once owner"])
	for _, run := range []string{f.runs["once owner"], f.runs["once waiter"], later} {
		f.expectResult(run, `"welcome"`)
	}
	f.expectEffects("onboarding running ", "began", "ended")
}

// checkEndedOnceKeys checks what a second call does for each other status of a key.
func (f *format) checkEndedOnceKeys() {
	f.T.Helper()
	if !f.withinRetention(400 * 24 * time.Hour) {
		f.T.Log("the keys of once= have expired: they are left to TestFormatsWithFreshData")
		return
	}
	f.openGate("once")
	for _, tt := range []struct{ name, status, result string }{
		{"succeeded", "succeeded", `"paid 500"`},
		{"failed", "failed", `"same key"`},
		{"erased", "erased", `"OnceError"`},
	} {
		f.awaitOutput("once list", "charge:"+tt.name+" +"+tt.status)
		f.expectRun(tt.result, "payments/settle", tt.name)
	}
	for _, name := range []string{"unknown", "interrupted"} {
		f.awaitOutput("once list", "charge:"+name+" +unknown")
		f.queryNode.ExpectFailure("EffectUnknown: charge was not run", "submit", "--result", "payments/settle", name)
	}
	f.expectRun(`"OnceError"`, "payments/settle", "succeeded", "600")
	f.expectEffects("once charged ", "succeeded", "failed", "failed", "unknown", "interrupted", "erased")
	f.queryNode.ExpectCLI("", "once", "forget", "charge:unknown")
	f.expectRun(`"paid 500"`, "payments/settle", "unknown")

	f.expectRun(`"welcome"`, "payments/onboard", "failed")
	f.expectEffects("onboarding failed ", "began", "ended")
}

// checkReportedReferences checks that a handle inside compressed bytes protects its run for as long
// as a state holds it.
func (f *format) checkReportedReferences() {
	f.T.Helper()
	run := f.runs["sealed"]
	f.queryNode.ExpectFailure("vault", "runs", "delete", run, "--yes")
	f.expectRun(`"the deed"`, "payments/unseal")
	f.queryNode.ExpectCLI("", "state", "delete", "vault")
	f.queryNode.ExpectCLI("", "runs", "delete", run, "--dry-run")
}

// checkScheduleLists checks that the entries of a list keep their names, pauses and arguments when
// this build registers them, and that setting a schedule again changes nothing.
func (f *format) checkScheduleLists() {
	f.T.Helper()
	unnamed, paused := f.runs["unnamed schedule"], map[string]bool{}
	for name, s := range e2e.Document[map[string]client.Schedule](f.queryNode, "schedules", "list") {
		if s.Module == "payments" {
			paused[name] = s.Paused
		}
	}
	if want := map[string]bool{"payments/digest:eu": false, unnamed: true, "weekly": true}; !maps.Equal(paused, want) {
		f.T.Errorf("the pauses of the schedules are %v, want %v", paused, want)
	}
	f.expectOutput("unchanged", "schedules", "set", "weekly", "payments/digest", "--arg", "region=uk", "--cron", "@weekly", "-o", "json")
	for name, want := range map[string]string{unnamed: `"us"`, "weekly": `"uk"`} {
		f.expectResult(e2e.Document[struct{ RunID string }](f.queryNode, "schedules", "run", name).RunID, want)
	}
	e2e.Await(f.T, e2e.WaitTimeout, func() string {
		runs := e2e.Document[struct{ Runs []client.RunSummary }](f.queryNode, "runs", "list", "--search", "schedule:payments/digest:eu").Runs
		if len(runs) == 0 || runs[0].CreatedAt < f.openedAt.UnixMilli() {
			return "the active entry has started no run since the upgrade"
		}
		f.expectResult(runs[0].RunID, `"eu"`)
		return ""
	})
}

// checkReminders checks that a reminder that became due is sent, that another alert continues its
// count, and that a muted one stays silent. Each effect has the alert, the event and its repeats.
func (f *format) checkReminders() {
	f.T.Helper()
	awaitPage := func(alert, event string) {
		e2e.Await(f.T, e2e.WaitTimeout, func() string {
			if f.effectCounts()["paged "+alert+" "+event] > 0 {
				return ""
			}
			f.coflux("alerts", "unmute", alert) // sends its events without waiting for more
			return fmt.Sprintf("the alert %s has not sent %q", alert, event)
		})
	}
	awaitPage("due", "failed 1")
	f.expectEffects("paged due ", "failed 0", "failed 1")

	f.queryNode.ExpectFailure("unreachable", "submit", "--result", "payments/sync", "false")
	f.queryNode.ExpectCLI("", "submit", "--result", "payments/sync", "true")
	f.queryNode.ExpectCLI("", "alerts", "unmute", "muted")
	awaitPage("distant", "recovered 0")
	f.expectEffects("paged distant ", "failed 0", "failed 2", "recovered 0")
	if f.withinRetention(366 * 24 * time.Hour) {
		f.expectEffects("paged muted ")
	}
}
