//go:build e2e

package replay

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// ruleTasks extends shopTasks.
const ruleTasks = `
import itertools, uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

FIXED = True


def first(path):
    return not os.path.exists(path) and not open(path, "w").close()


def die_once(log):
    if first(log + ".killed"):
        os.kill(os.getpid(), 9)


def replaying(log):
    return os.path.exists(log + ".killed")


def announced(log):
    for n in itertools.count():
        time.sleep(0.2 if replaying(log) and n else 0)
        coflux.send_event(f"item {n}", n)
        yield n


@task
def flaky(log):
    assert not first(log + ".flaky")


@task
def flaky_with(log, detail):
    assert not first(log + ".flaky")


@task
def echo(value):
    return value


@task
def settle(log, detail):
    charge(log, 1); flaky(log)


@workflow(strict=True)
def settle_child(log, detail):
    charge(log, 1); flaky(log)


@task
def guarded_task(log):
    if replaying(log):
        return
    charge(log, 1); die_once(log); ship(log)


@task
def counts(log):
    count_to_two(log); coflux.flush(); die_once(log)


@task(memo=False)
def region():
    return "eu"


@task(memo=False)
def login():
    return os.getpid()


@task
def tolerate(handle):
    try:
        handle.result()
    except AssertionError:
        pass


@task
def fulfil(log):
    while not os.path.exists(log + ".packed"):
        time.sleep(0.05)
    charge(log, 1)


@task
def shipping(log):
    while not os.path.exists(log + ".packed"):
        time.sleep(0.05)
    charge(log, 2)


@task
def pay(log, who, cents):
    note(log, "pay")
    return who


@task
def <bill|invoice>(log, n):
    note(log, "bill")
`

// ruleCase is a workflow that is replayed without any change, after a crash or a retry.
type ruleCase struct {
	name, options, body string
	// stops is a pattern for the error, or "" if the run completes. warning is one for its only warnings.
	stops, warning, effects string
}

// The cases run one after another, so the default delays would take minutes.
const retried = "strict=True, retries=coflux.Retries(1, backoff=(0, 0))"

const endsEarly = "it ended before it had made an earlier "

