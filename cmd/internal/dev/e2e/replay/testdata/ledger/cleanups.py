"""The workflows of cleanup_test.go. Each notes "parked" when it is ready to be interrupted."""

import asyncio
import contextlib
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from world import crash_during_cleanup, interrupted, note

import coflux
from coflux import task, workflow


@task
def do(ledger, name):
    note(ledger, "effect", name)


@task
def hang(ledger, item=0):
    if item >= 0:
        note(ledger, "parked", "-")
        time.sleep(600)


@task
def stop_slowly(ledger):
    try:
        hang.fn(ledger)
    finally:
        time.sleep(0.5)
        note(ledger, "effect", "unwound")


@task
def outlast(ledger):
    note(ledger, "parked", "-")
    while not interrupted(ledger):
        time.sleep(0.01)
    note(ledger, "effect", "first")


@task
def endless(ledger):
    yield 1
    hang.fn(ledger)


@contextlib.contextmanager
def machine(ledger, prefix=""):
    do(ledger, prefix + "start")
    try:
        yield
    finally:
        do(ledger, prefix + "save")
        crash_during_cleanup(ledger)
        do(ledger, prefix + "stop")


@contextlib.asynccontextmanager
async def async_machine(ledger):
    await do.submit(ledger, "start")
    try:
        yield
    finally:
        await asyncio.gather(do.submit(ledger, "save"), coflux.asleep(0.01))
        crash_during_cleanup(ledger)
        await do.submit(ledger, "stop")


def poll(ledger):
    handle = hang.submit(ledger)
    while not handle.poll(0.05):
        pass


def in_pool(ledger):
    with ThreadPoolExecutor(1) as pool:
        futures = [pool.submit(hang, ledger), pool.submit(do, ledger, "too-late")]
        futures[1].result()


def in_suspense(ledger):
    with coflux.suspense():
        hang(ledger)


def run_program(ledger):
    script = """trap 'sleep 0.5; echo effect unwound >>"$0"; exit' TERM
    echo parked - >>"$0"; while :; do sleep 0.1; done"""
    subprocess.run(["sh", "-c", script, ledger])


def shielded(ledger):
    with coflux.shield(), ThreadPoolExecutor() as pool:
        pool.submit(outlast, ledger).result()
        coflux.sleep(0.01)
        do(ledger, "second")


def in_exit_stack(ledger):
    with contextlib.ExitStack() as stack:
        stack.callback(do, ledger, "second")
        stack.callback(hang, ledger)


def swallow(ledger):
    while True:
        with contextlib.suppress(BaseException):
            hang(ledger)


def parked(wait):
    return lambda ledger: note(ledger, "parked", "-") and wait()


async def await_call(ledger):
    await hang.submit(ledger)


WAITS = {
    "call": hang,
    "unwinding": stop_slowly,
    "select": lambda ledger: coflux.select([hang.submit(ledger), coflux.next_event("never")]),
    "poll": poll,
    "map": lambda ledger: hang.map([ledger] * 300, range(-298, 2)),
    "stream": lambda ledger: list(endless(ledger)),
    "pool": in_pool,
    "suspense": in_suspense,
    "program": run_program,
    "shield": shielded,
    "exit-stack": in_exit_stack,
    "swallow": swallow,
    "own-loop": lambda ledger: asyncio.run(await_call(ledger)),
    "child": lambda ledger: child(ledger),
    "sleep": parked(lambda: coflux.sleep("1d")),
    "suspend": parked(lambda: coflux.suspend("1d")),
    "event": parked(lambda: coflux.wait_for_event("never")),
    "question": parked(lambda: coflux.Prompt("Go on?", bool)()),
    "own-code": parked(lambda: time.sleep(600)),
}


async def branch(ledger):
    try:
        await hang.submit(ledger)
    finally:
        await do.submit(ledger, "branch")


async def read_stream(ledger):
    async for _ in await endless.submit(ledger):
        pass


async def shielded_branch(ledger):
    async with coflux.shield():
        await outlast.submit(ledger)
        await asyncio.sleep(0.01)
        await do.submit(ledger, "second")


async def blocking_call(ledger):
    hang(ledger)


ASYNC_WAITS = {
    "call": await_call,
    "shield": lambda ledger: asyncio.gather(shielded_branch(ledger), coflux.asleep(600)),
    "blocking": blocking_call,
    "gather": lambda ledger: asyncio.gather(
        branch(ledger), coflux.asleep(600), return_exceptions=True
    ),
    "wait-for": lambda ledger: asyncio.wait_for(hang.submit(ledger), 600),
    "stream": read_stream,
    "sleep": parked(lambda: coflux.asleep("1d")),
    "event": parked(lambda: coflux.next_event("never")),
    "own-code": parked(lambda: asyncio.sleep(600)),
}


def rent(ledger, wait):
    with machine(ledger):
        WAITS[wait](ledger)
        do(ledger, "too-late")


async def rent_async(ledger, wait):
    async with async_machine(ledger):
        await ASYNC_WAITS[wait](ledger)
        await do.submit(ledger, "too-late")


STRICT = dict(durable=True, strict=True, cleanup="10m")

plain = workflow(name="plain", cleanup="10m")(rent)
plain_async = workflow(name="plain_async", cleanup="10m")(rent_async)
strict = workflow(name="strict", **STRICT)(rent)
strict_async = workflow(name="strict_async", **STRICT)(rent_async)


@workflow(**STRICT)
def child(ledger):
    with machine(ledger, "inner-"):
        hang(ledger)


@workflow(timeout=1, **STRICT)
def timed(ledger, wait):
    try:
        WAITS[wait](ledger)
    finally:
        do(ledger, "stop")


@workflow(**STRICT)
def stuck(ledger, wait):
    try:
        WAITS[wait](ledger)
    finally:
        do(ledger, "save")
        hang(ledger, 1)
