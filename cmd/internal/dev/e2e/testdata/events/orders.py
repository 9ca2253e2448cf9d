"""Workflows that wait for and send events. Each returns what it has observed."""

import asyncio
import dataclasses
import os
import pathlib

import coflux
from coflux import Checkpoint, next_event, select, send_event, task, wait_for_event, workflow


@dataclasses.dataclass
class Payment:
    amount: int


def first_time(name):
    """Reports whether this is the first call with the name, in any process."""
    try:
        os.mkdir(os.path.join(os.path.dirname(__file__), f"seen-{name}"))
    except FileExistsError:
        return False
    return True


def drain(key):
    found = []
    while (value := next_event(key).poll(default=drain)) is not drain:
        found.append(value)
    return found


@workflow()
def plain(key, timeout=None):
    try:
        return wait_for_event(key, timeout=timeout)
    except TimeoutError as error:
        return str(error)


@workflow(durable=True, strict=True)
def paid(key):
    try:
        return repr(wait_for_event(key, Payment, timeout="2d"))
    except coflux.EventTypeError as error:
        return [str(error), error.value]


@workflow(durable=True, strict=True)
async def both(key):
    return await asyncio.gather(next_event(key + ".a"), next_event(key + ".b", timeout="1h"))


@workflow()
def race(key):
    """Both keys have events, so the loser of each select has to return one."""
    for number in range(2):
        send_event(key + ".a", f"a{number}")
        send_event(key + ".b", f"b{number}")
    found = [select([next_event(key + ".a"), next_event(key + ".b")])[0].result() for _ in range(3)]
    rest = [next_event(key + ".c", timeout=0.2), next_event(key + ".b")]
    while rest:
        winner, rest = select(rest)
        try:
            found.append(winner.result())
        except TimeoutError:
            found.append("timeout")
    return found


@task()
def quick():
    return "task"


@workflow(durable=True)
def race_with_task(key):
    event = next_event(key)
    winner, _ = select([event, quick.submit()], cancel_remaining=True)
    send_event(key, "later")
    try:
        return event.result()
    except coflux.ExecutionCancelled:
        return [winner.result(), drain(key)]


@workflow(durable=True)
async def asyncio_timeout(key):
    try:
        await asyncio.wait_for(next_event(key), 0.1)
    except asyncio.TimeoutError:
        send_event(key, "later")
    return drain(key)


@workflow(durable=True)
async def returns_during_sleep(key):
    """The function returns while a long sleep is pending, which must not suspend it."""
    send_event(key, "in time")
    event, sleep = (
        asyncio.ensure_future(next_event(key)),
        asyncio.ensure_future(coflux.asleep("1h")),
    )
    await asyncio.wait([event, sleep], return_when=asyncio.FIRST_COMPLETED)
    return event.result()


@workflow(retries=1)
def crashes(key):
    for number in range(3):
        send_event(key, number)
    found = [wait_for_event(key), wait_for_event(key)]
    if first_time(key):
        os._exit(1)
    return [found, drain(key)]


done = Checkpoint("done", default=[])


@workflow(retries=1)
def checkpointed(key):
    while len(done.get()) < 3:
        send_event(key, len(done.get()))
        value = wait_for_event(key, timeout=0)
        if value == 1 and first_time(key):
            raise ValueError("again")
        done.set([*done.get(), value])
    return [done.get(), drain(key)]


@task(retries=1)
def announce(key, number):
    send_event(key, number)
    if number == 2 and first_time(key):
        raise ValueError("again")
    if number == 5 and first_time(key + "-crash"):
        os._exit(1)


@workflow()
def batched(key):
    announce.map([key] * 8, range(8), chunksize=4)
    return sorted(drain(key))


@task()
def receive(key):
    return wait_for_event(key, timeout=0)


@workflow()
def batched_waits(key):
    for number in range(4):
        send_event(key, number)
    return sorted(receive.map([key] * 4, chunksize=2))


@workflow()
def large(key):
    send_event(key, {"data": b"x" * 300_000, "payment": Payment(5)})
    value = wait_for_event(key)
    return [len(value["data"]), repr(value["payment"])]


@workflow()
def restarts(key):
    try:
        return wait_for_event(key, timeout=0)
    except TimeoutError:
        send_event(key, "after suspend()")
        coflux.suspend()


@workflow(durable=True)
def wait_times_out(key):
    return [wait_for_event(key + ".first"), wait_for_event(key, timeout=0.1)]


@task()
def refund(key):
    return "refunded"


@workflow(durable=True)
def compensates(key):
    try:
        outcome = wait_for_event(key, timeout=0.1)
    except TimeoutError:
        outcome = refund(key)
    if first_time(key):
        raise ValueError("after the refund")
    return outcome