var ruleCases = []ruleCase{
	{"guard_after_crash", "strict=True", "if replaying(log): return\n    charge(log, 1); die_once(log); ship(log)", endsEarly + "call again.\n  before: charge", "", "charge 1"},
	{"guard_after_retry", retried, "if os.path.exists(log): return\n    charge(log, 1); flaky(log); ship(log)",
		endsEarly, "", "charge 1"},
	{"guard_before_failed_call", retried, "if os.path.exists(log): return\n    settle(log, 1)", endsEarly, "",
		"charge 1"},
	{"guard_before_wait", "strict=True", "if replaying(log): return\n    coflux.next_event('none').poll(0); die_once(log)", endsEarly + "operation", "", ""},
	{"guard_before_next_run", "strict=True", "if replaying(log): coflux.continue_as_new(log)\n    charge(log, 1); die_once(log)", endsEarly, "", "charge 1"},
	{"guard_in_task", "strict=True", "\n    try: guarded_task(log)\n    except Exception: check(log)", "guarded_task is not deterministic", "", "charge 1"},
	{"fewer_items", "strict=True", "echo.map([1] if replaying(log) else [1, 2], chunksize=1); die_once(log)", endsEarly, "", ""},
	{"guard_not_strict", "durable=True, strict=False",
		"if replaying(log): return\n    charge(log, 1); die_once(log); ship(log)",
		"", "(?s)" + endsEarly + ".*A strict run fails", "charge 1"},
	{"time_in_task", retried, "settle(log, datetime.now())", "has failed after it called charge", "", "charge 1"},
	{"uuid_in_child", retried, "settle_child(log, str(uuid.uuid4()))", "has failed after it called charge", "",
		"charge 1"},
	{"same_unmemoized_result", retried, "settle(log, [region(), time.time()])", "has failed after it called charge", "",
		"charge 1"},
	{"new_token", retried, "echo(login()); flaky(log)", "login has memo=False", "", ""},
	{"other_task", retried, "ship(log) if os.path.exists(log) else settle(log, 1)", "in place of an earlier one", "",
		"charge 1"},
	{"other_map", "strict=True", "(charge if replaying(log) else transfer).map([log] * 2, [1, 1], chunksize=1); die_once(log)", "in place of an earlier one", "", "transfer 1, transfer 1"},
	{"after_short_map", "strict=True", "next(echo.imap([1, 2], chunksize=1)); echo(time.time()); die_once(log)", "in place of an earlier one", "", ""},
	{"beside_left_map", "strict=True", "next(echo.imap(range(500), chunksize=1)); echo(time.time()); die_once(log)", "in place of an earlier one", "", ""},
	{"beside_left_batches", "strict=True", "next(echo.imap(range(5000), chunksize=10)); echo(time.time()); die_once(log)", "in place of an earlier one", "", ""},
	{"beside_left_generator", "strict=True", "next(echo.imap(itertools.count(), chunksize=1)); echo(time.time()); die_once(log)", "in place of an earlier one", "", ""},
	{"guard_after_left_map", "strict=True", "next(echo.imap(range(500), chunksize=1))\n    if replaying(log): return\n    coflux.next_event('none').poll(0); die_once(log)", endsEarly + "operation", "", ""},

	{
		name:    "guard_after_left_generator",
		options: "strict=True",
		body: `next(echo.imap(itertools.count(), chunksize=1))
    if replaying(log): return
    coflux.next_event('none').poll(0); die_once(log)`,
		stops: endsEarly + "operation",
	},
	{
		name:    "call_after_left_generator",
		options: "strict=True",
		body: `next(echo.imap(itertools.count(), chunksize=1))
    replaying(log) or coflux.next_event('none').poll(0)
    die_once(log); charge(log, 1)`,
		stops: "a new operation in place of an earlier one",
	},
	{
		name:    "token_of_failed_call",
		options: retried,
		body:    "settle(log, login())",
		stops:   "(?s)has failed after it called charge.*login has memo=False.*--reuse",
		effects: "charge 1",
	},

	{
		name:    "sends_in_items",
		options: "strict=True",
		body: `
    for n in echo.imap(announced(log), chunksize=1):
        replaying(log) or time.sleep(1); break
    die_once(log); charge(log, 1)`,
		effects: "charge 1",
	},
	{
		name:    "waits_in_threads",
		options: "strict=True",
		body: `
    def poll(key, delay):
        time.sleep(delay); coflux.next_event(key).poll(0)
    with ThreadPoolExecutor() as pool:
        pool.submit(poll, 'recorded', 0.5 * replaying(log))
        replaying(log) and pool.submit(poll, 'new', 0)
    die_once(log)`,
	},
	{"map_after_left_map", "strict=True", "\n    for n in echo.imap(itertools.count(), chunksize=1):\n        replaying(log) or time.sleep(0.5); break\n    die_once(log); echo(-1); echo.map([-2, -3, -4], chunksize=1)", "", "", ""},
	{"batches_after_left_batches", "strict=True", "\n    for n in echo.imap(itertools.count(), chunksize=3):\n        replaying(log) or time.sleep(0.5); break\n    die_once(log); echo(-1); echo.map([-2, -3, -4], chunksize=2)", "", "", ""},
	{"fixed_arguments", retried, "flaky_with(log, time.time())", "", "", ""},
	{"map_left_early", "strict=True", "\n    for n in echo.imap(itertools.count(), chunksize=1):\n        replaying(log) or time.sleep(0.5); break\n    die_once(log)", "", "", ""},
	{"calls_in_items", "strict=True", "\n    for n in echo.imap((pay(log + '.x', n, 0) for n in itertools.count()), chunksize=1):\n        replaying(log) or time.sleep(1); break\n    die_once(log)", "", "", ""},
	{"handle_of_failure", retried, "tolerate(flaky.submit(log + '.first')); charge(log, 1); flaky(log)", "", "",
		"charge 1"},
	{"checkpointed", "strict=True", "counts(log)", "", "", "reserve 0, reserve 1"},
}

