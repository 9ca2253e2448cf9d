//go:build e2e

package replay

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// generationFlows extends onceFlows.
const generationFlows = `
from decimal import Decimal


@task(once="card:{order}", retries=2)
def use_card(order, card):
    note(order, card, coflux.current().generation)
    if card == "expired":
        raise coflux.EffectRefused("expired")
    return coflux.current().generation


@task
def refund(order, generation=None):
    coflux.forget_undone(f"card:{order}", generation)


@workflow(durable=True)
def pay_with(order, names):
    cards = names.split("+")
    for card in cards[:-1]:
        try:
            return use_card(order, card)
        except coflux.EffectRefused:
            pass
    generation = use_card(order, cards[-1])
    assert len(cards) == 1 or not first(order)
    return generation


@workflow
def refund_later(order, generation: int):
    refund(order, generation)


@workflow
def refund_directly(order):
    coflux.forget_undone(f"card:{order}", 1)


@workflow(once="checkout:{order}")
def checkout(order, card):
    return use_card(order, card)


@workflow(once="saga:{order}")
def saga(order):
    try:
        step(order, "mail")
    except ConnectionError:
        step(order, "release")
        raise


@workflow(once="held:{order}")
def held(order):
    return coflux.wait_for_event(f"go:{order}")


@task(once="amount:{amount}", once_compare=["amount"])
def amount(amount, at):
    return str(amount)


@workflow
def pay_amount(text: str):
    return amount(Decimal(text), time.time())
`

func TestOnceGenerations(t *testing.T) {
	t.Parallel()
	n, expect := startOnceMesh(t, 1)
	submit := func(args ...string) string {
		return e2e.SubmitNoWait(n, append([]string{"once/" + args[0]}, args[1:]...)...)
	}

	declined := submit("pay_with", "a", "expired")
	n.AwaitFailure(declined, "EffectRefused")
	n.ExpectResult(submit("pay_with", "a", "visa"), "2")
	n.ExpectFailure("did not call use_card again, because it was refused", "runs", "rerun", declined)
	for _, generation := range []string{"3", "4"} {
		n.ExpectResult(submit("refund_later", "a", "2"), "null") // the second is a redelivery
		n.ExpectResult(submit("pay_with", "a", "amex"), "3")
		n.AwaitFailure(submit("refund_later", "a", "1"+generation), "has no generation")
	}
	expect("a", "expired 1, visa 2, amex 3")
	n.ExpectCLI(`task R\w+:2:1.*forget_undone.*card:a`, "audit")
	n.AwaitFailure(submit("refund_directly", "a"), "only be used inside a task")
	n.ExpectOutput(0, "had succeeded.*--undone", "once", "forget", "card:a")
	n.ExpectCLI(`(?s)forgotten.*Generation: +3`, "once", "inspect", "card:a")

	fallback := submit("pay_with", "b", "expired+visa")
	n.AwaitFailure(fallback, "AssertionError")
	n.ExpectCLI("", "runs", "rerun", fallback, "--yes")
	expect("b", "expired 1, visa 2")

	n.AwaitFailure(submit("checkout", "c", "expired"), "EffectRefused")
	n.ExpectResult(submit("checkout", "c", "visa"), "2")

	n.Mesh.Write("keys.csv", "key,value\r\ncard:d,5\r\ncard:c,2\r\n")
	n.ExpectCLI("Recorded 2 keys as succeeded", "once", "record", "--file", filepath.Join(n.Mesh.Code, "keys.csv"))
	n.ExpectResult(submit("pay_with", "d", "visa"), "5")
	n.ExpectFailure("card:c has succeeded", "once", "record", "--closed", "card:c")
	n.ExpectFailure("card:c has succeeded", "once", "record", "--value", "3", "card:c")
	expect("d", "")
}

// These uses of once= work as documented, but are probably mistakes.
func TestOnceWarnings(t *testing.T) {
	t.Parallel()
	n, _ := startOnceMesh(t, 1)
	warns := func(want string, args ...string) {
		t.Helper()
		o := n.CLI(append([]string{"submit"}, args...)...)
		if want == "" && strings.Contains(o.Stderr, "warning") || !strings.Contains(o.Stderr, want) {
			t.Errorf("%v: want the warning %q, got %s", args, want, o)
		}
	}

	warns("", "once/pay_amount", "19.90")
	n.ExpectCLI("", "submit", "once/pay_amount", "19.90")
	warns("trailing zeros", "once/pay_amount", "19.9")
	warns("", "once/saga", "s")
	warns("once forget --undone --generation 1 'saga:s'", "once/saga", "s")
	n.ExpectCLI("generation 2", "once", "forget", "--undone", "saga:s")
	n.ExpectCLI("", "submit", "once/saga", "s")

	for _, order := range []string{"open", "closed"} {
		run := e2e.SubmitNoWait(n, "once/held", order)
		n.AwaitOutput("go:"+order, "events", "list")
		n.ExpectOutput(0, "coflux once record --closed '?held:"+order, "runs", "cancel", run)
		n.ExpectCLI("", "events", "send", "go:"+order)
	}
	n.ExpectCLI("", "once", "record", "--closed", "held:closed")
	n.ExpectFailure("was closed", "submit", "once/held", "closed")
	warns("had been cancelled", "once/held", "open")
	warns("", "once/held", "open")
	n.ExpectOutput(0, "which waited for that key, has finished", "events", "send", "go:open")
	warns("which waited for that key, has finished", "once/held", "open")
}
