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

// adviceTasks extends shopTasks.
const adviceTasks = `
import asyncio

FIXED = <False|True>


def first(path):
    return not os.path.exists(path) and not open(path, "w").close()


@task
def courier(log):
    assert not first(log + ".courier")
    note(log, "courier")


@task
def capture(log, timeout=1):
    if first(log + coflux.current().idempotency_key):
        note(log, "capture")
    assert not first(log + ".response")


@task(restart=False)
def wire(log, error):
    note(log, "wire")
    if first(log + ".response"):
        raise coflux.EffectUnknown if error == "unknown" else AssertionError


@task
def checkout(log):
    charge(log, 1)
    <transfer(log, 1)|pass>


@workflow(strict=True)
def handles(log):
    try:
        <courier(log + "2")|pass>
    except AssertionError:
        charge(log, -1)


@task
def captures(log):
    capture(log)


@task
def wraps(log):
    <captures(log)|pass>


@task
def sends(log):
    courier(log + "2")


@task(memo=False)
def settle(log):
    pays(log)


@task
def pays(log):
    transfer(log, 1)


@workflow(strict=True)
def settles(log):
    settle(log)
    courier(log)


@workflow(strict=True)
def settles_twice(log):
    settle(log)
    if first(log + ".poll"):
        coflux.suspend(0.01)


@task(memo=False)
def poll():
    pass


@task
def polls_then_fails(log, version):
    poll(); courier(log)


@task
def letter(log, n):
    assert n != 70
`

// adviceCase is a workflow that fails once, and is then rerun on changed code. Each command is a pattern
// for one that the latest error suggests.
type adviceCase struct {
	name, body, stops string
	commands          []string
	effects           string
}

const (
	acceptCommand    = `runs rerun --accept \S+ R\w+`
	acceptAllCommand = `runs rerun --accept-changes R\w+`
	reuseCommand     = `runs rerun --reuse \S+ R\w+`
)

// waitingBody fails after a suspend(), which has followed an observation and a call.
const waitingBody = "poll(); FIXED or os.path.exists(log + '.poll') and courier(log); charge(log, <1|2>); " +
	"first(log + '.poll') and coflux.suspend(0.01); courier(log)"

var adviceCases = []adviceCase{
	{"lost", "capture(log<|, 60>)", "read its idempotency key", []string{reuseCommand}, "capture"},
	{"moved", "checkout(log); <|transfer(log, 1); >courier(log)", "checkout made earlier", []string{reuseCommand}, "charge 1, transfer 1, courier"},
	{"moved_and_changed", "checkout(log); <|transfer(log, 2); >courier(log)", "It may have moved here", []string{acceptCommand}, "charge 1, transfer 1, transfer 2, courier"},
	{"moved_handled", "handles(log); <|courier(log + '2'); >courier(log)", "handles made earlier", []string{`runs rerun --same-version R\w+`}, "charge -1, courier"},
	{"moved_failed", "wraps(log); <|captures(log)>", "wraps was stopped", []string{`runs rerun --same-version R\w+`},
		"capture"},
	{"unwrapped_handled", "\n    try:\n        <sends(log)|courier(log + '2')>\n    except AssertionError:\n        charge(log, -1)\n    courier(log)", "before: sends", []string{`runs rerun --same-version R\w+`}, "charge -1, courier"},
	{"after_nested", "checkout(log); courier(log); transfer(log, 2)", "", nil, "charge 1, transfer 1, courier, transfer 2"},
	{"fixed_and_crashed", "checkout(log); ship(log<|, 'van'>) if FIXED else courier(log); FIXED and first(log + '.crash') and os.kill(os.getpid(), 9); transfer(log, 2)", "", nil, "charge 1, transfer 1, ship van, transfer 2"},
	{"added", "<|check(log); >transfer(log, <1|2>); courier(log)", "now: +check", []string{acceptCommand, reuseCommand}, "transfer 1, check, courier"},
	{"replaced", "charge(log, <1|2>); courier(log); charge(log, 3)", "now: +charge", []string{acceptCommand}, "charge 1, charge 2, courier, charge 3"},
	{"nested_loops", `loops(log)
@task
def loops(log):
    courier(log)
    outer, inner = coflux.Checkpoint("outer", default=0), coflux.Checkpoint("inner", default=0)
    while (n := outer.get()) < 2:
        check(log)
        while inner.get() <= n:
            charge(log, 1)
            inner.set(n + 1)
        outer.set(n + 1)
        coflux.flush()
        first(log + ".crash") and os.kill(os.getpid(), 9)`, "", nil, "courier, check, charge 1, check, charge 1"},
	{"polled", "polls_then_fails(log, <1|2>)", "", nil, "courier"},
	{"removed", "<transfer(log, 1); |>courier(log); check(log)",
		"before: transfer", []string{acceptCommand, acceptAllCommand}, "transfer 1, courier, check"},
	{"rekeyed",
		"coflux.send_event(log[-90:], 1); coflux.<wait_for_event(log[-90:], timeout=9)|next_event('other', timeout=9).poll(0)>; courier(log)",
		"before: wait_for_event", []string{acceptAllCommand}, "courier"},
	{"polling", "charge(log, <1|2>); first(log + '.poll') and coflux.suspend(0.01); courier(log)", "before: charge", []string{`runs rerun --same-version R\w+`}, "charge 1, courier"},
	{"waiting", waitingBody, "before: charge", []string{reuseCommand}, "charge 1, courier"},
	{"waiting_accepted", waitingBody, "before: charge", []string{acceptCommand}, "charge 1, charge 2, courier"},
	{"mapped", "charge.map((log for _ in 'ab'), [1, <2|3>], chunksize=1) and courier(log)", "before: charge", []string{`runs rerun --same-version R\w+`}, "charge 1, charge 2, courier"},
}

