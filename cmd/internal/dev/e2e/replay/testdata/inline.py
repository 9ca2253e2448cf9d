"""The workflows of inline_test.go. Each step appends a line to the log of its scenario."""

import asyncio
import dataclasses
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import coflux
from coflux import Retries, task, workflow

HERE = Path(__file__).parent
SOON = {"backoff": (0.05, 0.05)}
VERSION = 1


def note(log, *words):
    """Appends a line, and returns the number of lines with the same first word."""
    with open(HERE / log, "a") as file:
        file.write(" ".join(map(str, words)) + "\n")
    return sum(line.split()[0] == words[0] for line in (HERE / log).read_text().splitlines())


def crash():
    os.kill(os.getpid(), signal.SIGKILL)


@task(inline=True)
def pid(log, name):
    note(log, name)
    print("in", name)
    return os.getpid()


def placement(log):
    print("before")
    pids = [
        pid(log, "direct"),
        pid.submit(log, "submitted").result(),
        *pid.map([log], ["mapped"]),
    ]
    print("after")
    return [found == os.getpid() for found in pids]


durable = workflow(name="durable", durable=True)(placement)
plain = workflow(name="plain")(placement)


@dataclasses.dataclass
class Order:
    items: list


KEPT = []


@task(inline=True)
def change(value):
    (value.items if isinstance(value, Order) else value).append("step")
    KEPT.append(value)
    return value


@task(inline=True)
def copy_file(file: coflux.File):
    Path("copy.txt").write_text(Path(file).read_text() + " copied")
    return coflux.File("copy.txt")


@task(inline=True)
def use_secret(prefix):
    print("token", os.environ["TOKEN"])
    return prefix + os.environ["TOKEN"]


@workflow(durable=True, secrets="TOKEN")
def copies(log):
    for value in ([(1, 2)], Order([{3}]), ["x" * 3_000_000]):
        result = change(value)
        items, changed = (getattr(each, "items", each) for each in (value, result))
        assert changed == [*items, "step"] and len(items) == 1
        assert all(result is not kept for kept in KEPT)
    Path("source.txt").write_text("text")
    assert Path(copy_file(coflux.File("source.txt"))).read_text() == "text copied"
    assert use_secret(os.environ["TOKEN"]) == os.environ["TOKEN"] * 2
    if note(log, "attempt") == 1:
        crash()
    return len(KEPT)


@task(inline=True, retries=Retries(3, **SOON))
def flaky(log, items):
    assert items == [], "a retry has the changed argument"
    items.append(1)
    call = coflux.current()
    tries = note(log, "try", call.idempotency_key, call.attempt)
    print("try", tries)
    if tries == 1:
        raise ConnectionError("first")
    if tries == 2:
        raise coflux.RetryAfter(0.05)
    if tries == 3:
        crash()
    return os.getpid()


@task(inline=True, retries=Retries(1, **SOON))
def declined(log):
    note(log, "declined")
    raise KeyError("declined")


@workflow(durable=True)
def retries(log):
    try:
        declined(log)
    except KeyError as exc:
        assert exc.args == ("declined",)
    return flaky(log, []) == os.getpid()


@task(inline=True, retries=1)
def busy(log):
    if note(log, "try") == 1:
        raise coflux.RetryAfter(11)
    return os.getpid()


@workflow(durable=True)
def backs_off(log):
    note(log, "attempt")
    return busy(log) == os.getpid()


@task(inline=True)
def charge(log, at):
    if note(log, "charge", coflux.current().idempotency_key, at.timestamp()) == 1:
        crash()


@task(inline=True)
def stamp(log, at):
    coflux.now()
    if note(log, "stamp", at.timestamp()) == 1:
        crash()


@workflow(durable=True)
def crashes(log):
    pid(log, "first")
    charge(log, coflux.now())
    stamp(log, coflux.now())
    return "done"


