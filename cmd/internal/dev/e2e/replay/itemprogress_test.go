//go:build e2e

package replay

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// payoutsModule maps over more items than get their own steps, so that the last hundred share a
// batch. Each call appends its item to the log of its scenario.
const payoutsModule = `
import asyncio, ctypes, dataclasses, os, threading, time
from pathlib import Path

import coflux
from coflux import task, workflow
from coflux._parallel import _map

HERE = Path(__file__).parent
COUNT, VERSION = 300, 1
strict = workflow(durable=True, strict=True)


@dataclasses.dataclass
class Receipt:
    number: int


def note(log, word):
    with open(HERE / log, "a") as file:
        file.write(f"{word}\n")


def first_time(name):
    try:
        (HERE / name).touch(exist_ok=False)
    except FileExistsError:
        return False
    return True


def transfer(log, number, crashes):
    note(log, number)
    if number in crashes and first_time(f"{log}.{number}") or -number in crashes:
        os.kill(os.getpid(), 9)
    if log.startswith("hold") and number == 250 and first_time(log + ".held"):
        note(log + ".node", os.environ["COFLUX_BOOT"])
        time.sleep(600)
    if log.endswith("declined") and number == 240 and first_time(log + ".240"):
        raise ValueError("declined")
    return Receipt(number)


@task
def pay(*args):
    return transfer(*args)


@task
async def pay_async(*args):
    await asyncio.sleep(0)
    return transfer(*args)


@task
def mail(log):
    note(log, "mail")


@task
def pay_and_mail(log, number, crashes):
    if number in (240, 250, 260):
        mail(log + ".mail")
    return transfer(log, number, crashes)


@task
def pay_badly(log, number, crashes):
    receipt = transfer(log, number, crashes)
    return threading.Lock() if number == 240 else receipt


@task
def pay_in_stream(log, number, crashes):
    receipt = transfer(log, number, crashes)
    return (each for each in [receipt]) if number == 240 else receipt


TASKS = {
    "plain": pay, "async": pay_async, "calls": pay_and_mail, "unserializable": pay_badly,
    "stream": pay_in_stream, "retries": pay.with_retries(1),
    "once": task(name="once", restart=False, retries=1)(transfer),
}


def pay_all(log, kind="plain", crashes=(), chunksize=None):
    _map.BATCH_SECONDS = 1000  # the speed of the machine does not affect the batches
    numbers = [*range(COUNT - 1), COUNT - 2 + VERSION]
    results = TASKS[kind].map(
        [log] * COUNT, numbers, [crashes] * COUNT, chunksize=chunksize, return_exceptions=True
    )
    if first_time(log + ".replayed"):
        os.kill(os.getpid(), 9)
    wrong = [(n, result) for n, result in zip(numbers, results) if result != Receipt(n)]
    return " ".join(f"{n}:{type(result).__name__}" for n, result in wrong[:3]) or "paid"


payouts = workflow(name="payouts", durable=True, strict=True)(pay_all)
lax_payouts = workflow(name="lax_payouts", durable=True, strict=False)(pay_all)
plain_payouts = workflow(name="plain_payouts")(pay_all)
calls = 0


@task(timeout=5)
def hang(log, number):
    global calls
    note(log, number)
    if (calls := calls + 1) == 2 and first_time(log + ".hung"):
        ctypes.PyDLL(None).sleep(600)  # it holds the GIL


@strict
def hangs(log):
    results = hang.map([log] * COUNT, range(COUNT), return_exceptions=True)
    return [type(result).__name__ for result in results if result]


plain_hangs = workflow(name="plain_hangs")(hangs.fn)


class Bomb:
    """Kills the process that pickles it for the second time, when its batch has ended."""

    def __init__(self, is_armed=False):
        self.is_armed = is_armed

    def __reduce__(self):
        if self.is_armed and first_time("bomb"):
            os._exit(1)
        return Bomb, (True,)


def product(number):
    large = "x" * (2_000_000 if number == 246 else 9_000)
    values = [[large.encode()], None, 1.5, large, {"a": (number, b"b")}, Receipt(number)]
    return values[number % 6]


@task(secrets=["TOKEN"])
def produce(death, number):
    note(death, number)
    if number == 250 and death == "segfault":
        ctypes.string_at(0)
    elif number == 250 and death == "exit":
        os._exit(0)
    elif number == 250 and death != "serialization":
        os.kill(os.getpid(), 15 if death == "terminate" else 9)
    elif number == 247:
        Path("file").write_text("content")
        return coflux.File("file")
    elif number == 248:
        return mail.submit(death + ".mail")
    elif number == 249:
        return os.environ["TOKEN"]
    return Bomb() if number == 299 and death == "serialization" else product(number)


@workflow
def produce_all(death):
    _map.BATCH_SECONDS = 1000
    results = produce.map([death] * COUNT, range(COUNT), return_exceptions=True)
    assert results[247].read_text() == "content" and results[248].result() is None
    assert results[249] == "a-long-secret"
    return [n for n in [*range(247), *range(250, 299)] if results[n] != product(n)]


def explode(number):
    if first_time("exploded"):
        os._exit(1)
    return number


class Argument(int):
    def __reduce__(self):
        return explode, (int(self),)


@task
def echo(number):
    return number


@workflow
def unstarted():
    return echo.map([Argument(1), Argument(2)], chunksize=2)
`