func adviceSource(version int) string {
	source := shopTasks + adviceTasks
	for _, c := range adviceCases {
		source += "\n@workflow(strict=True)\ndef " + c.name + "(log):\n    " + c.body + "\n"
	}
	source += `
@task(memo=False)
def login():
    return os.getpid()

@task
def process(log, token):
    check(log); courier(log)

@workflow(strict=True, retries=1)
def with_token(log):
    process(log, login())

@workflow(strict=True, retries=1)
def unstable(log):
    capture(log, os.getpid())

@workflow(strict=True)
def wired(log, error):
    wire(log, error)

@workflow(strict=True)
def newsletter(log):
    numbers = [n for n in range(80) if not FIXED or n != 70]
    letter.map([log] * len(numbers), numbers, chunksize=20)
    check(log)

@workflow(strict=True)
def keyed(log):
    coflux.Prompt("<Refund|Pay back>?", bool).with_key("refund")()
    courier(log)

@workflow(strict=True)
async def offer(log):
    async def <decide|choose>():
        await asyncio.wait_for(coflux.Prompt("Buy?", bool).submit(), 3600)
    await <decide|choose>()

@workflow(strict=True, cleanup="5m")
def booking(log):
    try:
        reserve(log)
        coflux.sleep("2d")
    finally:
        with coflux.shield():
            check(log); courier(log); charge(log, -1)

@workflow(strict=True)
def bill(log, region):
    transfer(log + region, 1)
    courier(log + region)
`
	return editPattern.ReplaceAllString(source, fmt.Sprintf("${%d}", version))
}

// startAdviceMesh deploys the first version. log returns the path of a file for effects.
func startAdviceMesh(t *testing.T, args ...string) (n *e2e.Node, deploy func(source string), log func(name string) string) {
	m := e2e.NewMesh(t)
	m.Write("pyproject.toml", "[tool.coflux]\nname = 'shop'\nmodules = ['shop']\n")
	n = m.Add(append([]string{"--path", t.TempDir()}, args...)...)
	m.Ready()
	deploy = func(source string) {
		m.Write("shop.py", source)
		n.ExpectCLI("", "deploy", m.Code)
	}
	deploy(adviceSource(1))
	return n, deploy, func(name string) string { return filepath.Join(m.Dir, name) }
}

func expectEffects(t *testing.T, log, want string) {
	t.Helper()
	if got := e2e.EffectsIn(log); got != want {
		t.Errorf("%s: the effects are %q, want %q", filepath.Base(log), got, want)
	}
}

