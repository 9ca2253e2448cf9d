//go:build e2e

package replay

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// resolvedTasks extends shopTasks. A payment crashes the first time: after its effect if its log ends
// with "happened", and otherwise before it.
const resolvedTasks = `
import time
import uuid

def pay(log):
    if not os.path.exists(log + ".crashed"):
        open(log + ".crashed", "w").close()
        if log.endswith("happened"):
            note(log, "pay")
        os.kill(os.getpid(), 9)
    note(log, "pay")
    return "receipt"

@task(once="card:{log}")
def card(log):
    return pay(log)

@task(once="token:{log}", on_unknown="raise")
def token(log):
    return pay(log)

@task(restart=False)
def wire(log):
    return pay(log)

@task
def deliver(log, receipt):
    note(log, "ship")
    return receipt

@task
def pay_with(log, name):
    return globals()[name](log)

@workflow(strict=True)
def strict(log, name):
    return deliver(log, globals()[name](log))

@workflow(durable=False, strict=False)
def plain(log, name):
    return deliver(log, globals()[name](log))

@workflow(strict=True)
def nested(log, name):
    return deliver(log, pay_with(log, name))

@workflow(durable=False, strict=False)
def plain_nested(log, name):
    return deliver(log, pay_with(log, name))

@workflow(strict=True)
def parent(log, name):
    return strict(log, name)

@workflow(durable=False, strict=False)
def plain_parent(log, name):
    return plain(log, name)

@workflow(strict=True, once="order:{log}")
def keyed(log, name):
    return deliver(log, globals()[name](log))

@workflow(strict=True)
def both(log):
    handles = [card.submit(log + "-happened"), card.submit(log + "-lost")]
    while not all(os.path.exists(log + end) for end in ("-happened.crashed", "-lost.crashed")):
        time.sleep(0.05)
    return deliver(log, [handle.result() for handle in handles][0])

@workflow(strict=True)
def handles(log, name):
    try:
        globals()[name](log)
    except Exception:
        note(log, "fallback")

@workflow(strict=True)
def forgets(log, name):
    globals()[name].submit(log)

@task(restart=False)
def transfer(log, reference):
    return pay(log)

@task
def transfer_anew(log):
    return transfer(log, str(uuid.uuid4()))

@workflow(durable=False, strict=False)
def varies(log, is_nested):
    is_rerun = os.path.exists(log + ".crashed")
    try:
        receipt = transfer_anew(log) if is_nested else transfer(log, str(uuid.uuid4()))
    except Exception:
        if is_rerun:
            note(log, "fallback")
        raise
    return deliver(log, receipt)

@workflow(durable=False, strict=False)
def transfers(log, reference):
    return transfer(log, reference)

@workflow(durable=False, strict=False)
def varies_child(log):
    return deliver(log, transfers(log, str(uuid.uuid4())))

@workflow(durable=False, strict=False)
def delivers(log, reference):
    return deliver(log, card(log))

@workflow(durable=False, strict=False)
def varies_keyed_child(log):
    return delivers(log, str(uuid.uuid4()))

@workflow(strict=True)
def strict_varies(log):
    return deliver(log, transfer(log, str(uuid.uuid4())))

@workflow(durable=True, strict=False)
def lenient(log, name):
    return deliver(log, globals()[name](log))

@workflow(durable=False, strict=False)
def calls_strict(log):
    return strict_varies(log)

@task(once="debit:{log}")
def debit(log, reference):
    return pay(log)

@workflow(durable=False, strict=False)
def varies_keyed(log):
    return deliver(log, debit(log, str(uuid.uuid4())))

@workflow(strict=True, cleanup="1m")
def refunds(log):
    try:
        deliver(log, None)
        coflux.sleep(600)
    finally:
        wire(log)

@workflow(strict=True)
def batches(log):
    return deliver(log, list(wire.map([log, log], chunksize=2)))

@workflow(durable=False, strict=False)
def plain_batches(log):
    return deliver(log, list(wire.map([log, log], chunksize=2)))

@workflow(durable=False, strict=False)
def repeats(log):
    deliver(log, None)
    card(log)
`

// awaitUnknownStep returns the step of the only unknown outcome of a node.
func awaitUnknownStep(n *e2e.Node) (step string) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		unknown := unknownEffects(n)
		if unknown.Total != 1 {
			return fmt.Sprintf("the unknown outcomes are %+v", unknown)
		}
		step = unknown.Effects[0].StepID
		return ""
	})
	return step
}

