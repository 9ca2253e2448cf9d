//go:build e2e

package compat

import (
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// This file checks the workflows of ../testdata/formats/code/journal.py.

// checkState checks that states keep their values, types and locks, and that a value that was set
// before the upgrade is committed once, when its run returns.
func (f *format) checkState() {
	f.T.Helper()
	f.expectRun(`["Cursor(page=2, day=datetime.date(2026, 12, 26))",true,"2026-01-31T00:00:00+00:00"]`, "journal/advance")
	if n := len(e2e.Document[struct{ History []any }](f.queryNode, "state", "history", "cursor").History); n != 3 {
		f.T.Errorf("the history of cursor has %d changes, want 3", n)
	}

	f.expectOutput(`^1\s*$`, "state", "get", "invoices")
	f.expectOutput("locked.*"+f.runs["lock holder"], "state", "set", "invoices", "70")
	f.answerOpenPrompt(f.runs["lock holder"])
	f.expectResult(f.runs["lock holder"], "2")
	f.expectResult(f.runs["lock waiter"], "3")
	f.expectOutput(`^3\s*$`, "state", "get", "invoices")
	f.expectEffects("invoice ", "1", "2", "3")
}

// checkEvents checks that queued events are delivered in order until they expire, and that a
// waiting run resumes with the events, sends and timeouts that it had recorded.
func (f *format) checkEvents() {
	f.T.Helper()
	f.coflux("events", "send", "coupon", "too late")
	f.coflux("events", "send", "paid", `{"amount": 7}`)
	f.expectResult(f.runs["order"], `["Payment(amount=5)","no coupon","Payment(amount=7)"]`)
	f.expectEffects("order ", "reserved 5 no coupon", "shipped 7")
	f.expectRun(`["'too late'"]`, "journal/receive", "coupon")

	const retention = 7 * 24 * time.Hour
	f.coflux("events", "send", "queued", "again", "--idempotency-key", "once")
	switch {
	case f.withinRetention(retention):
		f.expectRun(`["Payment(amount=1)","large","{'b': 1}"]`, "journal/receive", "queued")
		f.expectRun(`["5"]`, "journal/receive", "receipt")
	case !f.withinRetention(retention + 2*time.Hour):
		f.expectRun(`["'again'"]`, "journal/receive", "queued")
		f.expectRun(`[]`, "journal/receive", "receipt")
	}
}

// checkStrictRuns checks that strict runs replay their observations, and that a checkpointed loop
// resumes in the middle of its iteration. The gate must be open.
func (f *format) checkStrictRuns() {
	f.T.Helper()
	f.answerOpenPrompt(f.runs["observer"])
	f.expectResult(f.runs["observer"], `["fast",null,"EUR","declined","slow",608400]`)
	f.expectEffects("observer ", "declined", "fast", "finished", "released", "slow")
	cubes := make([]string, 40)
	for i := range cubes {
		cubes[i] = strconv.Itoa(i)
	}
	f.expectEffects("cube ", cubes...)

	f.answerOpenPrompt(f.runs["async_observer"])
	f.expectResult(f.runs["async_observer"], `["timeout","fast","slow"]`)
	f.expectEffects("async ", "fast", "finished", "released", "slow")

	if f.number >= 9 { // such a loop is refused
		return
	}
	f.expectResult(f.runs["campaign"], "5")
	f.expectEffects("letter template", "")
	f.expectEffects("letter written ", "1", "2", "3", "4", "5")
	f.expectEffects("letter posted ", "1", "2", "3", "4", "5")
}

// checkTimers checks that sleeps and the timeouts of waits keep their deadlines.
func (f *format) checkTimers() {
	f.T.Helper()
	f.expectResult(f.runs["short sleep"], "true")
	f.expectResult(f.runs["deadline"], `"timed out"`)
	f.expectEffects("sleeper ", "long began", "short began", "short woke")
	f.expectEffects("deadline ", "passed", "set")
	// A timer that started over would release the process again, and so need a third attempt.
	for _, name := range []string{"short sleep", "deadline", "long sleep"} {
		run := f.runs[name]
		steps := e2e.Document[struct {
			Steps map[string]struct{ Executions map[string]any }
		}](f.queryNode, "runs", "inspect", run, "--no-wait").Steps
		if n := len(steps[run+":1"].Executions); n != 2 {
			f.T.Errorf("the run %q has %d attempts, want 2", name, n)
		}
	}
	f.expectOutput(f.runs["long sleep"]+` +journal/sleeper .* queued`, "runs", "list", "--workflow", "journal/sleeper")
}
