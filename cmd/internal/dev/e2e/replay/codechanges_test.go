//go:build e2e

package replay

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// shopTasks are the tasks of every version. Each appends its call to the file named by log.
const shopTasks = `
import os, time

import coflux
from coflux import task, workflow


def note(log, *words):
    with open(log, "a") as file:
        file.write(" ".join(map(str, words)) + "\n")


@task
def reserve(log, item="sofa"):
    note(log, "reserve", item)


@task
def charge(log, amount):
    note(log, "charge", amount)


@task(restart=False)
def transfer(log, amount):
    note(log, "transfer", amount)


@task
def check(log):
    note(log, "check")


@task
def ship(log, carrier="post"):
    if not FIXED:
        raise ValueError("no label")
    note(log, "ship", carrier)


@task
def crash_once(log):
    if not os.path.exists(log + ".crashed"):
        open(log + ".crashed", "w").close()
        return True


def count_to_two(log):
    done = coflux.Checkpoint("done", default=0)
    while done.get() < 2:
        reserve(log, done.get())
        done.set(done.get() + 1)


def crash(log):
    if crash_once.with_memo(False)(log) and not os.path.exists(log + ".killed"):
        open(log + ".killed", "w").close()
        os.kill(os.getpid(), 9)
`

// codeChange is a workflow whose last call, ship, fails until the second version is deployed.
type codeChange struct {
	name string
	// source has a workflow named NAME. Each "<old|new>" in it is a change.
	source string
	// stops is a pattern for the error of the first rerun, or "" if it succeeds.
	stops string
	// check is a pattern for what 'runs check' reports about a run that does not match, or "". It is
	// not needed if the workflow itself stops.
	check string
	// then is the flag with which a stopped run is rerun.
	then string
	// effects are those of all attempts. warning is a pattern for a warning, or "" for none.
	effects, warning string
}

const strictWorkflow = "@workflow(durable=True)\ndef NAME(log):\n    "

const laxWorkflow = "@workflow(durable=True, strict=False)\ndef NAME(log):\n    "