MISUSES = {
    "call a task": lambda: pid("misuse", "nested"),
    "call a task or": lambda: pid.map(["misuse"], ["nested"]),
    "sleep durably": lambda: coflux.sleep(0.01),
    "ask a question": lambda: coflux.Prompt("Sure?")(),
    "suspend": coflux.suspend,
    "use a Checkpoint": lambda: coflux.Checkpoint("c").set(1),
    "call a": lambda: ThreadPoolExecutor().submit(pid, "misuse", "nested").result(),
}


@task(inline=True, retries=2)
def misuse(action):
    MISUSES[action]()


@task(inline=True)
def exits(code):
    sys.exit(code)


@task(inline=True)
def key_in_thread():
    with ThreadPoolExecutor() as pool:
        key = pool.submit(lambda: coflux.current().idempotency_key).result()
    return key == coflux.current().idempotency_key


@workflow(durable=True)
def misuses():
    assert key_in_thread()
    for action in MISUSES:
        try:
            misuse(action)
        except RuntimeError as exc:
            assert f"misuse has inline=True, so it cannot {action}" in str(exc), exc
        else:
            raise AssertionError(action)
    return exits(0)


@task(inline=True, retries=Retries(1, **SOON))
async def fetch(log, name, seconds):
    tries = note(log, name)
    await asyncio.sleep(seconds)
    if name == "retried" and tries == 1:
        raise ConnectionError
    return [name, os.getpid()]


@workflow(durable=True)
async def concurrent(log):
    calls = fetch(log, "slow", 0.5), fetch(log, "fast", 0.01), fetch(log, "retried", 0)
    results = [await each for each in asyncio.as_completed(calls)]
    try:
        await asyncio.wait_for(fetch(log, "late", 600), 0.3)
    except asyncio.TimeoutError:
        results.append(["timeout", pid(log, "handled")])
    order = "-".join(name for name, _ in results)
    if note(log, "attempt", order, {found == os.getpid() for _, found in results}) == 1:
        crash()
    return len(results)


@workflow(durable=True)
def threads(log):
    with ThreadPoolExecutor(4) as pool:
        pids = {*pool.map(pid, [log] * 8, [f"thread{i}" for i in range(8)])}
    pids.add(fetch(log, "coroutine", 0)[1])
    if note(log, "attempt", pids == {os.getpid()}) == 1:
        crash()
    return len(pids)


@task(inline=True)
def hold(log, reads_key):
    print("holding")
    note(log, "held", reads_key and coflux.current().idempotency_key)
    while not (HERE / f"{log}.open").exists():
        time.sleep(0.02)
    note(log, "released")


@workflow(durable=True, cleanup="1m")
def cleans_up(log, reads_key):
    try:
        hold(log, reads_key)
        pid(log, "next")
    except coflux.Interrupted:
        pid(log, "undone")
        raise


@workflow(durable=True)
def holds(log):
    pid(log, "first")
    hold(log, False)
    return pid(log, "last") == os.getpid()


@workflow(durable=True, timeout=2)
def times_out(log):
    hold(log, True)


@task(inline=True)  # toggled
def pay(log, amount):
    note(log, f"pay{amount}", coflux.current().idempotency_key, os.getpid())
    if amount == 2 and not (HERE / f"{log}.open").exists():
        raise ValueError("declined " + os.environ["TOKEN"])
    return amount


@workflow(durable=True, secrets="TOKEN")
def pays(log):
    return pay(log, VERSION) + pay(log, 2)


@task(inline=True)
def hangs_once(log, name, *arguments):
    if note(log, name, *arguments) == 1:
        time.sleep(600)


@workflow(durable=True, timeout=2, retries=1, cleanup=0)
def retried_with_time(log):
    hangs_once(log, "charge", coflux.now().timestamp())


@workflow(durable=True, retries=1, timeout=2, cleanup=5)
def killed_in_cleanup(log):
    try:
        note(log, "attempt")
        coflux.sleep(9)
    finally:
        hangs_once(log, "refund")