func ruleSource(version int, workflows string) string {
	return editPattern.ReplaceAllString(shopTasks+ruleTasks+workflows, fmt.Sprintf("${%d}", version))
}

// startRuleMesh returns a node, a function that deploys a version of the workflows, and one that
// submits a workflow and returns its run and its file for effects.
func startRuleMesh(t *testing.T, workflows string) (n *e2e.Node, deploy func(version int), submit func(name string) (run, log string)) {
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	n = m.Add("--path", t.TempDir(), "--concurrency", "50")
	m.Ready()
	deploy = func(version int) {
		m.Write("shop.py", ruleSource(version, workflows))
		n.ExpectCLI("", "deploy", m.Code)
	}
	deploy(1)
	return n, deploy, func(name string) (string, string) {
		log := filepath.Join(m.Dir, name)
		return e2e.SubmitNoWait(n, "shop/"+name, log), log
	}
}

// A wait for another event stops beside other threads too. It would otherwise take an event, or never end.
func TestChangedWaitInThread(t *testing.T) {
	t.Parallel()
	n, deploy, submit := startRuleMesh(t, `
@workflow(strict=True)
def approved(log):
    with ThreadPoolExecutor() as pool:
        pool.submit(lambda: coflux.next_event("<old|new>").poll(0)).result()
    flaky(log)
`)
	run, _ := submit("approved")
	_, err := n.Mesh.Result(n, run, e2e.WaitTimeout)
	n.Mesh.Must(err)
	deploy(2)
	stop := `(?s)before: wait_for_event\("old"\).*now: +wait_for_event\("new"\).*The new one was not started`
	n.ExpectFailure(stop, "runs", "rerun", run)
}

// Another thread makes the order of the loop unrepeatable.
func TestChangedSendInUnorderedLoop(t *testing.T) {
	t.Parallel()
	n, deploy, submit := startRuleMesh(t, `
@workflow(strict=True)
async def announced(log):
    with ThreadPoolExecutor() as pool:
        pool.submit(int).result()
        coflux.send_event("<old|new>")
    flaky(log)
`)
	run, _ := submit("announced")
	_, err := n.Mesh.Result(n, run, e2e.WaitTimeout)
	n.Mesh.Must(err)
	deploy(2)
	n.ExpectFailure(`(?s)before: .*"old".*now: .*"new".*The new one was not started`, "runs", "rerun", run)
}

func TestStrictRule(t *testing.T) {
	t.Parallel()
	source := ""
	for _, c := range ruleCases {
		source += fmt.Sprintf("\n@workflow(%s)\ndef %s(log):\n    %s\n", c.options, c.name, c.body)
	}
	n, _, submit := startRuleMesh(t, source)
	for _, c := range ruleCases {
		t.Run(c.name, func(t *testing.T) {
			run, log := submit(c.name)
			result, err := n.Mesh.Result(n, run, e2e.WaitTimeout)
			n.Mesh.Must(err)
			message, warnings := "", warningsOf(n, run)
			if result.Error != nil {
				message = result.Error.Message
			}
			if !matchesOrEmpty(c.stops, message) || !matchesOrEmpty(c.warning, warnings) {
				t.Fatalf("the error is %q, and the warnings are %q", message, warnings)
			}
			if expectEffects(t, log, c.effects); c.stops != "" && c.name != "guard_before_next_run" {
				followHint(t, n, run, `runs rerun --accept-changes R\w+`)
			}
		})
	}
}