var codeChanges = []codeChange{
	{name: "fixed", source: strictWorkflow + "charge(log, 1); transfer(log, 2); ship(log<|, 'van'>)<|; charge(log, 3)>",
		effects: "charge 1, transfer 2, ship van, charge 3"},
	{name: "reordered", source: strictWorkflow + "<reserve(log); charge(log, 1)|charge(log, 1); reserve(log)>; ship(log)",
		effects: "reserve sofa, charge 1, ship post"},
	{name: "added", source: strictWorkflow + "<|check(log); >charge(log, 1); ship(log)",
		stops: `(?s)before: charge.*now: +check`, then: "--accept-changes",
		effects: "charge 1, check, ship post", warning: "has accepted its changes"},
	{name: "removed", source: strictWorkflow + "<reserve(log); |>charge(log, 1); ship(log)",
		check: `(?s)differs.*comes later: reserve`, stops: `(?s)before: reserve.*now: +return`,
		then:    "--accept-changes",
		effects: "reserve sofa, charge 1, ship post", warning: "has accepted its changes"},
	{name: "lax_added", source: laxWorkflow + "<|check(log); >charge(log, 1); ship(log)",
		check: `(?s)differs.*before: charge.*now: +check`, effects: "charge 1, check, ship post"},
	{name: "lax_removed", source: laxWorkflow + "<reserve(log); |>charge(log, 1); ship(log)",
		check: `(?s)differs.*comes later: reserve`, effects: "reserve sofa, charge 1, ship post",
		warning: `not made this earlier call again: reserve\(`},
	{name: "mapped", source: strictWorkflow + "charge.map([log] * 3, [1] * 3, chunksize=2); ship(log<|, 'van'>)",
		effects: "charge 1, charge 1, charge 1, ship van"},
	{name: "arguments", source: strictWorkflow + "charge(log, <1|2>); ship(log)",
		stops: `(?s)before: charge\(.*, 1\).*now: +charge\(.*, 2\).*Argument 2 differs.*--same-version.*--accept-changes`, then: "--accept-changes",
		effects: "charge 1, charge 2, ship post", warning: "has accepted its changes"},
	{name: "accepted_then_crashed", source: strictWorkflow + "charge(log, <1|2>); <|crash(log); charge(log, 3); >ship(log)",
		stops: "before: charge", then: "--accept-changes", effects: "charge 1, charge 2, charge 3, ship post", warning: "has accepted its changes"},
	{name: "old_code", source: strictWorkflow + "charge(log, <1|2>); flaky(log)\n@task\ndef flaky(log):\n    assert os.path.exists(log + '.stopped')",
		stops: "before: charge", then: "--same-version", effects: "charge 1"},
	{name: "renamed", source: strictWorkflow + "<bill|invoice>(log); ship(log)\n@task\ndef <bill|invoice>(log):\n    note(log, 'bill')",
		stops: `(?s)before: bill\(.*now: +invoice\(`, effects: "bill"},
	{name: "added_before_once", source: strictWorkflow + "<|check(log); >transfer(log, 1); ship(log)",
		stops: `(?s)before: transfer\(.*now: +check\(`, then: "--accept-changes", effects: "transfer 1, check, ship post", warning: "has accepted its changes"},
	{name: "changed_map", source: strictWorkflow + "charge.map([log] * 3, [<1|2>] * 3, chunksize=2); ship(log)",
		stops: "(?s)before: charge.*batch of 2 items", effects: "charge 1, charge 1, charge 1"},
	{name: "with_handle", source: strictWorkflow + "h = reserve.submit(log); h.result(); pay(log, h, <1|2>); ship(log)\n@task\ndef pay(log, h, n):\n    note(log, 'pay', n)",
		stops: "before: pay", effects: "reserve sofa, pay 1"},
	{name: "nested", source: strictWorkflow + "nested_order(log)\n@task\ndef nested_order(log):\n    charge(log, <1|2>); ship(log)",
		stops: "before: charge", then: "--accept-changes", effects: "charge 1, charge 2, ship post", warning: "has accepted its changes"},
	{name: "nested_old_code", source: strictWorkflow + "old_order(log)\n@task\ndef old_order(log):\n    charge(log, <1|2>); flaky(log)",
		stops: "before: charge", then: "--same-version", effects: "charge 1"},
	{name: "failed_caller", source: strictWorkflow + "order(log<|, 'urgent'>)\n@task\ndef order(log, *options):\n    charge(log, 1); ship(log)",
		stops: "before: order", effects: "charge 1"},
	{name: "child", source: strictWorkflow + "child_order(log)\n" + strings.Replace(strictWorkflow, "NAME", "child_order", 1) + "charge(log, <1|2>); ship(log)",
		stops: "before: charge", then: "--accept-changes", effects: "charge 1, charge 2, ship post", warning: "has accepted its changes"},
	{name: "inlined", source: strictWorkflow + "<wrapped_charge(log)|charge(log, 1)>; ship(log)\n@task\ndef wrapped_charge(log):\n    charge(log, 1)",
		stops: "wrapped_charge has already called charge", effects: "charge 1"},
	{name: "nested_extracted", source: strictWorkflow + "<charge(log, 1)|outer(log)>; ship(log)\n@task\ndef outer(log):\n    wrapped_charge(log)",
		check: "repeats", stops: `(?s)before: charge\(.*, 1\).*now: +outer`, then: "--accept-changes",
		effects: "charge 1, charge 1, ship post", warning: "has accepted its changes"},
	{name: "nested_extracted_workflow", source: strictWorkflow + "<charge(log, 1)|child_charge(log)>; flaky(log)\n" + strings.Replace(strictWorkflow, "NAME", "child_charge", 1) + "charge(log, 1)",
		check: "repeats", stops: `(?s)before: charge\(.*, 1\).*now: +child_charge`, then: "--same-version",
		effects: "charge 1"},
	{name: "nested_into_failed", source: strictWorkflow + "<charge(log, 1); |>deliver(log)\n@task\ndef deliver(log):\n    check(log); <|charge(log, 1); >ship(log)",
		check: "differs", stops: "(?s)deliver was stopped.*before: charge", effects: "charge 1, check"},
	{name: "nested_caught", source: strictWorkflow + "try: caught_order(log)\n    except <KeyError|Exception>: reserve(log, 'refund')\n@task\ndef caught_order(log):\n    charge(log, <1|2>); ship(log)",
		stops: "caught_order was stopped", then: "--reuse=3", effects: "charge 1, ship post", warning: "has chosen to reuse it"},
	{name: "chain", source: strictWorkflow + "chained(log<|, 0, 'x'>)\n@workflow(durable=True, strict=True)\ndef chained(log, i=0, *notes):\n" +
		"    if i: [None, check, ship][i](log)\n    coflux.continue_as_new(log, i + 1)", stops: "before: chained", effects: "check"},
	{name: "continues_early", source: "@workflow(durable=True, strict=True)\ndef NAME(log, i=0):\n    charge(log, i); <charge(log, 1); ship(log)|i or coflux.continue_as_new(log, 1)>",
		stops: `(?s)before: charge\(.*, 1\).*now: +return`, effects: "charge 0, charge 1"},
	{name: "item_calls", source: strictWorkflow + "pay_and_ship.map([log] * 2, [1, 2], chunksize=2)\n@task\ndef pay_and_ship(log, n):\n    transfer(log, 0); n == 1 or inner_ship(log)\n" +
		"@task\ndef inner_ship(log):\n    charge(log, 1); ship(log)", effects: "transfer 0, transfer 0, charge 1, ship post"},
	{name: "event_key", source: strictWorkflow + "coflux.send_event('<sent|shipped>', 1); ship(log)",
		stops: `before: send_event\("sent"\)`, then: "--accept-changes",
		effects: "ship post", warning: "has accepted its changes"},
	{name: "nested_before_checkpoint",
		source: strictWorkflow + "before(log)\n@task\ndef before(log):\n" +
			"    charge(log, <1|2>); count_to_two(log); ship(log)",
		stops: "before: charge", effects: "charge 1, reserve 0, reserve 1"},
	{name: "nested_after_checkpoint",
		source: strictWorkflow + "after(log)\n@task\ndef after(log):\n" +
			"    charge(log, 1); count_to_two(log); ship(log); reserve(log)",
		effects: "charge 1, reserve 0, reserve 1, ship post, reserve sofa"},
	{name: "replaced_wrapper", source: strictWorkflow + "<wrapped_transfer|check>(log); ship(log)\n@task\ndef wrapped_transfer(log):\n    transfer(log, 1)",
		stops: "one of its calls has restart=False", effects: "transfer 1"},
	{name: "lax_child",
		source: strictWorkflow + "lax_order(log)\n" + strings.Replace(laxWorkflow, "NAME", "lax_order", 1) +
			"charge(log, <1|2>); ship(log)",
		effects: "charge 1, charge 2, ship post", warning: `(?s)lax_order that it calls is not.*In run R.*may have repeated`},
	{name: "in_coroutine", source: strings.Replace(strictWorkflow, "def", "async def", 1) + "await charge.submit(log, 1); await ship.submit(log<|, 'van'>)",
		effects: "charge 1, ship van"},
	{name: "not_strict", source: laxWorkflow + "charge(log, <1|2>); ship(log)",
		check: "(?s)repeats.*is not strict", effects: "charge 1, charge 2, ship post",
		warning: `(?s)may have repeated an earlier one.*before: charge.*A strict run stops`},
	{name: "reused", source: strictWorkflow + "charge(log, <1|2>); <|crash(log); charge(log, 3); >ship(log)",
		stops: `(?s)--reuse R\w+:2 .*even if that repeats an effect`, then: "--reuse=charge", effects: "charge 1, charge 3, ship post", warning: `(?s)has chosen to reuse it.*got the result of step R\w+:2`},
	{name: "reused_result", source: strictWorkflow + "a, b = <price|cost>(1), <price|cost>(2); ship(log, [a, b])\n@task\ndef <price|cost>(n):\n    return n * <10|20>",
		stops: "before: price", then: "--reuse=2,3", effects: "ship [10, 20]", warning: "got the result of step"},
	{name: "reused_nested", source: strictWorkflow + "inner_order(log)\n@task\ndef inner_order(log):\n    charge(log, <1|2>); ship(log)",
		stops: `--reuse R\w+:3 `, then: "--reuse=3", effects: "charge 1, ship post", warning: "has chosen to reuse it"},
	{name: "long_argument", source: strictWorkflow + "reserve(log, 'x' * 500 + '<old|new>'); ship(log)",
		stops: "it was …x+old.*is now …x+new", effects: "reserve " + strings.Repeat("x", 500) + "old"},
}