func awaitLedger(t *testing.T, log, want string) {
	t.Helper()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if effects := e2e.EffectsIn(log); effects != want {
			return "the effects are " + effects
		}
		return ""
	})
}

// Either answer pays once and ships once, whatever is between the call and its workflow, and even if a
// user has first tried a rerun.
func TestResolvedOutcomeContinuesRun(t *testing.T) {
	t.Parallel()
	for _, task := range []string{"card", "token", "wire"} {
		t.Run(task, func(t *testing.T) {
			t.Parallel()
			n, deploy, log := startAdviceMesh(t)
			deploy(shopTasks + resolvedTasks)
			answers := map[string]string{"happened": "--value=receipt", "lost": "--no-effect"}
			workflows := "strict plain nested plain_nested parent plain_parent keyed strict+rerun nested+rerun"
			for name := range strings.FieldsSeq(workflows) {
				for outcome, answer := range answers {
					workflow, isRerun := strings.CutSuffix(name, "+rerun")
					ledger := log(name + "-" + outcome)
					run := e2e.SubmitNoWait(n, "shop/"+workflow, ledger, task)
					n.AwaitFailure(run, "")
					if isRerun {
						n.CLI("runs", "rerun", run, "--yes")
					}
					step := awaitUnknownStep(n)
					args := []string{"failures", "resolve", step, answer}
					if workflow == "plain_parent" { // it would start another child if its arguments changed
						n.ExpectFailure("it is not durable", args...)
						args = append(args, "--yes")
					}
					o := n.CLI(args...)
					if o.Status != 0 || !strings.Contains(o.Stderr, "Run "+run+" has completed") {
						t.Fatalf("%s, %s: %s", name, outcome, o)
					}
					n.ExpectResult(run, `"receipt"`)
					n.ExpectFailure("is not unknown", "failures", "resolve", step, "--no-effect")
					expectEffects(t, ledger, "pay, ship")
					if warnings := warningsOf(n, run); strings.Contains(warnings, "may or may not") {
						t.Errorf("%s, %s: the advice remains: %s", name, outcome, warnings)
					}
				}
			}
			n.ExpectCLI("^No open failures", "failures")
		})
	}
}

func TestResolvedOutcomeRepeatsNothing(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)

	for _, task := range []string{"token", "wire"} {
		n.ExpectResult(e2e.SubmitNoWait(n, "shop/handles", log(task), task), "null")
		step := awaitUnknownStep(n)
		n.ExpectCLI("not continued: it has already completed", "failures", "resolve", step, "--no-effect")
		expectEffects(t, log(task), "fallback")
	}

	for _, task := range []string{"card", "wire"} { // nothing has received the error
		n.ExpectResult(e2e.SubmitNoWait(n, "shop/forgets", log("unseen-"+task), task), "null")
		n.ExpectCLI("", "failures", "resolve", awaitUnknownStep(n), "--no-effect")
		awaitLedger(t, log("unseen-"+task), "pay")
	}

	run := e2e.SubmitNoWait(n, "shop/repeats", log("repeats"))
	n.AwaitFailure(run, "")
	step := awaitUnknownStep(n)
	for _, command := range []string{"failures resolve " + step, "runs repair " + step, "once record card:a"} {
		n.ExpectFailure("is a placeholder", append(strings.Fields(command), "--value", "VALUE")...)
	}
	n.ExpectFailure("would run again.*deliver", "failures", "resolve", step, "--no-effect")
	n.ExpectCLI("", "failures", "dismiss", run, "--yes")
	n.ExpectCLI("not continued: it was dismissed", "failures", "resolve", step, "--no-effect")
	expectEffects(t, log("repeats"), "ship")

	run = e2e.SubmitNoWait(n, "shop/both", log("both"))
	n.AwaitFailure(run, "")
	n.AwaitMention("2 unknown outcomes", "failures")
	n.ExpectCLI("another unknown outcome", "failures", "resolve", run+":2", "--value", "receipt")
	n.ExpectCLI("", "failures", "resolve", run+":3", "--no-effect")
	for name, want := range map[string]string{"both-happened": "pay", "both-lost": "pay", "both": "ship"} {
		expectEffects(t, log(name), want)
	}
}

