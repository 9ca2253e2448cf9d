"""State, events and strict runs in flight, in the data of format 4 and later. This file never changes."""

import asyncio
import dataclasses
import datetime
import time

import coflux
from coflux import Checkpoint, Prompt, State, select, suspense, task, workflow
from replay import HERE, block, effect


@dataclasses.dataclass
class Cursor:
    page: int
    day: datetime.date


@dataclasses.dataclass
class Payment:
    amount: int


LARGE = "x" * 20_000  # stored as a blob
cursor = State("cursor", default=Cursor(0, datetime.date(2026, 12, 24)))
document = State("document", default="")
since = State[datetime.datetime | None]("since")
invoices = State("invoices", default=0)
currency = State("currency", default="EUR")
sent = Checkpoint("sent", default=0)


@task()
def act(name: str, value: object = None) -> object:
    effect(name)
    return value


def pause() -> None:
    """Waits for the upgrade without a process."""
    with suspense(0):
        Prompt("Continue?", str)()


@workflow()
def advance() -> list[object]:
    """Returns the states that the previous run has left."""
    before, is_large = cursor.get(), document.get() == LARGE
    cursor.set(Cursor(before.page + 1, before.day + datetime.timedelta(days=1)))
    document.set(LARGE)
    return [repr(before), is_large, since.get() and since.get().isoformat()]


@workflow(durable=True, strict=True)
def invoice(wait: bool) -> int:
    """Holds the lock of a state, and has not committed its new value."""
    number = invoices.get() + 1
    invoices.set(number)
    act(f"invoice {number}")
    if wait:
        pause()
    return number


@workflow()
def announce() -> None:
    coflux.send_event("queued", Payment(1))
    coflux.send_event("queued", LARGE)


@workflow()
def receive(key: str) -> list[str]:
    """Consumes all queued events of a key."""
    values = []
    try:
        while True:
            value = coflux.wait_for_event(key, timeout=0.2)
            values.append("large" if value == LARGE else repr(value))
    except TimeoutError:
        return values


@workflow(durable=True, strict=True)
def order() -> list[str]:
    """Has received an event, sent one and timed out on another, and waits for the fourth."""
    deposit = coflux.wait_for_event("paid", Payment)
    coflux.send_event("receipt", deposit.amount)
    try:
        coupon = coflux.wait_for_event("coupon", timeout=0.1)
    except TimeoutError:
        coupon = "no coupon"
    act(f"order reserved {deposit.amount} {coupon}")
    balance = coflux.wait_for_event("paid", Payment, timeout="36500d")
    act(f"order shipped {balance.amount}")
    return [repr(deposit), coupon, repr(balance)]


@workflow(durable=True, strict=True)
def sleeper(name: str, duration: str) -> bool:
    start = coflux.now()
    act(f"sleeper {name} began", start)
    coflux.sleep(duration)
    return act(f"sleeper {name} woke", start) == start


@workflow(durable=True, strict=True)
def deadline() -> str:
    """Waits for an event whose deadline passes after the node has stopped."""
    act("deadline set")
    try:
        return coflux.wait_for_event("never", timeout="30s")
    except TimeoutError:
        return act("deadline passed", "timed out")


@task()
def slow(name: str) -> str:
    while not (HERE / f"release {name}").exists():
        time.sleep(0.05)
    effect(f"{name} slow")
    return "slow"


@task()
def release(name: str, observed: object) -> None:
    effect(f"{name} released")
    (HERE / f"release {name}").touch()


@task()
def decline() -> None:
    effect("observer declined")
    raise ValueError("declined")


@task()
def cube(number: int) -> int:
    effect(f"cube {number}")
    return number**3


@workflow(durable=True, strict=True)
def observer() -> list[object]:
    """Has made observations that would all differ now: slow has finished, and currency has changed."""
    start = coflux.now()
    late, early = slow.submit("observer"), act.submit("observer fast", "fast")
    observed = [select([late, early])[0].result(), late.poll(), currency.peek()]
    try:
        decline()
    except ValueError as error:
        observed.append(str(error))
    release("observer", [start, observed])
    observed += [late.result(), sum(cube.map(range(40)))]
    pause()
    return act("observer finished", observed)


@workflow(durable=True, strict=True)
async def async_observer() -> list[object]:
    """Has seen a timeout and an order of results in asyncio, and loses its process in the upgrade."""

    async def result(handle):
        return await handle

    late = slow.submit("async")
    try:
        observed = [await asyncio.wait_for(result(late), 0.2)]
    except asyncio.TimeoutError:
        observed = ["timeout"]
    for first in asyncio.as_completed([result(late), result(act.submit("async fast", "fast"))]):
        observed.append(await first)
        if len(observed) == 2:
            await release.submit("async", observed)
    await Prompt("Continue?", str).submit()
    return await act.submit("async finished", observed)


@task()
def write_letter() -> int:
    number = 1 + (HERE / "effects").read_text().count("letter written ")
    effect(f"letter written {number}")
    return number


@task()
def post_letter(number: int) -> None:
    if number == 3:
        block("letter")
    effect(f"letter posted {number}")


@workflow(durable=True, strict=True)
def campaign() -> int:
    """Is between the two calls of its third iteration. All calls of write_letter are equal."""
    act("letter template")
    while sent.get() < 5:
        post_letter(write_letter())
        sent.set(sent.get() + 1)
    return sent.get()
