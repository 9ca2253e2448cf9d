//go:build e2e

package replay

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// deterministicModule has strict workflows that pass details of the runtime to a call, and are then
// replayed.
const deterministicModule = `
import asyncio, os, traceback
from pathlib import Path

import coflux
from coflux import task, workflow

strict = workflow(durable=True, strict=True)


@task
def echo(value):
    return value


@task
def charge(number):
    if number % 100 == 99:
        raise ValueError("declined")


@task
async def charge_async(number):
    raise ValueError("declined")


@task
def crash(number):
    os._exit(1)


def crash_once(name):
    marker = Path(__file__).with_name(name)
    if not marker.exists():
        marker.touch()
        os.kill(os.getpid(), 9)


@strict
def tracebacks():
    for call in (
        lambda: charge(99),
        lambda: charge.submit(199).result(),
        lambda: charge.map([0, 299]),
        lambda: charge.map(range(390, 400), chunksize=5),
        lambda: list(charge.imap(iter([1, 499]))),
        lambda: crash.map([1, 2], chunksize=2),
    ):
        try:
            call()
        except Exception:
            echo(traceback.format_exc())
    crash_once("tracebacks")


@strict
async def async_tracebacks():
    for call in (
        lambda: charge.submit(99),
        lambda: charge_async(1),
        lambda: asyncio.gather(charge_async(2), echo.submit(1)),
    ):
        try:
            await call()
        except ValueError:
            echo(traceback.format_exc())
    crash_once("async_tracebacks")


@strict
async def wait_sets():
    resumed = Path(__file__).with_name("wait_sets").exists()
    numbers, others = {}, []
    for number in range(20):
        if resumed:  # moves the tasks to other addresses
            others += [bytes(size) for size in range(64, 320, 16) for _ in range(number)]
        numbers[asyncio.ensure_future(echo.submit(number))] = number
    done, pending = await asyncio.wait(numbers, return_when=asyncio.FIRST_COMPLETED)
    await echo.submit([[numbers[each] for each in tasks] for tasks in (done, pending)])
    done, _ = await asyncio.wait(numbers)
    await echo.submit([each.result() for each in done])
    crash_once("wait_sets")
`

func TestReplayHasNoFalseAlarms(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("deterministic.py", deterministicModule)
	n := m.Add("--repo", "deterministic")
	m.Ready()
	for _, name := range []string{"tracebacks", "async_tracebacks", "wait_sets"} {
		if o := n.CLI("submit", "deterministic/"+name); o.Status != 0 {
			t.Errorf("%s did not complete:\n%s", name, o)
		}
	}
}
