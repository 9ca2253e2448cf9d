//go:build e2e

package replay

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const onceFlows = `
import logging
import os, time
import threading
from dataclasses import dataclass
from datetime import date

import coflux
from coflux import task, workflow


def note(order, *words):
    with open(os.path.join(os.environ["LOGS"], str(order)), "a") as file:
        print(*words, file=file)


def first(name):
    path = os.path.join(os.environ["LOGS"], "." + name)
    return not os.path.exists(path) and not logging.FileHandler(path).close()  # a log is no effect


@dataclass
class Receipt:
    cents: int


@task(once="charge:{order}", retries=1)
def charge(order, cents, currency="EUR"):
    if order == "declined" and (first("declined") or first("declined again")):
        raise ValueError("declined")
    if order == "keyed":
        key = coflux.current().idempotency_key
        if first(key):
            note(order, "charge")
            os.kill(os.getpid(), 9)
        return Receipt(cents)
    note(order, "charge")
    if order == "crashed" and first(order):
        os.kill(os.getpid(), 9)
    if order == "lost" and first(order):
        raise coflux.EffectUnknown("no response")
    while order == "slow" and not os.path.exists(os.path.join(os.environ["LOGS"], "go")):
        time.sleep(0.02)
    if order == "unpicklable":
        return threading.Lock()
    return "x" * cents if order == "large" else Receipt(cents)


@task(once="charge:{id}", cache=True, reuse_process=True)
def other(id, amount):
    note(id, "other")
    return Receipt(amount)


@workflow
def pay(order, cents: int = 5):
    receipt = charge(order, cents)
    return len(receipt) if order == "large" else receipt.cents


@workflow(strict=True)
def pay_strictly(order):
    return charge(order, 5, currency="EUR").cents


@workflow
def pay_other(order):
    return other(order, 5).cents


@coflux.stub("once", name="charge")
def charge_stub(order, cents): ...


@workflow
def pay_all():
    orders = [f"item{i % 40}" for i in range(80)]
    return sum(r.cents for r in charge.map(orders, [1] * 80)) + charge_stub("item0", 1).cents


@task(once="loop")
def recursive():
    recursive()


@workflow
def loop():
    recursive()


@task
def step(day, name):
    if name == "mail" and first(f"mail {day}"):
        raise ConnectionError("down")
    note(day, name)


@task(restart=False)
def wire():
    note("parts", "wire")


@task(once="parts")
def parts():
    wire()
    raise ConnectionError("down")


@workflow
def pay_in_parts():
    parts()


@workflow(once="bill:{day}", strict=True)
def bill(day: date):
    step(day, "invoice")
    step(day, "mail")
    return "billed"


@workflow(once="count:{name}")
def count(name, i: int = 0):
    step(name, "mail" if i == 2 else i)
    return coflux.continue_as_new(name, i + 1) if i < 2 else i


@workflow
def bill_twice(day: date):
    return [h.result() for h in [bill.submit(day), bill.submit(day)]]
`

func startOnceMesh(t *testing.T, nodes int, args ...string) (n *e2e.Node, expect func(name, effects string)) {
	m, logs := e2e.NewMesh(t), t.TempDir()
	m.Write("once.py", strings.Replace(onceFlows+generationFlows, "import os, time", "import os, time\nos.environ['LOGS'] = '"+logs+"'", 1))
	for range nodes {
		n = m.Add(append([]string{"--repo", "once"}, args...)...)
	}
	m.Ready()
	return n, func(name, effects string) {
		t.Helper()
		if name == "go" {
			m.Must(os.WriteFile(filepath.Join(logs, name), nil, 0o600))
		} else if got := e2e.EffectsIn(filepath.Join(logs, name)); got != effects {
			t.Errorf("%s: the effects are %q, want %q", name, got, effects)
		}
	}
}

// followHint runs the command in the error of a run that matches a pattern.
func followHint(t *testing.T, n *e2e.Node, run, pattern string, replacements ...string) {
	t.Helper()
	result, err := n.Mesh.Result(n, run, e2e.WaitTimeout)
	if err != nil || result.Error == nil {
		t.Fatalf("run %s has no error: %v", run, err)
	}
	command := regexp.MustCompile(pattern).FindString(result.Error.Message)
	if command == "" {
		t.Fatalf("the error does not suggest %q: %s", pattern, result.Error.Message)
	}
	n.ExpectCLI("", strings.Fields(strings.NewReplacer(append(replacements, "'", "")...).Replace(command))...)
}

