//go:build e2e

package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// billingModule takes the directory of effects, and whether it is the bad version.
const billingModule = `
import os, time
import coflux
from coflux import Retries, task, workflow

BAD = %[2]s
PRICES = {n: 50 for n in range(2000)} | {7: 5000 if BAD else 50}

def record(text):
    with open(%[1]q + "/effects", "a") as log:
        print(text, file=log)

@task
def price(order):
    return PRICES[7]

@task
def slow_price():
    record("started")
    while not os.path.exists(%[1]q + "/finish"):
        time.sleep(0.05)
    return PRICES[7]

@task
def bill(order, amount):
    if BAD:
        raise KeyError("currency")
    record(f"bill {order} {amount}")

@task
def mail(order):
    record(f"mail {order}")

@task(once="charge:{order}")
def charge(order):
    record(f"charge {order} {BAD}")

@task
def quote(order):
    mail(order)
    return price(order)

@workflow(durable=True)
def estimate(order):
    return quote(order)

@workflow(durable=True)
def checkout(order):
    bill(order, price(order))

@workflow(durable=True)
def unchanged():
    mail("unchanged")
    bill("unchanged", 1)

@workflow(durable=True)
def nested():
    charge("nested")
    bill("nested", estimate("nested"))

@workflow(durable=True)
def child():
    checkout("child")

@workflow(durable=True)
def mapped():
    bill("mapped", sum(price.map(range(4), chunksize=2)))

@workflow
def memoized():
    bill("memoized", price.with_memo(True)("memoized"))

@workflow(durable=True)
def retrying(order):
    bill.with_retries(Retries(5, backoff=(3600, 3600)))(order, price(order))

@workflow
def plain():
    bill.with_retries(Retries(5, backoff=(3600, 3600)))("plain", price("plain"))

@task(once="pay:{order}", retries=Retries(5, backoff=(3600, 3600)))
def pay(order, amount):
    if not os.path.exists(%[1]q + "/finish"):
        raise ConnectionError("the bank is closed")
    record(f"pay {order} {amount}")

@workflow(durable=True)
def approved(order, amount):
    coflux.wait_for_event(order, timeout=None)
    pay(order, amount)

@workflow(durable=True)
def calls_child():
    approved("called", price("called"))

@workflow(durable=True)
def submits_child(order):
    approved.submit(order, price(order))

@workflow(durable=True)
def submits_task():
    pay.submit("task", price("task"))

@workflow(durable=True)
def delays(is_awaited):
    handle = pay.with_delay("1h").submit("delayed", price("delayed"))
    return is_awaited and handle.result()

@workflow(durable=True)
def slow():
    bill("slow", slow_price())

@workflow
def slow_plain():
    bill("slow_plain", slow_price())

@task
def discount():
    if BAD:
        raise KeyError("discount")
    return 10

@task
def label(amount):
    record(f"label {amount} {BAD}")

@workflow(durable=True)
def handled():
    try:
        off = discount()
    except KeyError:
        off = 0
    bill("handled", 100 - off)

@workflow(durable=True)
def labeled():
    amount = price("labeled")
    label(amount)
    mail(amount)
    bill("labeled", amount)

@workflow(durable=True)
def continued(again=True):
    if again:
        coflux.continue_as_new(False)
    bill("continued", price("continued"))

@workflow(durable=True, strict=False)
def lenient():
    try:
        continued()
    except KeyError:
        raise
    except Exception:
        record("compensated")

@workflow(durable=True)
def archived():
    bill("archived", estimate("archived"))
`

type billing struct{ outage }

// newBilling deploys the good and then the bad version.
func newBilling(t *testing.T, nodes int) billing {
	b := billing{newOutage(t, nodes)}
	b.deploy("False")
	b.deploy("True")
	return b
}

func (b billing) deploy(isBad string) {
	files := map[string]string{"billing.py": fmt.Sprintf(billingModule, b.m.Code, isBad)}
	b.n.ExpectCLI("", "deploy", "--yes", b.m.WriteProject("shop", files))
}