// matchesOrEmpty reports whether text matches pattern. The empty pattern matches only the empty string.
func matchesOrEmpty(pattern, text string) bool {
	return regexp.MustCompile(pattern).MatchString(text) && (pattern != "" || text == "")
}

const ruleWorkflows = `
@workflow(strict=True)
def timed(log):
    settle(log, datetime.now()); ship(log)

@workflow(strict=True)
def timed_child(log):
    settle_child(log, datetime.now()); ship(log)

@task
def book(log, <|fee=0, >amount=0):
    check(log); flaky(log); charge(log, amount)

@workflow(strict=True)
def with_new_parameter(log):
    book(log, amount=900)

@workflow(strict=True)
def guarded(log):
    if <os.path.exists(log)|False>: return
    charge(log, 1); flaky(log); ship(log)

@workflow(strict=True)
def still_guarded(log):
    if os.path.exists(log): return
    charge(log, 1); flaky(log)

@workflow(strict=True)
def guarded_since(log):
    if replaying(log): return
    charge(log, 1); flaky(log); die_once(log); ship(log)

@workflow(strict=True, cleanup="5m")
def booking(log):
    try:
        reserve(log); coflux.sleep("2d")
    finally:
        with coflux.shield():
            replaying(log) or charge(log, -1)
            die_once(log); check(log)

@workflow(strict=True)
def inlined(log):
    <handle = fulfil.submit(log); flaky(log); handle.result()|flaky(log); charge(log, 1)>

@workflow(strict=True)
def extracted(log):
    <charge(log, 1); charge(log, 2)|handle = shipping.submit(log); charge(log, 1); first(log + ".packed"); handle.result()>
    flaky(log)

@workflow(strict=True)
def reworded(log):
    def other():
        <None|time.sleep(5)>; echo(1)
    with ThreadPoolExecutor() as pool:
        call = pool.submit(other); <call.result()|None>
        charge(log, coflux.Prompt("<Refnud|Refund>?", bool, reuse_answer=False)())
    flaky(log)

@workflow(strict=True)
def receipts(log):
    def one(who):
        time.sleep(0.3 * ((who == "ann") == (coflux.current().attempt < 3)))
        assert pay(log, who, <500|500.0>) == who
    with ThreadPoolExecutor() as pool:
        list(pool.map(one, ["ann", "bob"]))
    flaky(log)

@task
def stamped(log, n, at):
    charge.fn(log, n)
    return n

@workflow(strict=True)
def timed_batches(log):
    numbers = stamped.map([log] * 4, range(4), [time.time()] * 4, chunksize=2); flaky(log)
    return numbers

@workflow(strict=True)
def renamed_map(log):
    <bill|invoice>.map([log] * 3, range(3), chunksize=1); flaky(log)
`