// Every command that the error of a stopped run suggests must lead on.
func TestSuggestedCommands(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	runs := map[string]string{}
	for _, c := range adviceCases {
		runs[c.name] = e2e.SubmitNoWait(n, "shop/"+c.name, log(c.name))
	}
	newsletter, keyed, offer := e2e.SubmitNoWait(n, "shop/newsletter", log("newsletter")), e2e.SubmitNoWait(n, "shop/keyed", log("keyed")), e2e.SubmitNoWait(n, "shop/offer", log("offer"))
	n.ExpectCLI("", "inputs", "respond", n.AwaitPrompt(keyed), "false")
	n.AwaitOutput("asyncio timer in decide", "runs", "observations", offer)
	for _, run := range append(slices.Collect(maps.Values(runs)), newsletter, keyed) {
		n.AwaitFailure(run, "AssertionError")
	}
	for i := range 7 { // the version of a failed run outlasts the usual six
		deploy(adviceSource(2) + strings.Repeat("#\n", i))
	}
	for _, c := range adviceCases {
		run := runs[c.name]
		if c.stops == "" {
			n.ExpectCLI("", "runs", "rerun", run)
		} else {
			switch c.name {
			case "moved_handled", "moved_failed": // a check does not look inside other calls
			case "waiting", "waiting_accepted": // nor past a call with memo=False
			case "removed": // nor past the failed call
				n.ExpectFailure("differs", "runs", "check", run)
			default:
				n.ExpectFailure("repeats", "runs", "check", run)
			}
			n.ExpectFailure(c.stops, "runs", "rerun", run)
		}
		for _, command := range c.commands {
			followHint(t, n, run, command, "runs rerun", "runs rerun --no-wait")
		}
		n.ExpectResult(run, "null")
		if got := strings.Replace(e2e.EffectsIn(log(c.name)), "charge 2, charge 1", "charge 1, charge 2", 1); got != c.effects {
			t.Errorf("%s: the effects are %q, want %q", c.name, got, c.effects)
		}
	}
	n.ExpectCLI("", "runs", "rerun", keyed)
	n.ExpectFailure("would start again", "runs", "move", offer)

	n.ExpectFailure("batch of 20 items", "runs", "rerun", newsletter)
	n.ExpectFailure("was stopped", "runs", "repair", newsletter, "--value", "null")
	deploy(adviceSource(1))
	followHint(t, n, newsletter, `runs repair \S+ --value null`)
	expectEffects(t, log("newsletter"), "check")
}

func TestRerunAfterException(t *testing.T) {
	t.Parallel()
	n, _, log := startAdviceMesh(t)
	raised, unknown := e2e.SubmitNoWait(n, "shop/wired", log("raised"), "other"), e2e.SubmitNoWait(n, "shop/wired", log("unknown"), "unknown")
	n.AwaitFailure(raised, "AssertionError")
	n.ExpectOutput(2, `(?s)wire has restart=False, but runs again.*--yes`, "runs", "rerun", raised)
	n.ExpectCLI("", "runs", "rerun", raised, "--no-wait", "--yes")
	n.ExpectResult(raised, "null")
	expectEffects(t, log("raised"), "wire, wire")

	settles := e2e.SubmitNoWait(n, "shop/settles", log("settles"))
	n.AwaitFailure(settles, "AssertionError")
	n.ExpectFailure("transfer has restart=False, and would repeat step", "runs", "rerun", settles)
	expectEffects(t, log("settles"), "transfer 1")
	followHint(t, n, settles, acceptAllCommand)
	expectEffects(t, log("settles"), "transfer 1, transfer 1, courier")
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/settles_twice", log("twice")), "null")
	expectEffects(t, log("twice"), "transfer 1, transfer 1")

	withToken := e2e.SubmitNoWait(n, "shop/with_token", log("token"))
	n.AwaitFailure(withToken, "login has memo=False")
	followHint(t, n, withToken, reuseCommand, "runs rerun", "runs rerun --no-wait")
	n.ExpectResult(withToken, "null")
	expectEffects(t, log("token"), "check, courier")

	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/unstable", log("unstable")), "its replay differs")
	expectEffects(t, log("unstable"), "capture")

	n.AwaitFailure(unknown, "EffectUnknown")
	n.ExpectFailure("did not call wire again", "runs", "rerun", unknown)
	command := regexp.MustCompile(`failures resolve \S+\d`).FindString(warningsOf(n, unknown))
	n.ExpectCLI("", strings.Fields(command+" --value null")...)
	expectEffects(t, log("unknown"), "wire")
}