// awaitStops waits until a number of runs have stopped at a bad result, and returns the ID of the rollback.
func (b billing) awaitStops(want int) (rollback string) {
	e2e.Await(b.T, e2e.WaitTimeout, func() string {
		failures := e2e.Document[client.Failures](b.n, "failures")
		groups := slices.DeleteFunc(slices.Clone(failures.Groups), func(g client.FailureGroup) bool {
			return g.ErrorType != "NondeterminismError"
		})
		stopped := 0
		for _, g := range groups {
			stopped += g.Count
		}
		if stopped != want {
			return fmt.Sprintf("%d runs have stopped, not %d: %+v", stopped, want, failures.Groups)
		}
		result := b.n.CLI("runs", "result", groups[0].Run.RunID)
		rollback = regexp.MustCompile(`D[0-9a-f]{10}`).FindString(result.Stdout + result.Stderr)
		return ""
	})
	return rollback
}

func TestRollbackRecomputesBadResults(t *testing.T) {
	t.Parallel()
	b := newBilling(t, 1)
	for _, workflow := range []string{"unchanged", "nested", "child", "mapped", "memoized"} {
		b.n.ExpectFailure("currency", "submit", "billing/"+workflow)
	}
	kept := e2e.SubmitNoWait(b.n, "billing/checkout", `"kept"`)
	b.n.ExpectFailure("currency", "runs", "inspect", "--wait", kept)
	if result := b.n.CLI("rollback", "shop"); strings.Contains(result.Stderr, "warning") {
		t.Error(result.Stderr)
	}
	b.n.ExpectFailure(`price \(step \S+\) has changed`, "runs", "check", kept)
	b.n.ExpectFailure("version 2 of shop, which was rolled back", "runs", "rerun", kept)
	rollback := b.awaitStops(1)
	b.n.ExpectFailure("would run these steps again: price", "runs", "rerun", "--accept", rollback, kept)
	b.n.ExpectCLI("", "runs", "rerun", "--reuse", rollback, kept)

	b.n.CLI("failures", "retry", "--all", "--yes", "--repeat-steps")
	b.awaitStops(5) // with the run that child has called
	b.awaitEffects("bill kept 5000", "bill unchanged 1", "charge nested True", "mail nested", "mail unchanged")
	b.n.ExpectFailure("again: estimate, price, quote:", "failures", "retry", "--accept", rollback, "--yes")
	b.n.CLI("failures", "retry", "--accept", rollback, "--yes", "--repeat-steps")
	b.awaitEffects("bill child 50", "bill kept 5000", "bill mapped 200", "bill memoized 50", "bill nested 50",
		"bill unchanged 1", "charge nested True", "mail nested", "mail unchanged")
}

// TestRollbackStopsRunsInProgress uses a node that has to ask the leader for the replays.
func TestRollbackStopsRunsInProgress(t *testing.T) {
	t.Parallel()
	b := newBilling(t, 3)
	e2e.SubmitNoWait(b.n, "billing/retrying", `"a"`)
	e2e.SubmitNoWait(b.n, "billing/plain")
	e2e.SubmitNoWait(b.n, "billing/slow")
	plain := e2e.SubmitNoWait(b.n, "billing/slow_plain")
	b.awaitRetries(2)
	b.awaitEffects("started", "started")
	b.n.ExpectCLI("", "rollback", "shop")
	b.awaitStops(2)
	b.m.Write("finish", "")
	rollback := b.awaitStops(4)
	b.n.ExpectFailure("would run again", "runs", "rerun", "--reuse", rollback, plain)
	b.n.ExpectOutput(0, "slow_plain starts again", "runs", "rerun", "--reuse", rollback, "--repeat-steps", plain)
	b.n.ExpectCLI("^3 runs retried", "failures", "retry", "--accept", rollback, "--yes", "--repeat-steps")
	b.awaitEffects("bill a 50", "bill plain 50", "bill slow 50", "bill slow_plain 50",
		"started", "started", "started", "started")
}

