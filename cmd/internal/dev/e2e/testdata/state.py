"""Workflows for state_test.go."""

import dataclasses
import datetime
import os
import time

import coflux
from coflux import State, task, workflow

HERE = os.path.dirname(__file__)
STEP = 1  # A test deploys a version with another value.


@dataclasses.dataclass
class Cursor:
    page: int
    since: datetime.datetime


count = State("count", default=0)
cursor = State[Cursor | None]("cursor")
seen = State("seen", default=[])
position = coflux.Checkpoint("position", default=0)


def is_first(name):
    """Reports whether this is the first call with the name, in any process."""
    try:
        os.mkdir(os.path.join(HERE, f"once-{name}"))
    except FileExistsError:
        return False
    return True


def await_gate(gate):
    while gate and not os.path.exists(os.path.join(HERE, f"gate-{gate}")):
        time.sleep(0.02)


@task
def add_one(value, gate="", seconds=0):
    await_gate(gate)
    time.sleep(seconds)
    return value + 1


@workflow(durable=True)
def increment(gate="", seconds=0):
    count.set(add_one(count.get(), gate, seconds))
    return count.get()


@workflow(durable=True)
def increment_without_process():
    with coflux.suspense(0):
        count.set(count.get() + 1)
    return count.get()


@workflow(durable=True, retries=1)
def interrupted(how):
    count.set(count.get() + 1)
    if is_first(how):
        if how == "crash":
            os._exit(1)
        if how == "suspend":
            coflux.suspend()
        raise ValueError("the first attempt fails")
    return count.get()


@workflow(durable=True)
def fails_once(name):
    count.set(count.get() + 1)
    if is_first(name):
        raise ValueError(f"failed with {count.get()}")
    return count.get()


@workflow(durable=True)
def peeks_twice(gate):
    before = count.peek()
    add_one(before, gate)
    if is_first(gate):
        os._exit(1)
    return [before, count.peek()]


@task
def peek(_):
    return count.peek()


@task
def write(_):
    count.set(1)


@task(cache=True)
def cached_peek():
    return count.peek()


@workflow(retries=coflux.Retries(limit=None))
def misuse(how):
    if how == "task":
        return list(write.map(range(3), return_exceptions=True))[0].error_message
    if how == "cache":
        return refusal(cached_peek)
    count.set(5)
    if how == "handle":
        count.set(peek.submit(0))
    if how == "size":
        count.set(bytes(17 << 20))
    if how == "checkpoint":
        position.set(1)
    if how == "deadlock":
        raise coflux.StateError(refusal(increment))


def refusal(function):
    try:
        function()
    except coflux.StateError as error:
        return str(error)


@workflow
def peek_in_map():
    return list(peek.map(range(20)))


@workflow
def next_page():
    current = cursor.get()
    cursor.set(Cursor(current.page + 1, current.since + datetime.timedelta(days=1)))
    return f"{cursor.get().page} {cursor.get().since.date()}"


@workflow
def mutate():
    seen.get().append("lost")
    values = [*seen.get(), "kept"]
    seen.set(values)
    values.append("lost")
    return seen.get()


@workflow
def grow(size):
    large = State("large", default={"text": "", "bytes": b""})
    old = large.get()
    large.set({"text": old["text"] + "x" * size, "bytes": old["bytes"] + b"x" * size})
    return [len(part) for part in large.get().values()]


@workflow
def report():
    current = cursor.get()
    cursor.set(Cursor(current.page + 1, current.since))
    size = len(State("large").peek()["bytes"])
    assert "COFLUX_BOOT" not in os.environ, "it fails only on the node"
    return [cursor.get().page, current.since.year, size]


@workflow(durable=True, concurrency={"counters": 1}, keep_limits=False)
def limited(gate=""):
    count.set(count.get() + 1)
    with coflux.suspense(0):
        add_one(0, gate)
    return count.get()


@workflow(durable=True)
def add_after_event(key):
    value = count.get()
    count.set(value + STEP)
    coflux.wait_for_event(key)
    return count.get()