@workflow(durable=True)
def shielded(log):
    pid(log, "first")
    with coflux.shield():
        hangs_once(log, "refund")


@task(inline=True)
def slow_charge(log):
    note(log, "held")
    while not (HERE / f"{log}.open").exists():
        time.sleep(0.02)
    time.sleep(2)
    note(log, "charged")


@task(inline=True)
async def slow_async_charge(log):
    try:
        note(log, "held")
        await asyncio.sleep(600)
    finally:
        await asyncio.sleep(0.5)
        note(log, "charged")


@workflow(durable=True, cleanup="1m")
def charges_in_thread(log):
    ThreadPoolExecutor().submit(slow_charge, log)
    try:
        coflux.sleep(600)
    finally:
        pid(log, "refunded")


@workflow(durable=True, cleanup="1m")
async def charges_in_task(log):
    async def charge():
        await slow_async_charge(log)

    background = asyncio.create_task(charge())
    try:
        await coflux.asleep(600)
    finally:
        pid(log, "refunded")
        background.cancel()


@workflow(durable=True)
async def crashes_after_timeout(log):
    if note(log, "attempt") == 1:  # the step's cancellation is committed once it has an ID
        coflux.Execution.cancel = lambda handle: (handle.id, crash())
    try:
        await asyncio.wait_for(fetch(log, "late", 600), 0.3)
    except asyncio.TimeoutError:
        return "timed out"


@task(inline=True)
async def crashes_then_hangs(log):
    if note(log, "step") == 1:
        await asyncio.sleep(2)  # the deadline is recorded meanwhile
        crash()
    await asyncio.sleep(600)


@workflow(durable=True)
async def restores_deadline(log):
    try:
        await asyncio.wait_for(crashes_then_hangs(log), 6)
    except asyncio.TimeoutError:
        return "timed out"


@task(inline=True)
async def uses_thread():
    with ThreadPoolExecutor() as pool:
        errors = [
            pool.submit(action).exception() for action in (coflux.now, MISUSES["call a task"])
        ]
    await asyncio.to_thread(coflux.now)
    await asyncio.sleep(0.5)
    return [str(error) for error in errors]


@workflow(durable=True)
async def threads_of_step(log):
    async def read_time():  # in the thread of the loop that the step has started
        await asyncio.sleep(0.2)
        await asyncio.to_thread(coflux.now)

    errors, _ = await asyncio.gather(uses_thread(), read_time())
    return ["uses_thread has inline=True" in error for error in errors]


@task(inline=True)
def keyed(log, name):
    note(log, name, coflux.current().idempotency_key)
    return os.getpid()


@task
def item(log, i):
    return keyed(log, f"item{i}") == keyed(log, f"item{i}") == os.getpid()


@task(share_process=10)
async def shared_item(log, i):
    _, first = await fetch(log, f"fetch{i}", 0.05)
    return os.getpid() not in (first, await asyncio.to_thread(keyed, log, f"shared{i}"))


@workflow(durable=True, strict=False)  # a strict run refuses calls in a shared process
def in_items(log):
    results = [
        *item.map([log] * 6, range(6), chunksize=3),
        *shared_item.map([log] * 4, range(4)),
    ]
    if note(log + ".attempts", "attempt") == 1:
        crash()
    return results


@task(inline=True, retries=1)
def increment(number):
    return number + 1


@workflow(durable=True)
def sequence(log):
    coflux.now()
    if note(log, "attempt") == 1:
        crash()
    number = 0
    for _ in range(200):
        number = increment(number)
    return number


@task(inline=True)
def silent(gate):
    while not (HERE / gate).exists():
        time.sleep(0.01)


@workflow(durable=True)
def silent_steps():
    silent("silent1.open")
    silent("silent1.open")  # it ends at once, so the next step needs no request to start
    silent("silent2.open")
    return "done"