// A child workflow or a retry has the wrong amount as an argument, and replays nothing.
func TestRollbackStopsStepsWithBadArguments(t *testing.T) {
	t.Parallel()
	b := newBilling(t, 1)
	e2e.SubmitNoWait(b.n, "billing/calls_child")
	e2e.SubmitNoWait(b.n, "billing/submits_child", `"submitted"`)
	ofKept := e2e.SubmitNoWait(b.n, "billing/submits_child", `"kept"`)
	ofTask := e2e.SubmitNoWait(b.n, "billing/submits_task")
	events := []string{"called", "submitted", "kept"}
	for _, key := range events {
		b.n.AwaitOutput(`R\w+:1`, "events", "list", key)
	}
	b.n.AwaitOutput("the bank is closed", "runs", "inspect", ofTask)
	b.n.ExpectCLI("", "rollback", "shop")
	rollback := b.awaitStops(4)
	b.m.Write("finish", "")
	for _, key := range events {
		b.n.ExpectCLI("", "events", "send", key, "true")
	}

	b.n.CLI("failures", "retry", "--all", "--yes")
	b.awaitStops(4)
	b.n.ExpectFailure("only its caller can recompute", "runs", "rerun", ofTask+":3")
	kept := regexp.MustCompile(`R\w+`).FindAllString(b.n.CLI("runs", "inspect", ofKept).Stdout, -1)
	for id, run := range b.m.Runs(b.n) {
		if run.Target == "approved" && slices.Contains(kept, id) {
			b.n.ExpectCLI("", "runs", "rerun", "--reuse", rollback, id)
		}
	}
	b.awaitEffects("pay kept 5000")
	b.n.ExpectCLI("", "failures", "retry", "--accept", rollback, "--yes", "--repeat-steps")
	b.awaitEffects("pay called 50", "pay kept 5000", "pay submitted 50", "pay task 50")
	if failures := e2e.Document[client.Failures](b.n, "failures"); len(failures.Groups) > 0 {
		t.Errorf("failures remain: %+v", failures.Groups)
	}
	b.n.ExpectFailure("", "runs", "rerun", "--reuse", rollback, ofTask+":3")
	for id, run := range b.m.Runs(b.n) {
		if run.Target == "approved" && run.Status == "failed" {
			b.n.ExpectFailure("its caller recomputes", "runs", "rerun", id)
		}
	}
}

func TestRollbackEndsDelayedCallsWithBadArguments(t *testing.T) {
	t.Parallel()
	b := newBilling(t, 1)
	submitted := e2e.SubmitNoWait(b.n, "billing/delays", "false")
	awaited := e2e.SubmitNoWait(b.n, "billing/delays", "true")
	b.m.AwaitValue(b.n, submitted)
	b.n.AwaitOutput("Due in", "runs", "inspect", awaited)
	b.n.ExpectCLI("", "rollback", "shop")
	b.n.AwaitOutput(`pay\(.*its arguments may come from`, "runs", "inspect", submitted)
	rollback := b.awaitStops(1)
	b.n.ExpectCLI("^2 runs retried", "failures", "retry", "--reuse", rollback, "--yes")
	for _, run := range []string{submitted, awaited} {
		b.n.AwaitOutput("Due in", "runs", "inspect", run)
	}
}

func TestRecomputingChangesLaterCalls(t *testing.T) {
	t.Parallel()
	b := billing{outage{T: t, m: e2e.StartMesh(t, 1, "--archive-after", "1s")}}
	b.n = b.m.Leader()
	b.m.Write("effects", "")
	b.deploy("False")
	b.deploy("True")
	runs := map[string]string{}
	for _, workflow := range []string{"handled", "labeled", "lenient", "archived"} {
		runs[workflow] = e2e.SubmitNoWait(b.n, "billing/"+workflow)
		b.n.ExpectFailure("currency", "runs", "inspect", "--wait", runs[workflow])
	}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if packed := b.m.PackedRuns(b.n); packed < 7 {
			return fmt.Sprintf("%d runs are archived", packed)
		}
		return ""
	})
	b.n.ExpectCLI("", "rollback", "shop")
	b.n.ExpectFailure("again: discount", "runs", "rerun", runs["handled"])
	rollback := b.awaitStops(1)
	b.n.ExpectFailure("again: label, price", "runs", "rerun", runs["labeled"])
	b.n.ExpectFailure("again: price, and any later call", "runs", "rerun", runs["lenient"])
	b.n.ExpectFailure("again: estimate.*, price, quote", "runs", "rerun", runs["archived"])
	for _, workflow := range []string{"handled", "lenient", "archived"} {
		b.n.ExpectCLI("", "runs", "rerun", "--accept", rollback, "--repeat-steps", runs[workflow])
	}
	// The list had label, but not mail, whose code is unchanged.
	const difference = `(?s)stopped: it recomputes the results.*now: +mail\(50\)`
	b.n.ExpectFailure(difference, "runs", "rerun", "--accept", rollback, "--repeat-steps", runs["labeled"])
	b.n.ExpectCLI("", "runs", "rerun", "--reuse", "mail", runs["labeled"])
	b.awaitEffects("bill archived 50", "bill continued 50", "bill handled 90", "bill labeled 50",
		"label 50 False", "label 5000 True", "mail 5000", "mail archived")
}