// Of the runs that have stopped at one key, only the chosen one ships.
func TestResolvedOutcomeContinuesOtherRun(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	for outcome, result := range map[string]string{"happened": `"receipt"`, "lost": ""} {
		var run string
		for range 2 {
			run = e2e.SubmitNoWait(n, "shop/strict", log(outcome), "card")
			n.AwaitFailure(run, "may or may not")
		}
		req := client.ResolveOutcomeRequest{
			WorkspaceID: n.Mesh.Workspace, StepID: awaitUnknownStep(n), RunID: run,
			Result: result, NoEffect: result == "",
		}
		if resolved, err := n.Client.ResolveOutcome(t.Context(), req); err != nil || resolved.RunID != run {
			t.Fatalf("%s: %+v, %v", outcome, resolved, err)
		}
		n.ExpectResult(run, `"receipt"`)
		expectEffects(t, log(outcome), "pay, ship")
	}
}

func TestResolvedOutcomeFinishesCleanup(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	run := e2e.SubmitNoWait(n, "shop/refunds", log("lost"))
	awaitLedger(t, log("lost"), "ship")
	n.ExpectCLI("", "runs", "cancel", run)
	n.AwaitMention("CleanupFailed", "failures")
	n.ExpectCLI("continues", "failures", "resolve", awaitUnknownStep(n), "--no-effect", "--no-wait")
	awaitLedger(t, log("lost"), "ship, pay")
	n.AwaitMention("No open failures", "failures")
}

func TestResolvedOutcomeOfBatch(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	for _, workflow := range []string{"batches", "plain_batches"} {
		run := e2e.SubmitNoWait(n, "shop/"+workflow, log(workflow))
		n.AwaitFailure(run, "")
		for _, effect := range unknownEffects(n).Effects {
			resolve := []string{"failures", "resolve", effect.StepID}
			if effect.StepID == run+":2" {
				n.ExpectFailure("is a batch", append(resolve, "--value=receipt")...)
			}
			if workflow == "batches" {
				n.ExpectFailure("all 2 calls of the batch run again", append(resolve, "--no-effect")...)
			}
			t.Log(n.CLI(append(resolve, "--no-effect", "--yes")...))
		}
		n.ExpectResult(run, `["receipt","receipt"]`)
		expectEffects(t, log(workflow), "pay, pay, ship")
	}
}

func TestResolvedOutcomeWithOtherArguments(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	for _, isNested := range []string{"false", "true"} {
		run := e2e.SubmitNoWait(n, "shop/varies", log(isNested+"-lost"), isNested)
		n.AwaitFailure(run, "")
		n.ExpectCLI("", "failures", "resolve", awaitUnknownStep(n), "--no-effect")
		expectEffects(t, log(isNested+"-lost"), "pay, ship")

		run = e2e.SubmitNoWait(n, "shop/varies", log(isNested+"-happened"), isNested)
		n.AwaitFailure(run, "")
		n.CLI("failures", "resolve", awaitUnknownStep(n), "--value=receipt")
		n.AwaitFailure(run, "has happened with other arguments")
		n.ExpectOutput(1, "has happened with other arguments", "runs", "rerun", run)
		expectEffects(t, log(isNested+"-happened"), "pay")
	}
}

// The called run continues, so a second one would pay twice.
func TestResolvedOutcomeInChildWithOtherArguments(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	for outcome, answer := range map[string]string{"happened": "--value=receipt", "lost": "--no-effect"} {
		run := e2e.SubmitNoWait(n, "shop/varies_child", log(outcome))
		n.AwaitFailure(run, "")
		step := awaitUnknownStep(n)
		n.CLI("failures", "resolve", step, answer, "--yes")
		child, _, _ := strings.Cut(step, ":")
		n.AwaitFailure(run, "may repeat run "+child)
		n.ExpectResult(child, `"receipt"`)
		expectEffects(t, log(outcome), "pay")

		run = e2e.SubmitNoWait(n, "shop/varies_keyed_child", log("keyed-"+outcome))
		n.AwaitFailure(run, "")
		step = awaitUnknownStep(n)
		n.CLI("failures", "resolve", step, answer, "--yes")
		child, _, _ = strings.Cut(step, ":")
		n.AwaitFailure(run, "may repeat run "+child)
		n.ExpectResult(child, `"receipt"`)
		expectEffects(t, log("keyed-"+outcome), "pay, ship")
	}
}

// A caller that starts over follows the run in which a payment was reported, also once that is archived.
func TestResolvedOutcomeInChildThatFailsAgain(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	for _, name := range []string{"recent", "archived"} {
		ledger := log(name + "-happened")
		run := e2e.SubmitNoWait(n, "shop/calls_strict", ledger)
		n.AwaitFailure(run, "")
		step := awaitUnknownStep(n)
		child, _, _ := strings.Cut(step, ":")
		n.ExpectOutput(1, "NondeterminismError", "failures", "resolve", step, "--value=receipt", "--yes")
		settle := func() {
			if name == "archived" {
				n.ExpectCLI("", "history", "set", "--archive-after", "1s")
				awaitArchived(n, len(n.Mesh.Runs(n)))
			}
		}
		settle()
		for range 2 {
			n.ExpectOutput(1, "effect of run "+child+", which has failed", "runs", "rerun", run)
		}
		n.ExpectCLI("", "runs", "rerun", "--reuse", step, child)
		settle()
		n.ExpectCLI("", "runs", "rerun", run)
		n.ExpectResult(run, `"receipt"`)
		expectEffects(t, ledger, "pay, ship")
	}
}

