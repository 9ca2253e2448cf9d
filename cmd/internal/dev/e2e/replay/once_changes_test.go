//go:build e2e

package replay

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// onceEdits extends the module of adviceTasks. Each task has its effect, and then fails once.
const onceEdits = `
def pay(log, error=coflux.EffectUnknown):
    note(log, "pay")
    if first(log + ".response"):
        raise error

@task(<restart=False|once="added:{log}">)
def gains_key(log):
    pay(log)

@task(once="<old|new>:{log}")
def changes_key(log):
    pay(log)

@task(<once="lost:{log}"|retries=2>)
def loses_key(log):
    pay(log)

@task(once="both:{log}", restart=False)
def crashes(log):
    note(log, "pay")
    first(log + ".response") and os.kill(os.getpid(), 9)

@task(<|once="keyed:{log}">)
def keeps_idempotency_key(log):
    first(log + coflux.current().idempotency_key) and note(log, "pay")
    assert not first(log + ".response")

@workflow(strict=True)
def calls(log, name):
    globals()[name](log)

@workflow(once="order:{log}")
def <order|renamed_order>(log):
    charge(log, 1); courier(log)

@workflow(once="duplicate:{log}")
def duplicate(log):
    wire(log, "unknown"); check(log)

@workflow(strict=True)
def saga(log):
    try:
        courier(log)
    except AssertionError:
        charge(log, -1)
        raise

@task(once="deposit:{log}")
def deposit(log):
    note(log, "deposit")

@workflow
def deposits(log, refunds):
    deposit(log)
    try:
        courier(log)
    except AssertionError:
        refunds and charge(log, -1)
        raise

@workflow
def refunds_second(log):
    deposit(log)
    assert not first(log + ".1")
    if first(log + ".2"):
        charge(log, -1)
        raise ValueError

@workflow(once="saga:{log}")
def saga_with_key(log):
    deposits.fn(log, True)
`

// A later run says so if it builds on an effect that may have been undone, and only then.
func TestOnceAfterRefund(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(adviceSource(1) + editPattern.ReplaceAllString(onceEdits, "${1}"))
	for _, refunds := range []string{"true", "false"} {
		n.AwaitFailure(e2e.SubmitNoWait(n, "shop/deposits", log(refunds), refunds), "AssertionError")
		o := n.CLI("submit", "shop/deposits", log(refunds), refunds)
		if warned := strings.Contains(o.Stderr, "coflux once forget --undone --generation 1 'deposit:"); warned != (refunds == "true") {
			t.Errorf("refunds=%s: got %s", refunds, o)
		}
	}

	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/refunds_second", log("second")), "AssertionError")
	second := e2e.SubmitNoWait(n, "shop/refunds_second", log("second"))
	n.AwaitFailure(second, "ValueError")
	third := e2e.SubmitNoWait(n, "shop/refunds_second", log("second"))
	n.ExpectResult(third, "null")
	for _, run := range []string{second, third} {
		if o := n.CLI("runs", "inspect", run); strings.Contains(o.Stdout, "coflux once forget") != (run == third) {
			t.Errorf("only the run after the refund must warn: %s", o)
		}
	}

	first := e2e.SubmitNoWait(n, "shop/saga_with_key", log("key"))
	n.AwaitFailure(first, "AssertionError")
	n.ExpectCLI("", "runs", "rerun", first+":courier")
	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/saga_with_key", log("key")), "coflux runs rerun "+first)
}

// No edit of a task's options repeats an effect whose outcome is unknown.
func TestOnceUnderChange(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	version := func(number int) string {
		return adviceSource(1) + editPattern.ReplaceAllString(onceEdits, fmt.Sprintf("${%d}", number))
	}
	deploy(version(1))
	runs := map[string]string{"order": e2e.SubmitNoWait(n, "shop/order", log("order"))}
	for _, name := range []string{"gains_key", "changes_key", "loses_key", "crashes", "keeps_idempotency_key"} {
		runs[name] = e2e.SubmitNoWait(n, "shop/calls", log(name), name)
	}
	for _, run := range runs {
		n.AwaitFailure(run, "")
	}
	n.Mesh.Write("shop.py", version(2))
	n.ExpectCLI("", "deploy", n.Mesh.Code, "--change-key", "shop/changes_key,shop/loses_key")
	for _, name := range []string{"gains_key", "changes_key", "loses_key", "crashes"} {
		n.ExpectFailure(name+".* may or may not have had its effect", "runs", "rerun", runs[name])
		expectEffects(t, log(name), "pay")
	}
	n.ExpectCLI("", "once", "forget", "both:"+log("crashes"))
	n.ExpectCLI("", "runs", "rerun", runs["crashes"])
	expectEffects(t, log("crashes"), "pay, pay")
	n.ExpectCLI("", "runs", "rerun", runs["keeps_idempotency_key"])
	expectEffects(t, log("keeps_idempotency_key"), "pay")
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/renamed_order", log("order")), "null")
	expectEffects(t, log("order"), "charge 1, courier")

	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/duplicate", log("duplicate")), "EffectUnknown")
	second := e2e.SubmitNoWait(n, "shop/duplicate", log("duplicate"))
	n.AwaitFailure(second, "EffectUnknown")
	n.ExpectCLI("", "runs", "repair", second, "--value", "null")
	expectEffects(t, log("duplicate"), "wire, check")

	saga := e2e.SubmitNoWait(n, "shop/saga", log("saga"))
	n.AwaitFailure(saga, "AssertionError")
	n.ExpectCLI("", "runs", "rerun", saga+":courier")
	if o := n.CLI("runs", "rerun", saga, "--no-wait"); !strings.Contains(o.Stderr, "its failure cannot be kept") {
		t.Errorf("the rerun does not warn that it takes the other branch: %s", o)
	}
}
