//go:build e2e

package replay

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// stoppedOrders extends the module of adviceTasks.
const stoppedOrders = `
@task
def debit(log, amount, memo):
    note(log, "debit", amount, memo)

@workflow(strict=True)
def debits(log, amount):
    debit(log, amount<| + (amount == 9)>, "<old|new>")
    transfer(log, <1|2>)
    assert FIXED

@workflow(strict=True)
def parent(log, amount):
    debits(log, amount)
`

// suggestion returns the command in a run's error that matches a pattern.
func suggestion(t *testing.T, n *e2e.Node, run, pattern string) []string {
	t.Helper()
	result, err := n.Mesh.Result(n, run, e2e.WaitTimeout)
	if err != nil || result.Error == nil {
		t.Fatalf("run %s has no error: %v", run, err)
	}
	t.Log(result.Error.Message)
	command := regexp.MustCompile(pattern).FindString(result.Error.Message)
	if command == "" {
		t.Fatalf("the error does not suggest %q", pattern)
	}
	return strings.Fields(command)
}

func TestDecisionForAllStoppedRuns(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(adviceSource(1) + editPattern.ReplaceAllString(stoppedOrders, "${1}"))
	runs := []string{e2e.SubmitNoWait(n, "shop/debits", log("1"), "1"), e2e.SubmitNoWait(n, "shop/debits", log("2"), "2"), e2e.SubmitNoWait(n, "shop/parent", log("3"), "3")}
	other := e2e.SubmitNoWait(n, "shop/debits", log("9"), "9") // its amount changes too
	for _, run := range append(runs, other) {
		n.AwaitFailure(run, "AssertionError")
	}
	deploy(adviceSource(2) + editPattern.ReplaceAllString(stoppedOrders, "${2}"))
	// The called run counts as retried if its caller has already resumed it, and is otherwise skipped.
	n.ExpectCLI("[45] runs retried", "failures", "retry", "--all", "--yes")
	for _, run := range append(runs, other) {
		n.AwaitFailure(run, "now:    debit")
	}
	if o := n.CLI("failures"); !strings.Contains(o.Stderr, "shows how to continue them") {
		t.Errorf("the list of failures suggests only: %s", o.Stderr)
	}
	reuse := suggestion(t, n, runs[0], `failures retry --reuse D\w+`)
	n.ExpectCLI("", "history", "set", "--mesh", "--archive-after", "1s")
	awaitArchived(n, 5)
	n.ExpectFailure("no open failure", append(reuse, other)...)
	n.ExpectFailure("one decision", append(reuse, "--accept", reuse[3])...)
	n.ExpectFailure("is not the ID of a difference", "failures", "retry", "--accept", "2-0123456789")
	if o := n.CLI("runs", "list", "--failure", reuse[3]); !strings.Contains(o.Stdout, runs[1]) || strings.Contains(o.Stdout, other) {
		t.Errorf("the list has the wrong runs: %s", o)
	}
	n.ExpectCLI("[34] runs retried", append(reuse, "--yes")...)
	for _, run := range runs {
		n.AwaitFailure(run, "now:    transfer")
	}
	n.ExpectFailure("no open failure", append(reuse, "--yes")...)
	n.ExpectCLI("[34] runs retried", append(suggestion(t, n, runs[2], `failures retry --accept D\w+`), "--yes")...)
	for i, run := range runs {
		n.ExpectResult(run, "null")
		expectEffects(t, log(fmt.Sprint(i+1)), fmt.Sprintf("debit %d old, transfer 1, transfer 2", i+1))
	}
	expectEffects(t, log("9"), "debit 9 old, transfer 1")
}