func TestStrictRunContinuesAfterNoEffectWithOtherArguments(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	n.AwaitFailure(e2e.SubmitNoWait(n, "shop/strict_varies", log("lost")), "")
	n.ExpectOutput(0, "has completed", "failures", "resolve", awaitUnknownStep(n), "--no-effect")
	expectEffects(t, log("lost"), "pay, ship")
}

func TestRestartAsksBeforeRepeatingEffect(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + resolvedTasks)
	const question = "wire has restart=False, but may repeat the effect"
	var completed []string
	for _, workflow := range []string{"plain", "plain_nested", "plain_parent"} {
		ledger := log(workflow + "-happened")
		run := e2e.SubmitNoWait(n, "shop/"+workflow, ledger, "wire")
		completed = append(completed, run)
		n.AwaitFailure(run, "")
		n.ExpectFailure(question, "runs", "rerun", run) // its outcome is unknown
		expectEffects(t, ledger, "pay")
		n.ExpectCLI("", "runs", "rerun", run, "--yes")
		n.ExpectFailure(question, "runs", "rerun", run) // it has succeeded
		expectEffects(t, ledger, "pay, pay, ship")
	}
	run := e2e.SubmitNoWait(n, "shop/lenient", log("lost"), "wire")
	n.AwaitFailure(run, "")
	n.ExpectCLI("", "failures", "resolve", run+":2", "--no-effect")
	n.ExpectFailure(question+".*not strict", "runs", "rerun", run)

	n.ExpectCLI("", "history", "set", "--archive-after", "1s")
	awaitArchived(n, len(n.Mesh.Runs(n)))
	for _, run := range append(completed, run) {
		n.ExpectFailure(question, "runs", "rerun", run)
	}
}

func TestNumberWithCommaIsRefusedByNode(t *testing.T) {
	t.Parallel()
	n, deploy, _ := startAdviceMesh(t)
	deploy(shopTasks + "\n@workflow\ndef double(price=1.5):\n    return price * 2\n")
	n.ExpectFailure("without a comma", "submit", "shop/double", "1,5")
	n.ExpectFailure("without a comma", "submit", "shop/double", "-a", "price=1,5")
	n.ExpectCLI(`"1,51,5"`, "submit", "--result", "shop/double", `"1,5"`)
}

// A result for the refused call would not reach the next rerun, so the error does not suggest one.
func TestAdviceForKeyWithOtherArguments(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	code := shopTasks + resolvedTasks
	deploy(code)
	run := e2e.SubmitNoWait(n, "shop/varies_keyed", log("happened"))
	n.AwaitFailure(run, "")
	o := n.CLI("failures", "resolve", awaitUnknownStep(n), "--value=receipt")
	if !strings.Contains(o.String(), "once_compare=") || strings.Contains(o.String(), "runs repair") {
		t.Fatal(o)
	}
	deploy(strings.Replace(code, `"debit:{log}"`, `"debit:{log}", once_compare=["log"]`, 1))
	n.ExpectCLI("", "runs", "rerun", run, "--yes")
	expectEffects(t, log("happened"), "pay, ship")
}

// A rerun that the key refuses is the same failure, and the error is one sentence.
func TestErrorOfUnknownOutcome(t *testing.T) {
	t.Parallel()
	n, deploy, log := startAdviceMesh(t)
	deploy(shopTasks + unknownTasks)
	var run string
	for _, name := range []string{"a", "b"} {
		run = e2e.SubmitNoWait(n, "shop/fails", log(name), "lost")
		n.AwaitFailure(run, "")
	}
	sentence := `(?m)^EffectUnknown: lost, with the key "[^"]+", may or may not have had its effect \(no answer\): ` +
		`check that, and report it with 'coflux failures resolve ` + run + `:2'\.$`
	n.ExpectOutput(1, sentence, "runs", "result", run)
	n.ExpectFailure("was not run again", "runs", "rerun", run+":2", "--yes")
	n.ExpectCLI(`"groupCount": 1`, "failures", "-o", "json")
}
