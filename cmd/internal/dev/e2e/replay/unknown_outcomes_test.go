//go:build e2e

package replay

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// unknownTasks extends shopTasks. Each payment has its effect, and then crashes the first time.
const unknownTasks = `
def pay(log):
    note(log, "pay")
    if not os.path.exists(log + ".crashed"):
        open(log + ".crashed", "w").close()
        os.kill(os.getpid(), 9)

@task(once="card:{log}")
def card(log):
    pay(log)

@task(restart=False)
def wire(log):
    pay(log)

@task(once="lost:{log}")
def lost(log):
    note(log, "pay")
    raise coflux.EffectUnknown("no answer")

@workflow(strict=True)
def handles(log, name):
    try:
        globals()[name](log)
    except Exception:
        note(log, "fallback")

@workflow(strict=True)
def fails(log, name):
    globals()[name](log)
    note(log, "ship")

@workflow
def parent(log, name):
    fails(log, name)

@workflow(durable=True)
def maps(log):
    try:
        wire.map([log, log], chunksize=2)
    except Exception:
        note(log, "fallback")
`

func unknownEffects(n *e2e.Node) client.UnknownEffects {
	if doc := e2e.Document[client.Failures](n, "failures"); doc.Unknown != nil {
		return *doc.Unknown
	}
	return client.UnknownEffects{}
}

// applyRemedy runs a command of the first unknown outcome that mentions subject, and checks that this
// entry disappears.
func applyRemedy(n *e2e.Node, subject, when string) {
	t, before := n.Mesh.T, unknownEffects(n)
	t.Helper()
	for _, effect := range before.Effects {
		i := slices.IndexFunc(effect.Remedies, func(r client.Remedy) bool { return r.When == when })
		if i < 0 || !strings.Contains(effect.StepID+effect.Key, subject) {
			continue
		}
		command := strings.NewReplacer("VALUE", "null", "'", "").Replace(effect.Remedies[i].Command)
		n.ExpectCLI("", strings.Fields(command)[1:]...)
		if after := unknownEffects(n); after.Total != before.Total-1 {
			t.Errorf("after %s: %+v", command, after)
		}
		return
	}
	t.Errorf("nothing to do %s for %s: %+v", when, subject, before)
}

// The outcomes that a workflow has handled outlast archiving and retention, and each command resolves one.
func TestHandledUnknownOutcomes(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t, "--archive-after", "1s")
	deploy(shopTasks + strings.Replace(unknownTasks, `"card:{log}"`, `"card:{log}", on_unknown="raise"`, 1))
	cases := []struct{ task, when, effects string }{
		{"card", "if it happened", "pay, fallback"},
		{"card", "if it did not happen", "pay, fallback"},
		{"wire", "if it happened", "pay, fallback"},
		{"wire", "if it did not happen", "pay, fallback"},
		{"wire", "to leave it as it is", "pay, fallback"},
	}
	var runs []string
	for i, c := range cases {
		runs = append(runs, e2e.SubmitNoWait(n, "shop/handles", log(fmt.Sprint(i)), c.task))
		n.ExpectResult(runs[i], "null")
	}
	n.ExpectCLI(`^5 unknown outcomes\. (?s:.*)card with the key "card:.* of shop/handles, completed\)`, "failures")
	n.ExpectCLI(`note: the outcome of wire \(step `+runs[2]+`:2 .*\n.*coflux failures dismiss `+runs[2]+`:2`, "doctor", "--skip", "backups,disks,clocks,network")
	n.ExpectCLI("No open failures", "failures", "--workflow", "fails")

	awaitArchived := func(want int) {
		e2e.Await(t, 3*e2e.WaitTimeout, func() string {
			if got := n.Mesh.PackedRuns(n); got != want {
				return fmt.Sprintf("%d runs are archived, want %d", got, want)
			}
			return ""
		})
	}
	awaitArchived(len(cases))
	n.ExpectCLI("", "history", "set", "--keep-bytes", "1", "--yes")
	awaitArchived(3) // a key does not need its run
	n.ExpectCLI("", "history", "set", "--keep-bytes", "1G")
	for i, c := range cases {
		applyRemedy(n, runs[i], c.when)
		expectEffects(t, log(fmt.Sprint(i)), c.effects)
	}
	awaitArchived(3)
	n.ExpectCLI("^No open failures", "failures")
}

func TestBulkRetryLeavesUnknownOutcomes(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + unknownTasks)
	var runs []string
	names := []string{"fails card", "fails wire", "fails lost", "parent card", "parent wire"}
	for i, name := range names {
		workflow, task, _ := strings.Cut(name, " ")
		runs = append(runs, e2e.SubmitNoWait(n, "shop/"+workflow, log(fmt.Sprint(i)), task))
		n.AwaitFailure(runs[i], "")
	}
	if got := unknownEffects(n); got.Total != 5 || got.InFailedRuns != 5 {
		t.Errorf("%+v", got)
	}
	n.ExpectOutput(1, "may or may not have had its effect", "failures", "retry", "--all", "--yes", "--repeat-steps")
	n.ExpectOutput(1, "5 runs could not be rerun", "runs", "rerun", "--status", "failed", "--yes")
	for i, run := range runs {
		if attempt, _ := n.Mesh.Document(n, run).Steps[run+":1"].Latest(); attempt != 1 {
			t.Errorf("%s was retried", names[i])
		}
	}
	for _, run := range runs[:3] {
		applyRemedy(n, run, "if it happened")
	}
	for i, run := range runs[:3] {
		n.ExpectResult(run, "null")
		expectEffects(t, log(fmt.Sprint(i)), "pay, ship")
	}
	n.ExpectCLI("", "failures", "dismiss", "--all", "--yes")
	if got := unknownEffects(n); got.Total != 2 || got.InFailedRuns != 0 {
		t.Errorf("after dismissing the runs: %+v", got)
	}
}

