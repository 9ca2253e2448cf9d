//go:build e2e

package replay

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// keyedPayments extends the module of adviceTasks.
const keyedPayments = `
@task(once="card:{log}")
def by_card(log, error=None):
    note(log, "card")
    if error == "unknown" and first(log + ".response"):
        raise coflux.EffectUnknown
    # Only its word says that the file is no effect, until its free retries are used up.
    if error == "declined" and len(open(log).readlines()) <= 101:
        raise coflux.RetryAfter(0)

@workflow(strict=True)
def switches(log, error=None):
    <by_card(log, error)|check(log)>
    assert FIXED

@workflow(strict=True)
def pays(log, error):
    by_card(log, error)

@workflow(strict=True)
def pays_before_asking(log):
    <|by_card(log); >check(log)
    coflux.Prompt("Pay?", bool)()
    assert FIXED
`

func TestStrictRunProtectsKeys(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(adviceSource(1) + editPattern.ReplaceAllString(keyedPayments, "${1}"))
	var runs []string
	for range 2 { // the second runs only find the keys of the first
		paid := e2e.SubmitNoWait(n, "shop/switches", log("paid"))
		doubted := e2e.SubmitNoWait(n, "shop/switches", log("doubted"), "unknown")
		n.AwaitFailure(paid, "AssertionError")
		n.AwaitFailure(doubted, "EffectUnknown")
		runs = append(runs, paid, doubted)
	}
	asked := e2e.SubmitNoWait(n, "shop/pays_before_asking", log("asked"))
	n.ExpectCLI("", "inputs", "respond", n.AwaitPrompt(asked), "false")
	n.AwaitFailure(asked, "AssertionError")

	declined := e2e.SubmitNoWait(n, "shop/pays", log("declined"), "declined")
	n.AwaitFailure(declined, "RetryAfter")
	n.ExpectFailure("once= has raised an exception", "failures", "retry", declined)
	n.ExpectOutput(2, `(?s)by_card has once=, but runs again.*--yes`, "runs", "rerun", declined)
	n.ExpectCLI("", "runs", "rerun", declined, "--no-wait", "--yes")
	n.ExpectResult(declined, "null")

	deploy(adviceSource(2) + editPattern.ReplaceAllString(keyedPayments, "${2}"))
	for _, run := range runs {
		n.ExpectFailure("could be its replacement", "runs", "rerun", run)
	}
	n.ExpectFailure("now: +by_card", "runs", "rerun", asked)
	expectEffects(t, log("paid"), "card")
	expectEffects(t, log("doubted"), "card")
}