const undoHint = `once forget --undone --generation \d+ '\S+'`

func TestOnceForgetAndLifetime(t *testing.T) {
	t.Parallel()
	n, expect := startOnceMesh(t, 1)
	pay := func(order string) { n.ExpectResult(e2e.SubmitNoWait(n, "once/pay", order), "5") }
	pay("a")
	pay("s1")
	e2e.SubmitNoWait(n, "once/pay", "slow")
	n.AwaitOutput("running", "once", "list", "charge:slow")
	n.ExpectOutput(0, "Showing 1 of 3 keys", "once", "list", "--limit", "1")
	n.ExpectFailure("--prefix is empty", "once", "forget", "--prefix", "", "--yes")
	n.ExpectFailure("cannot be combined", "once", "forget", "charge:a", "--dry-run")
	n.ExpectFailure("counts from 1", "once", "forget", "charge:a", "--undone", "--generation", "0")
	n.ExpectFailure("(?s)Skipping 1 running key.*charge:s1.*--yes", "once", "forget", "--prefix", "charge:s")
	n.ExpectCLI("Would forget 2 keys", "once", "forget", "--older-than", "0s", "--dry-run")
	n.ExpectCLI("Forgot 0 keys", "once", "forget", "--prefix", "charge:", "--older-than", "1d", "--yes")
	n.ExpectCLI("Forgot 1 key", "once", "forget", "--prefix", "charge:s", "--yes")
	n.ExpectCLI("forget_once_keys.*charge:s", "audit")
	expect("go", "")
	pay("a")
	pay("s1")
	expect("a", "charge")
	expect("s1", "charge, charge")

	n.ExpectCLI("400 days.* 3 keys", "once", "lifetime")
	n.ExpectFailure("from 1d", "once", "lifetime", "3m")
	n.ExpectCLI("30 days", "once", "lifetime", "30d")
	n.ExpectFailure("at least 300 bytes", "deploy", n.Mesh.WriteProject("long", map[string]string{
		"long.py": "import coflux\n@coflux.workflow(once='k' * 300)\ndef f(): pass\n"}))
}

func TestOnceTasks(t *testing.T) {
	t.Parallel()
	n, expect := startOnceMesh(t, 1)
	submit := func(args ...string) string {
		return e2e.SubmitNoWait(n, append([]string{"once/" + args[0]}, args[1:]...)...)
	}

	first := submit("pay", "a")
	n.ExpectResult(first, "5")
	n.ExpectResult(submit("pay_strictly", "a"), "5")
	n.ExpectResult(submit("pay", "a", "--refresh"), "5")
	n.AwaitFailure(submit("pay_other", "a"), `OnceError.*charge:a.* belongs to charge`)
	n.ExpectCLI("", "runs", "rerun", first+":2")
	different := submit("pay", "a", "6")
	n.AwaitFailure(different, "OnceError.*different arguments: cents ")
	expect("a", "charge")
	n.ExpectCLI(`(?s)succeeded.*"cents": 5`, "once", "inspect", "charge:a")
	followHint(t, n, different, undoHint)
	n.ExpectCLI("", "runs", "rerun", different)
	expect("a", "charge, charge")
	n.ExpectCLI(`undo_once.*charge:a`, "audit")

	running := submit("pay", "slow")
	n.AwaitOutput("running", "once", "list", "charge:s")
	n.ExpectFailure("is in use", "once", "forget", "charge:slow")
	joined := submit("pay", "slow")
	n.AwaitOutput("cached", "runs", "inspect", joined, "-o", "json")
	n.ExpectFailure("only waits for step "+running, "runs", "cancel", joined+":2")
	expect("go", "")
	n.ExpectResult(running, "5")
	n.ExpectResult(joined, "5")
	expect("slow", "charge")

	n.AwaitFailure(submit("pay", "declined"), "declined")
	n.ExpectResult(submit("pay", "declined"), "5")
	expect("declined", "charge")

	for _, order := range []string{"crashed", "lost"} {
		n.AwaitFailure(submit("pay_strictly", order), "EffectUnknown")
		second := submit("pay", order)
		n.AwaitFailure(second, "EffectUnknown.*may or may not")
		n.ExpectCLI("charge:"+order, "once", "list", "--status", "unknown")
		n.ExpectOutput(0, "1 key with an unknown outcome.\n.*'coflux once forget --undone KEY'", "once", "forget", "--prefix", "charge:"+order, "--dry-run")
		if order == "lost" {
			followHint(t, n, second, `failures resolve \S+\d`, "failures resolve", "runs repair --value 7 --alone")
			n.AwaitFailure(submit("pay", order), "'int' object has no attribute")
		}
		expect(order, "charge")
	}

	n.AwaitFailure(submit("pay", "unpicklable"), "returned")
	n.AwaitFailure(submit("pay", "unpicklable"), "may or may not")
	expect("unpicklable", "charge")
	n.AwaitFailure(submit("pay_in_parts"), "down")
	n.AwaitFailure(submit("pay_in_parts"), "after it had called other tasks")
	expect("parts", "wire")

	n.ExpectResult(submit("pay_all"), "81")
	expect("item0", "charge")
	expect("item39", "charge")
	n.AwaitFailure(submit("loop"), "waits for this call")
	n.AwaitFailure(submit("pay", "null"), "is None, which does not identify")
}