func TestUnknownOutcomeOfBatch(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + unknownTasks)
	run := e2e.SubmitNoWait(n, "shop/maps", log("map"))
	n.ExpectResult(run, "null")
	n.ExpectCLI(`^1 unknown outcome\. (?s:.*)wire for a batch of 2 items .*\n  if it did not happen`, "failures")
	applyRemedy(n, run, "to leave it as it is")
	n.ExpectCLI("^No open failures", "failures")
}

const timedOutTasks = `
import asyncio

@task
async def slow(gate):
    while not os.path.exists(gate):
        await asyncio.sleep(0.05)

async def wait_for(gate):
    await asyncio.wait_for(slow.submit(gate), 0.3)

async def timeout(gate):
    async with asyncio.timeout(0.3):
        await slow.submit(gate)

async def wait(gate):
    await asyncio.wait([asyncio.ensure_future(slow.submit(gate))], timeout=0.3)

async def poll(gate):
    slow.submit(gate).poll(0.3)

async def resumed(gate):
    try:
        await wait_for(gate)
    finally:
        if coflux.current().attempt == 1:
            coflux.suspend()

async def left(gate):
    slow.submit(gate).poll()

async def called(gate):
    await asyncio.wait_for(slow(gate), 0.3)

async def cancelled(gate):
    handle = slow.submit(gate)
    handle.poll(0.3)
    handle.cancel()

async def finished(gate):
    handle = slow.submit(gate + ".own")
    handle.poll(0.3)
    open(gate + ".own", "w").close()
    await waits_for.submit(handle)

@task
def waits_for(handle):
    handle.result()

async def attempt(gate, name):
    try:
        await globals()[name](gate)
    except asyncio.TimeoutError:
        pass

@workflow
async def plain(gate, name):
    await attempt(gate, name)

@workflow(strict=True)
async def strict(gate, name):
    await attempt(gate, name)
`

func TestTimedOutWaitWarns(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t, "--concurrency", "24")
	deploy(shopTasks + timedOutTasks)
	warns := map[string]bool{"wait_for": true, "timeout": true, "wait": true, "poll": true, "resumed": true,
		"left": false, "called": false, "cancelled": false, "finished": false}
	warning := regexp.MustCompile(`stopped waiting for slow \(step R\w+:\d\), and returned`)
	for _, workflow := range []string{"plain", "strict"} {
		for name, want := range warns {
			run := e2e.SubmitNoWait(n, "shop/"+workflow, log(workflow+name), name)
			if result, err := n.Mesh.Result(n, run, e2e.WaitTimeout); err != nil || !result.OK() {
				t.Fatalf("%s %s: %+v, %v", workflow, name, result, err)
			}
			if o := n.CLI("runs", "inspect", run); warning.MatchString(o.Stdout) != want {
				t.Errorf("%s %s: want a warning: %t\n%s", workflow, name, want, o)
			}
			n.ExpectCLI("", "runs", "cancel", run)
		}
	}
}

func TestUnknownOutcomeStopsRun(t *testing.T) {
	t.Parallel()
	s := startSagaShop(t)
	for _, how := range []string{"doubt", "crash", "keyed"} {
		run := e2e.SubmitNoWait(s.Node, "shop/order", s.log, how)
		s.AwaitFailure(run, "may or may not have had its effect")
		s.expectEffects("charge")
		if how != "keyed" { // a later call is not run, and stops its caller too
			s.AwaitFailure(e2e.SubmitNoWait(s.Node, "shop/plain", s.log, how), "may or may not have had its effect")
		}
		s.ExpectCLI(``, append(s.advice(run, "failures resolve"), "--value", "paid")...)
		s.ExpectResult(run, `"paid"`)
		s.expectEffects("ship")
	}
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/plain", s.log, "error"), `"released"`)
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/reconciling", s.log), `"released"`)
	s.expectEffects("charge release charge release")
}

func TestDoubtfulExceptionStopsRun(t *testing.T) {
	t.Parallel()
	s := startSagaShop(t)
	cases := map[string]string{
		"reset":          "charge",
		"reset with key": "charge charge",
		"late bug":       "charge",
		"early bug":      "charge",
	}
	for how, effects := range cases {
		run := e2e.SubmitNoWait(s.Node, "shop/retrying", s.log, how)
		s.AwaitFailure(run, "may or may not have had its effect")
		s.expectEffects(effects)
		s.ExpectCLI(``, append(s.advice(run, "failures resolve"), "--value", "paid")...)
		s.ExpectResult(run, `"paid"`)
		s.expectEffects("ship")
	}
	s.ExpectResult(e2e.SubmitNoWait(s.Node, "shop/retrying", s.log, "error"), `"released"`)
	s.expectEffects("charge charge release")

	// Each cause has its own group, so that a bad deploy does not hide behind an earlier crash.
	for _, how := range []string{"crash", "second reset"} {
		run := e2e.SubmitNoWait(s.Node, "shop/retrying", s.log, how)
		s.AwaitFailure(run, "may or may not have had its effect")
		o := s.CLI("runs", "result", run)
		for _, text := range []string{"may or may not have had its effect", "coflux failures resolve"} {
			if strings.Count(o.Stdout, text) != 1 {
				t.Errorf("%q must appear once: %s", text, o)
			}
		}
	}
	s.AwaitMention(`"groupCount": 2`, "failures", "-o", "json")
}