// The commands in the errors of the rule lead on without repeating an effect.
func TestContinueAfterStrictRule(t *testing.T) {
	t.Parallel()
	n, deploy, submit := startRuleMesh(t, ruleWorkflows)
	for _, name := range []string{"timed", "timed_child"} {
		run, log := submit(name)
		n.AwaitFailure(run, "AssertionError")
		n.ExpectFailure("repeats", "runs", "check", run)
		n.ExpectFailure("resume the earlier one", "runs", "rerun", run)
		followHint(t, n, run, reuseCommand)
		expectEffects(t, log, "charge 1, ship post")
	}

	batches, batchesLog := submit("timed_batches")
	n.AwaitFailure(batches, "AssertionError")
	n.ExpectFailure("--reuse", "runs", "rerun", batches)
	n.ExpectFailure("--reuse "+batches+":3 ", "runs", "rerun", "--reuse", batches+":2", batches)
	followHint(t, n, batches, reuseCommand)
	n.ExpectResult(batches, "[0,1,2,3]")
	if effects := e2e.EffectsIn(batchesLog); strings.Count(effects, "charge") != 4 {
		t.Errorf("the effects are %s", effects)
	}

	booking, bookingLog := submit("booking")
	n.AwaitOutput("slept", "runs", "observations", booking)
	n.ExpectCLI("", "runs", "cancel", booking)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		return strings.TrimPrefix("reserve sofa, charge -1, check", e2e.EffectsIn(bookingLog))
	})

	guarded, guardedLog := submit("guarded")
	since, sinceLog := submit("guarded_since")
	unfixed, _ := submit("still_guarded")
	n.AwaitFailure(unfixed, "AssertionError")
	booked, bookedLog := submit("with_new_parameter")
	n.AwaitFailure(booked, "AssertionError")
	n.AwaitFailure(guarded, "AssertionError")
	n.AwaitFailure(since, "AssertionError")
	n.ExpectFailure(endsEarly, "runs", "rerun", guarded)
	n.ExpectFailure(endsEarly, "runs", "rerun", unfixed)
	deploy(2)
	const omits = "has not made an earlier call, question or wait again"
	n.ExpectFailure(omits, "runs", "rerun", unfixed)
	followHint(t, n, guarded, `runs rerun R\w+`)
	expectEffects(t, guardedLog, "charge 1, ship post")
	n.ExpectFailure(omits, "runs", "rerun", since)
	expectEffects(t, sinceLog, "charge 1")
	n.ExpectFailure("resume the earlier one", "runs", "rerun", booked)
	followHint(t, n, booked, reuseCommand)
	expectEffects(t, bookedLog, "check, charge 900")
}

// After a change, these edits stop the run before they repeat an effect.
func TestEditsAmongConcurrentCalls(t *testing.T) {
	t.Parallel()
	n, deploy, submit := startRuleMesh(t, ruleWorkflows)
	runs, logs := map[string]string{}, map[string]string{}
	for _, name := range []string{"inlined", "extracted", "reworded", "receipts", "renamed_map"} {
		if runs[name], logs[name] = submit(name); name == "reworded" {
			n.ExpectCLI("", "inputs", "respond", n.AwaitPrompt(runs[name]), "false")
		}
		n.AwaitFailure(runs[name], "AssertionError")
	}
	deploy(2)
	for _, name := range []string{"reworded", "receipts"} { // beside threads, a hold takes 30 seconds
		n.ExpectCLI("", "runs", "rerun", runs[name], "--no-wait")
	}

	n.ExpectFailure("before: fulfil", "runs", "rerun", runs["inlined"])
	followHint(t, n, runs["inlined"], acceptCommand, "runs rerun", "runs rerun --no-wait")
	n.AwaitFailure(runs["inlined"], "now: +return")
	n.Mesh.Must(os.WriteFile(logs["inlined"]+".packed", nil, 0o600))
	n.AwaitOutput("fulfil was stopped", "runs", "inspect", runs["inlined"], "-o", "json")
	expectEffects(t, logs["inlined"], "charge 1")

	n.ExpectFailure("now: +shipping", "runs", "rerun", runs["extracted"])
	followHint(t, n, runs["extracted"], acceptCommand, "runs rerun", "runs rerun --no-wait")
	n.AwaitFailure(runs["extracted"], "shipping was stopped")
	expectEffects(t, logs["extracted"], "charge 1, charge 2")

	n.AwaitFailure(runs["reworded"], "before: Prompt")

	for range 2 {
		followHint(t, n, runs["receipts"], reuseCommand, "runs rerun", "runs rerun --no-wait")
	}
	n.ExpectResult(runs["receipts"], "null")
	expectEffects(t, logs["receipts"], "pay, pay")

	n.ExpectFailure("bill no longer exists", "runs", "rerun", runs["renamed_map"])
	for range 3 {
		followHint(t, n, runs["renamed_map"], reuseCommand, "runs rerun", "runs rerun --no-wait")
	}
	n.ExpectResult(runs["renamed_map"], "null")
	expectEffects(t, logs["renamed_map"], "bill, bill, bill")
}