var editPattern = regexp.MustCompile(`<([^<|>]*)\|([^<|>]*)>`)

// shopSource returns the module in its first or second version.
func shopSource(version int) string {
	source := shopTasks + "\nFIXED = <False|True>\n"
	for _, c := range codeChanges {
		source += "\n" + strings.ReplaceAll(c.source, "NAME", c.name) + "\n"
	}
	return editPattern.ReplaceAllString(source, fmt.Sprintf("${%d}", version))
}

// warningsOf returns the warnings of all attempts of a run's workflow.
func warningsOf(n *e2e.Node, run string) string {
	var warnings []string
	attempts := n.Mesh.Document(n, run).Steps[run+":1"].Executions
	for _, number := range slices.Sorted(maps.Keys(attempts)) {
		warnings = append(warnings, attempts[number].Warnings...)
	}
	return strings.Join(warnings, "\n")
}

// TestRerunOnChangedCode follows the documented way to recover: fix, deploy, rerun.
func TestRerunOnChangedCode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	n := m.Add("--path", t.TempDir())
	m.Ready()
	m.Write("shop.py", shopSource(1))
	n.ExpectCLI("", "deploy", m.Code)
	runs := map[string]string{}
	for _, c := range codeChanges {
		runs[c.name] = e2e.SubmitNoWait(n, "shop/"+c.name, filepath.Join(m.Dir, c.name))
	}
	for _, c := range codeChanges {
		n.AwaitFailure(runs[c.name], "ValueError|AssertionError")
	}
	m.Write("shop.py", shopSource(2))
	n.ExpectCLI("shop 2", "deploy", m.Code)
	for _, c := range codeChanges {
		run, log := runs[c.name], filepath.Join(m.Dir, c.name)
		switch nested := strings.Contains(c.name, "nested") || c.name == "child"; {
		case c.check != "":
			n.ExpectFailure(c.check, "runs", "check", run)
		case c.stops != "" && !nested: // a check replays only the workflow function
			n.ExpectFailure(run+": repeats", "runs", "check", run)
		default:
			n.ExpectCLI("1 of 1 run", "runs", "check", run)
		}
		if c.name == "not_strict" {
			n.ExpectOutput(2, "(?s)may repeat an earlier one.*--yes", "runs", "rerun", run)
			n.ExpectCLI("", "runs", "rerun", run, "--yes")
		} else if c.stops == "" {
			n.ExpectCLI("", "runs", "rerun", run)
		} else {
			n.ExpectFailure(c.stops, "runs", "rerun", run)
		}
		if c.then != "" {
			n.ExpectFailure(c.stops, "runs", "rerun", run) // repeating the command is no decision
			m.Must(os.WriteFile(log+".stopped", nil, 0o600))
			n.ExpectCLI("", "runs", "rerun", run, c.then)
		}
		if got := e2e.EffectsIn(log); got != c.effects {
			t.Errorf("%s: the effects are %q, want %q", c.name, got, c.effects)
		}
		if got := warningsOf(n, run); (got == "") != (c.warning == "") || !regexp.MustCompile(c.warning).MatchString(got) {
			t.Errorf("%s: the warnings are %q, want %q", c.name, got, c.warning)
		}
	}
}