// repeatedItems returns the items that a log has more than once, each once per repetition.
func repeatedItems(m *e2e.Mesh, log string) (repeated []int) {
	m.T.Helper()
	seen := map[int]bool{}
	for line := range strings.FieldsSeq(m.Read(log)) {
		item, _ := strconv.Atoi(line)
		if seen[item] {
			repeated = append(repeated, item)
		}
		seen[item] = true
	}
	slices.Sort(repeated)
	return repeated
}

func expectRepeatedItems(m *e2e.Mesh, log string, want ...int) {
	m.T.Helper()
	if got := repeatedItems(m, log); !slices.Equal(got, want) {
		m.T.Errorf("%s: the repeated items are %v, want %v", log, got, want)
	}
}

// awaitHeldItem waits until item 250 of a scenario whose name starts with "hold" is in progress, and
// returns its node.
func awaitHeldItem(m *e2e.Mesh, log string) *e2e.Node {
	m.T.Helper()
	return m.NodeOfEffect(e2e.Effect{Boot: awaitContent(m, log+".node")})
}

// awaitOnlyBatch waits until no step of a run is in progress except its workflow and one batch.
func awaitOnlyBatch(m *e2e.Mesh, n *e2e.Node, run string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		running := 0
		for _, step := range m.Document(n, run).Steps {
			if step.Executions["1"].Result == nil {
				running++
			}
		}
		if running > 2 {
			return "other items are in progress"
		}
		return ""
	})
}

func startPayouts(t *testing.T, nodes int) *e2e.Mesh {
	m := e2e.NewMesh(t)
	m.Write("payouts.py", payoutsModule)
	for range nodes {
		m.Add("--repo", "payouts")
	}
	m.Ready()
	return m
}

func TestCrashInStrictMapRepeatsOneItem(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	n := m.Nodes[0]
	for _, tt := range []struct {
		log, kind, crashes, result string // an item with a minus sign crashes every time
		repeated                   []int
	}{
		{"often", "plain", "[220, 221, 250, 251, 299]", "paid", []int{220, 221, 250, 251, 299}},
		{"async", "async", "[250]", "paid", []int{250}},
		{"declined", "plain", "[250]", "240:ValueError", []int{250}},
		{"retried_declined", "retries", "[250]", "paid", []int{240, 250}},
		{"poison", "plain", "[-250]", "250:ExecutionCrashed", []int{250, 250}},
		{"unserializable", "unserializable", "[250]", "240:TypeError", []int{250}},
		{"stream", "stream", "[250]", "240:Stream", []int{250}},
		{"calls", "calls", "[240, 250]", "paid", []int{240, 250}},
		{"once", "once", "[250]", "250:ExecutionCrashed", nil},
	} {
		run := e2e.SubmitNoWait(n, "payouts/payouts", tt.log, tt.kind, tt.crashes)
		n.ExpectOutcome(run, `^"`+tt.result+`"$`)
		expectRepeatedItems(m, tt.log, tt.repeated...)
		if steps := len(m.Document(n, run).Steps); steps > 270 != (tt.kind == "once") {
			t.Errorf("%s has %d steps", tt.log, steps)
		}
	}
	if mails := strings.Count(m.Read("calls.mail"), "mail"); mails != 3 {
		t.Errorf("three items have made %d calls", mails)
	}
}

func TestCrashInOtherMapsAffectsOneItem(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	n := m.Nodes[0]
	const crashed = "250:ExecutionCrashed"
	for _, tt := range []struct {
		workflow, log, kind, crashes, result string
		repeated                             []int
	}{
		{"plain", "crash", "plain", "[250, 251, 299]", crashed + " 251:ExecutionCrashed 299:ExecutionCrashed", nil},
		{"plain", "retried", "retries", "[220, 221, 250, 299]", "paid", []int{220, 221, 250, 299}},
		{"plain", "poison", "retries", "[-250]", crashed, []int{250}},
		{"plain", "declined", "async", "[250]", "240:ValueError " + crashed, nil},
		{"plain", "stream", "stream", "[250]", "240:Stream " + crashed, nil},
		{"plain", "plain_once", "once", "[250]", crashed, nil},
		{"lax", "lax", "plain", "[220, 250, 299]", "paid", []int{220, 250, 299}},
		{"lax", "calls", "calls", "[240, 250]", "paid", []int{240, 250}},
		{"lax", "lax_once", "once", "[250]", crashed, nil},
	} {
		if tt.workflow == "plain" {
			m.Write(tt.log+".replayed", "")
		}
		run := e2e.SubmitNoWait(n, "payouts/"+tt.workflow+"_payouts", tt.log, tt.kind, tt.crashes)
		n.ExpectOutcome(run, `^"`+tt.result+`"$`)
		if tt.log == "lax_once" { // its outcome is unknown, so it is not called again
			n.ExpectOutput(0, "did not call once again", "runs", "rerun", run, "--yes")
		}
		expectRepeatedItems(m, tt.log, tt.repeated...)
		if calls := len(strings.Fields(m.Read(tt.log))); calls != 300+len(tt.repeated) {
			t.Errorf("%s has made %d calls", tt.log, calls)
		}
	}
	if mails := strings.Count(m.Read("calls.mail"), "mail"); mails != 3 {
		t.Errorf("three items have made %d calls", mails)
	}
}