const (
	movingTasks = `
import os
import coflux
from coflux import task

def note(log, *words):
    with open(log, "a") as file:
        print(*words, file=file)

def first(path):
    return not os.path.exists(path) and not open(path, "w").close()

@task
def reserve(log, amount):
    note(log, "reserve", amount)
    return amount

@task(once="<pay|payment>:{log}")
def pay(log):
    note(log, "pay")

@task
def decline(log):
    note(log, "decline")
    raise ValueError

@task(memo=True)
def quote(log):
    note(log, "quote")

@task
def letter(log, n):
    note(f"{log}.{n}", "letter")
    assert n != 5 or not first(log + ".letter")

@task
def post(log):
    first(log + coflux.current().idempotency_key) and note(log, "post")
    assert not first(log + ".response")

@task
def deliver(log):
    reserve(log, 7)
    post(log)
`
	movingWorkflow = `
import os
from coflux import workflow
from <tasks|billing> import decline, deliver, first, letter, pay, quote, reserve

@workflow(strict=True)
def order(log, amount):
    total = reserve(log, 1) + reserve(log, 1)
    pay(log)
    try:
        decline(log)
    except ValueError:
        quote(log)
    reserve(log, amount<| + (amount == 9)>)
    if amount == 3:
        letter.map([log] * 6, range(6), chunksize=2)
    else:
        deliver(log)
    first(log + ".crash") and os.kill(os.getpid(), 9)
    return total + reserve(log, 1)

@workflow(strict=True)
def parent(log, amount):
    return order(log, amount)
`
)

func TestMovedTasks(t *testing.T) {
	t.Parallel()
	n, _, log := startAdviceMesh(t)
	deploy := func(version int) e2e.Output {
		edit := fmt.Sprintf("${%d}", version)
		n.Mesh.Write("tasks.py", "")
		n.Mesh.Write(editPattern.ReplaceAllString("<tasks|billing>.py", edit), editPattern.ReplaceAllString(movingTasks, edit))
		n.Mesh.Write("shop.py", editPattern.ReplaceAllString(movingWorkflow, edit))
		return n.CLI("deploy", n.Mesh.Code, "--change-key", "billing/pay")
	}
	if o := deploy(1); o.Status != 0 || strings.Contains(o.Stderr, "once=") {
		t.Fatalf("the first deploy: %s", o)
	}
	runs := map[string]string{"4": e2e.SubmitNoWait(n, "shop/parent", log("4"), "4")}
	for _, amount := range []string{"2", "3", "9"} {
		runs[amount] = e2e.SubmitNoWait(n, "shop/order", log(amount), amount)
	}
	for _, run := range runs {
		n.AwaitFailure(run, "AssertionError")
	}
	if o := deploy(2); o.Status != 0 {
		t.Errorf("the second deploy: %s", o)
	}
	for _, run := range runs {
		n.ExpectFailure("is now in billing", "runs", "rerun", run)
	}
	all := suggestion(t, n, runs["2"], `failures retry D\w+ --moved [\w=]+`)
	n.ExpectCLI("", "history", "set", "--mesh", "--archive-after", "1s")
	awaitArchived(n, 5)
	n.ExpectFailure("has called no task that has moved", "runs", "rerun", runs["2"], "--moved", "tasks=biling")
	n.ExpectFailure("is not a valid move", "failures", "retry", "--all", "--moved", "billing")
	followHint(t, n, runs["2"], `runs rerun --moved \S+ R\w+`)
	// The called run counts as retried if its caller has already resumed it, and is otherwise skipped.
	n.ExpectCLI("[34] runs retried", append(all, "--yes")...)

	const before = "reserve 1, reserve 1, pay, decline, quote, reserve "
	for amount, want := range map[string]string{"2": "2, reserve 7, post, reserve 1", "3": "3, reserve 1", "4": "4, reserve 7, post, reserve 1"} {
		n.ExpectResult(runs[amount], "3")
		expectEffects(t, log(amount), before+want)
	}
	for i, want := range []string{"letter", "letter", "letter", "letter", "letter", "letter, letter"} {
		expectEffects(t, log(fmt.Sprint("3.", i)), want)
	}
	n.AwaitFailure(runs["9"], "Argument 2 differs")
	expectEffects(t, log("9"), before+"9, reserve 7, post")
}