func TestRerunFinishesCleanup(t *testing.T) {
	t.Parallel()
	n, _, log := startAdviceMesh(t)
	run := e2e.SubmitNoWait(n, "shop/booking", log("booking"))
	n.AwaitOutput("slept", "runs", "observations", run)
	n.ExpectCLI("", "runs", "cancel", run)
	n.AwaitOutput("To finish it, run 'coflux runs rerun "+run, "runs", "inspect", run, "-o", "json")
	n.ExpectFailure("Cancelled", "runs", "rerun", run)
	n.ExpectFailure("may have undone", "runs", "rerun", run)
	expectEffects(t, log("booking"), "reserve sofa, check, courier, charge -1")
}

func TestBackfillResumes(t *testing.T) {
	t.Parallel()
	n, _, log := startAdviceMesh(t, "--archive-after", "1s")
	backfill := func(values string) []string {
		return []string{"backfill", "shop/bill", log("bill"), "--each", "region=" + values}
	}
	n.ExpectFailure("3 runs failed", append(backfill("a,b,c"), "--name", "first")...)
	awaitArchived(n, 3)
	n.ExpectCLI("2 of 2 done", backfill("a,b")...)
	deleted := regexp.MustCompile(`"(R\w+)"`).FindStringSubmatch(n.ExpectCLI("", "runs", "list", "--status", "failed", "-o", "json"))[1]
	n.ExpectCLI("", "runs", "delete", deleted, "--yes")
	if o := n.CLI(append(backfill("a,b,c"), "--name", "first")...); o.Status != 0 || !strings.Contains(o.Stderr, "starts from scratch") {
		t.Errorf("the retry does not warn about the deleted run: %s", o)
	}
	expectEffects(t, log("billa"), "transfer 1, courier")
	expectEffects(t, log("billb"), "transfer 1, courier")
	expectEffects(t, log("billc"), "transfer 1, transfer 1, courier")
	n.ExpectOutput(2, `(?s)repeat the side effects of 1 value.*--yes`, backfill("b")...)
	n.ExpectOutput(1, `(?s)Leaving out 1 value that backfill .*"b".*0 of 1 done, 1 failed`, backfill("b,d")...)
	n.ExpectCLI("1 of 1 done", backfill("b,d")...) // the same command continues that backfill
	expectEffects(t, log("billb"), "transfer 1, courier")
}

// The import of the second version lasts until the test lets it finish.
func TestRerunWaitsForReload(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	gate := filepath.Join(m.Dir, "imported")
	source := shopTasks + "\nFIXED = <False|True>\nwhile FIXED and not os.path.exists('" + gate + "'):\n    time.sleep(0.02)\n" +
		"@workflow(strict=True)\ndef order(log):\n    charge(log, 1); ship(log)\n"
	m.Write("shop.py", editPattern.ReplaceAllString(source, "${1}"))
	n := m.Add("--repo", "shop", "--reload", "--archive-after", "1s")
	m.Ready()
	log := filepath.Join(m.Dir, "effects")
	run := e2e.SubmitNoWait(n, "shop/order", log)
	n.AwaitFailure(run, "no label")
	awaitArchived(n, 1)
	m.Write("shop.py", source+"(")
	n.ExpectFailure("(?s)unknown.*cannot be imported", "runs", "check", run)
	m.Write("shop.py", editPattern.ReplaceAllString(source, "${2}"))
	response := n.DoRequest("POST", "/api/rerun_step", `{"workspaceId":"`+m.Workspace+`","stepId":"`+run+`:1"}`)
	if response.Status != 503 {
		t.Errorf("a rerun during the import has returned %+v", response)
	}
	m.Must(os.WriteFile(gate, nil, 0o600))
	n.ExpectCLI("", "runs", "rerun", run)
	expectEffects(t, log, "charge 1, ship post")
}