func TestDeadBatchKeepsItsResults(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	n := m.Nodes[0]
	m.Write("token", "a-long-secret")
	n.ExpectCLI("", "secrets", "set", "TOKEN", "--file", filepath.Join(m.Code, "token"))
	hung := e2e.SubmitNoWait(n, "payouts/plain_hangs", "hung")
	for _, death := range []string{"segfault", "exit", "terminate", "kill", "serialization"} {
		run := e2e.SubmitNoWait(n, "payouts/produce_all", death)
		want := `^\[250\]$`
		if death == "serialization" { // no item is in progress
			want = `^\[\]$`
		}
		n.ExpectOutcome(run, want)
		expectRepeatedItems(m, death)
		if strings.Contains(m.RunDocumentJSON(n, run), "a-long-secret") {
			t.Errorf("%s: the run shows the secret", death)
		}
	}
	n.ExpectOutcome(hung, `^\["ExecutionTimeout"\]$`)
	expectRepeatedItems(m, "hung")
	n.ExpectOutcome(e2e.SubmitNoWait(n, "payouts/unstarted"), `^\[1,2\]$`)
}

func TestChunksRecordNoProgress(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	n := m.Nodes[0]
	n.ExpectOutcome(e2e.SubmitNoWait(n, "payouts/payouts", "chunks", "plain", "[202]", "100"), "paid")
	expectRepeatedItems(m, "chunks", 200, 201, 202)
	// With restart=False, retries do not apply to a lost batch.
	n.ExpectOutcome(e2e.SubmitNoWait(n, "payouts/lax_payouts", "once", "once", "[202]", "100"), "200:ExecutionCrashed 201:")
	expectRepeatedItems(m, "once")
}

func TestRerunContinuesBatch(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	n := m.Nodes[0]
	run := e2e.SubmitNoWait(n, "payouts/payouts", "hold_declined")
	awaitHeldItem(m, "hold_declined")
	awaitOnlyBatch(m, n, run)
	n.ExpectCLI("", "runs", "cancel", run)
	n.ExpectCLI("", "runs", "rerun", run)
	n.ExpectResult(run, `"paid"`)
	expectRepeatedItems(m, "hold_declined", 240, 250)

	// A user who names a batch that has completed gets all its items again.
	batch := 0
	for id, step := range m.Document(n, run).Steps {
		if number, _ := strconv.Atoi(strings.TrimPrefix(id, run+":")); step.Items > 50 {
			batch = max(batch, number)
		}
	}
	n.ExpectCLI("", "runs", "rerun", fmt.Sprintf("%s:%d", run, batch))
	if repeated := repeatedItems(m, "hold_declined"); !slices.Contains(repeated, 230) {
		t.Errorf("after a rerun of the batch, the repeated items are %v", repeated)
	}
}

func TestChangedBatchWithProgressStopsRun(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	n := m.Nodes[0]
	run := e2e.SubmitNoWait(n, "payouts/payouts", "hold")
	awaitHeldItem(m, "hold")
	awaitOnlyBatch(m, n, run)
	n.ExpectCLI("", "runs", "cancel", run)
	n.GracefulStop()
	m.Write("payouts.py", strings.Replace(payoutsModule, "300, 1", "300, 2", 1))
	n.Start()
	m.Ready()
	n.ExpectFailure("NondeterminismError", "runs", "rerun", run)
	expectRepeatedItems(m, "hold")
}

func TestStuckItemFailsAlone(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 1)
	m.Nodes[0].ExpectOutcome(e2e.SubmitNoWait(m.Nodes[0], "payouts/hangs", "hangs"), `^\["ExecutionTimeout"\]$`)
	expectRepeatedItems(m, "hangs")
}

func TestNodeLossInStrictMapRepeatsOneItem(t *testing.T) {
	t.Parallel()
	m := startPayouts(t, 3)
	run := e2e.SubmitNoWait(m.Nodes[0], "payouts/payouts", "hold")
	victim := awaitHeldItem(m, "hold")
	awaitOnlyBatch(m, victim, run)
	victim.HardKill()
	m.Others(victim)[0].ExpectOutcome(run, "paid")
	expectRepeatedItems(m, "hold", 250)
}