// A node that restarts with edited files resumes its runs on the new code, without any command.
func TestRestartWithChangedFiles(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	source := shopTasks + "\n" + strings.Replace(strictWorkflow, "NAME", "subscribe", 1) + "charge(log, <1|2>); coflux.wait_for_event('ended', timeout=None); check(log)\n"
	m.Write("shop.py", editPattern.ReplaceAllString(source, "${1}"))
	n := m.Add("--repo", "shop")
	m.Ready()
	restartWith := func(version string) {
		n.GracefulStop()
		m.Write("shop.py", editPattern.ReplaceAllString(source, version))
		n.Start()
		m.Ready()
	}
	log := filepath.Join(m.Dir, "effects")
	run := e2e.SubmitNoWait(n, "shop/subscribe", log)
	awaitEventWaits(n, "ended", 1)
	restartWith("${2}")
	n.ExpectCLI("", "events", "send", "ended", "true")
	n.AwaitFailure(run, "(?s)before: charge.*restore the old code")
	restartWith("${1}")
	n.ExpectCLI("", "runs", "rerun", run)
	if got := e2e.EffectsIn(log); got != "charge 1, check" {
		t.Errorf("the effects are %q", got)
	}
}

const stoppedHalfway = shopTasks + `

@task(restart=False, timeout=1)
def pay(log, amount):
    note(log, "pay", amount)
    while amount == 1 and not os.path.exists(log + ".answered"):
        time.sleep(0.05)


@workflow(durable=True, retries=1)
def retried(log):
    pay(log, 1)


@workflow(durable=True, retries=1)
def batched(log):
    pay.map([log] * 2, [2, 1], chunksize=2)


@workflow(durable=True, retries=1)
def memoized(log):
    pay.with_memo(True)(log, 1)


@workflow(durable=True, retries=1)
def unmemoized(log):
    pay.with_memo(False)(log, 1)


@workflow(durable=True)
def cancelled(log):
    pay.with_timeout(3600)(log, 1)
`