@workflow(durable=True, strict=True)
def collect(key, count):
    return [wait_for_event(key, timeout="1h") for _ in range(count)]


@workflow()
def read_file(key):
    return wait_for_event(key, coflux.File).read_text()


@task()
def halve(key):
    value = wait_for_event(key)
    send_event(key + ".seen")
    return value / 2


@workflow(durable=True)
def repaired(key):
    return halve(key)


@workflow(durable=True, retries=1)
def cancels_loser(key):
    """The retry keeps the timeout and the cancellation, because a call has followed them."""
    slow = halve.submit(key + ".never")
    select([next_event(key, timeout=0.1), slow], cancel_remaining=True)
    refunded = refund(key)
    if first_time(key):
        raise ValueError("again")
    try:
        return slow.poll(default="running again")
    except coflux.ExecutionCancelled:
        return refunded


def select_until_stopped(key):
    items = []
    while True:
        winner, _ = select([next_event(key + ".stop"), next_event(key + ".item")])
        if winner.key.endswith(".stop"):
            return items
        items.append(winner.result())
        send_event(key + (".item" if len(items) < 2 else ".stop"), len(items))


@workflow(retries=2)
def selects_again(key):
    """Each attempt gets the same winners, although a handle before them has an event by now."""
    send_event(key + ".item", 0)
    items = select_until_stopped(key)
    if first_time(key):
        raise ValueError("again")
    return [items, drain(key + ".item"), drain(key + ".stop")]


@workflow(durable=True)
def selects_after_suspend(key):
    send_event(key + ".item", 0)
    items = select_until_stopped(key)
    if first_time(key):
        coflux.suspend()
    return [items, drain(key + ".item"), drain(key + ".stop")]


@task()
def flaky_notify(key):
    if first_time(key + "-notify"):
        raise ValueError("no connection")


@workflow(durable=True, retries=2)
def pays_late(key):
    """The payment arrives after the refund, and no retry may take it."""
    try:
        flaky_notify(key)
    except ValueError:
        pass
    try:
        return select([next_event(key + ".cancel"), next_event(key, timeout=0)])[0].result()
    except TimeoutError:
        refund(key)
        send_event(key, "shipped")
        if first_time(key) or first_time(key + "-second"):
            raise
    return ["refunded", drain(key)]


@workflow(durable=True, retries=2)
async def pays_late_async(key):
    """Like pays_late, but with an asyncio timeout."""
    try:
        flaky_notify(key)
    except ValueError:
        pass
    try:
        return await asyncio.wait_for(next_event(key), 0.2)
    except asyncio.TimeoutError:
        refund(key)
        send_event(key, "shipped")
        if first_time(key) or first_time(key + "-second"):
            raise
    return ["refunded", drain(key)]


def poll_or_suspend(key):
    if (value := next_event(key).poll()) is not None:
        return value
    if not any(first_time(f"{key}-{number}") for number in range(5)):
        send_event(key, "polled")
    coflux.suspend()


@workflow()
def polls(key):
    return poll_or_suspend(key)


@workflow(durable=True)
def polls_durably(key):
    return poll_or_suspend(key)


@workflow(durable=True)
def first(key):
    winner, _ = select([next_event(key + ".paid"), next_event(key + ".cancel")])
    return [winner.key, drain(key + ".paid")]


@workflow(durable=True, strict=True, retries=2)
def mistyped(key):
    """A retry skips an event of the wrong type, unless a call has followed the error."""
    for value in ("uncaught", 5, "handled", 6):
        send_event(key, value)
    amount = wait_for_event(key, int)
    try:
        second = wait_for_event(key, int)
    except coflux.EventTypeError:
        refund(key)
        second = "refused"
    if first_time(key):
        raise ValueError("again")
    return [amount, second, drain(key)]


@workflow()
def send_files(key):
    pathlib.Path("file.txt").write_text("a file")
    pathlib.Path("asset.txt").write_text("an asset")
    send_event(key, [coflux.File("file.txt"), coflux.asset("asset.txt")])


@workflow()
def read_files(key):
    file, asset = wait_for_event(key)
    asset.restore()
    return [file.read_text(), pathlib.Path("asset.txt").read_text()]


@task(secrets="TOKEN")
def send_token(key, copies):
    send_event(key, [os.environ["TOKEN"]] * copies)


@workflow()
def send_secrets(key):
    send_token(key, 1)
    send_token(key, 1000)


@workflow(durable=True)
def read_secrets(key):
    values = [wait_for_event(key, list[str]) for _ in range(2)]
    print("received", values[0][0])
    return [[len(value[0]), len(value), value[0]] for value in values]