// A crash is harmless if the receiver gets the idempotency key.
func TestOnceWithIdempotencyKey(t *testing.T) {
	t.Parallel()
	n, expect := startOnceMesh(t, 1)
	n.ExpectResult(e2e.SubmitNoWait(n, "once/pay_strictly", "keyed"), "5")
	expect("keyed", "charge")
}

func TestOnceWorkflows(t *testing.T) {
	t.Parallel()
	n, expect := startOnceMesh(t, 3, "--archive-after", "1s")
	failed := e2e.SubmitNoWait(n, "once/bill", "2026-01-01")
	n.AwaitFailure(failed, "down")
	awaitArchived(n, 1)
	n.Mesh.Leader().HardKill()
	n = n.Mesh.Running()[0]
	n.ExpectResult(e2e.SubmitNoWait(n, "once/bill_twice", "2026-01-01"), `["billed","billed"]`)
	n.ExpectResult(failed, `"billed"`)
	n.ExpectResult(e2e.SubmitNoWait(n, "once/bill", "2026-01-01"), `"billed"`)
	n.ExpectCLI("", "runs", "rerun", failed)
	expect("2026-01-01", "invoice, mail")
	n.AwaitFailure(e2e.SubmitNoWait(n, "once/count", "c"), "down")
	n.ExpectCLI("failed", "once", "inspect", "count:c")
	for range 2 {
		n.ExpectResult(e2e.SubmitNoWait(n, "once/count", "c"), "2")
	}
	expect("c", "0, 1, mail")
	n.ExpectCLI("succeeded", "once", "inspect", "count:c")
}

func awaitArchived(n *e2e.Node, runs int) {
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if n.Mesh.PackedRuns(n) < runs {
			return "the runs have not been archived"
		}
		return ""
	})
}

func TestOnceOutlivesItsRun(t *testing.T) {
	t.Parallel()
	n, expect := startOnceMesh(t, 1, "--archive-after", "1s")
	small, large, deleted := e2e.SubmitNoWait(n, "once/pay", "small"), e2e.SubmitNoWait(n, "once/pay", "large", "100000"), e2e.SubmitNoWait(n, "once/pay", "deleted")
	n.ExpectResult(small, "5")
	n.ExpectResult(large, "100000")
	n.ExpectResult(deleted, "5")
	awaitArchived(n, 3)
	n.ExpectResult(e2e.SubmitNoWait(n, "once/pay", "large", "100000"), "100000")

	n.ExpectCLI("", "runs", "delete", deleted, "--yes")
	if out := n.ExpectCLI("erased", "once", "inspect", "charge:deleted"); strings.Contains(out, "cents") || strings.Contains(out, deleted) {
		t.Errorf("the key still has data:\n%s", out)
	}
	n.AwaitFailure(e2e.SubmitNoWait(n, "once/pay", "deleted"), "has been deleted")

	n.ExpectCLI("", "history", "set", "--keep-runs", "1", "--yes")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if n.CLI("runs", "inspect", small).Status == 0 || n.CLI("runs", "inspect", large).Status == 0 {
			return "retention has not removed the runs"
		}
		return ""
	})
	n.ExpectCLI("", "history", "set", "--keep-runs", "100", "--yes")
	n.ExpectResult(e2e.SubmitNoWait(n, "once/pay", "small"), "5")
	n.AwaitFailure(e2e.SubmitNoWait(n, "once/pay", "large", "100000"), "retention has removed")
	for _, order := range []string{"small", "large", "deleted"} {
		expect(order, "charge")
	}
}