// A task with restart=False may have had its effect when it times out or is cancelled.
func TestStoppedTaskIsNotRepeated(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shop.py", stoppedHalfway)
	n := m.Add("--repo", "shop")
	m.Ready()
	for name, want := range map[string]string{"retried": "pay 1", "batched": "pay 2, pay 1", "cancelled": "pay 1", "memoized": "pay 1", "unmemoized": "pay 1"} {
		log := filepath.Join(m.Dir, name)
		run := e2e.SubmitNoWait(n, "shop/"+name, log)
		if name == "cancelled" {
			e2e.Await(t, e2e.WaitTimeout, func() string {
				if e2e.EffectsIn(log) == "" {
					return "the task has not started"
				}
				return ""
			})
			n.ExpectCLI("", "runs", "cancel", run)
		}
		n.AwaitFailure(run, "")
		m.Must(os.WriteFile(log+".answered", nil, 0o600))
		n.ExpectFailure("", "runs", "rerun", run)
		// On a busy machine, the timeout may come before the task's first line.
		before := e2e.EffectsIn(log)
		if !strings.HasPrefix(want, before) {
			t.Errorf("%s: the effects are %q, want %q", name, before, want)
		}
		if strings.HasSuffix(name, "memoized") {
			n.ExpectCLI("", "runs", "rerun", run+":2")
			n.ExpectCLI("", "runs", "rerun", run)
			if got := e2e.EffectsIn(log); got != strings.TrimPrefix(before+", pay 1", ", ") {
				t.Errorf("%s: after a rerun of the step, the effects are %q", name, got)
			}
			continue
		}
		step := regexp.MustCompile(`'coflux failures resolve (\S+)'`).FindStringSubmatch(warningsOf(n, run))
		if step == nil {
			t.Errorf("%s: no warning names the step: %q", name, warningsOf(n, run))
		} else if name == "cancelled" {
			n.ExpectCLI("", "runs", "rerun", step[1])
			n.ExpectCLI("", "runs", "rerun", run)
			if got := e2e.EffectsIn(log); got != "pay 1, pay 1" {
				t.Errorf("after a rerun of the step, the effects are %q", got)
			}
		}
	}
}

func TestChangedRunOwesItsCalls(t *testing.T) {
	t.Parallel()
	const second, bug = `note(log, "second")  # edited`, `raise ValueError("a bug")  # fixed`
	s := startSagaShop(t)
	for _, c := range []struct{ edited, remedy, effects string }{
		{`note(log, "second"); mail(log, "added")`, "", "added"},
		{`mail(log, "inserted"); ` + second, "--accept ", "inserted"},
		{`note(log, "changed")`, "--accept ", "changed"},
		{`note(log, "changed")`, "--reuse ", ""},
		{`mail(log, "replaced")`, "--accept-changes ", "replaced"},
		{`pass`, "--accept-changes ", ""},
	} {
		s.deploy()
		run := e2e.SubmitNoWait(s.Node, "shop/changing", s.log)
		s.AwaitFailure(run, "a bug")
		s.expectEffects("first second")
		s.deploy(second, c.edited, bug, "return 1")
		if s.CLI("runs", "rerun", run); c.remedy != "" {
			s.AwaitFailure(run, "its code has changed")
			s.expectEffects("")
			s.advice(run, "runs rerun --same-version")
			if c.remedy == "--accept-changes " {
				s.CLI("runs", "rerun", "--accept-changes", run)
			} else {
				s.CLI(s.advice(run, "runs rerun "+c.remedy)...)
			}
		}
		s.ExpectResult(run, "1")
		s.expectEffects(c.effects)
	}
}
