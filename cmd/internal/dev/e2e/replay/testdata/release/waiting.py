"""Workflows of a project with release-waiting. Most report whether they were released."""

import asyncio
import fcntl
import os
import socket
import subprocess
import tempfile
import threading
import uuid
from pathlib import Path

import coflux
from coflux import Prompt, task, workflow

approve = Prompt("Continue?", bool)


def was_released():
    return coflux.current().attempt > 1


@task(share_process=2000)
async def gated(gate, value=0):
    while not os.path.exists(gate):
        await asyncio.sleep(1)
    return value


@task()
def echo(value):
    return value


@task(same_node=True)
def local():
    pass


@task()
def numbers():
    yield 1


@workflow(strict=True, concurrency={"gate:{gate}": 1}, timeout="1h")
def question(gate):
    return echo(1) and approve() and was_released()


@workflow(strict=True, reuse_process=True)
def reused(gate):
    return len(echo(b"x" * 2_000_000)) and approve() and was_released()


@workflow(strict=True, cleanup="1m")
def poll(gate):
    return approve.submit().poll("1h") and was_released()


@workflow(strict=True, cleanup="1m")
async def async_question(gate):
    await asyncio.to_thread(int)  # leaves an idle thread
    return await asyncio.wait_for(approve.submit(), 3600) and was_released()


@workflow(strict=True)
def call(gate):
    return gated.submit(gate, 1).result() and was_released()


@workflow(strict=True)
def child(gate):
    return call(gate) is not None and was_released()


@workflow(strict=True)
def mapped(gate):
    return list(gated.map([gate] * 100, range(100))) == [*range(100)] and was_released()


@workflow(strict=True)
async def gathered(gate):
    sleep = asyncio.create_task(coflux.asleep("1h"))
    values = await asyncio.gather(gated(gate, 1), gated(gate, 2))
    return sleep.cancel() and values == [1, 2] and was_released()


@workflow(strict=True)
def deadline():
    return approve.submit().poll(15, "expired")


@workflow(strict=True)
async def async_deadline():
    try:
        await asyncio.wait_for(approve.submit(), 15)
    except asyncio.TimeoutError:
        return "expired"


@workflow(strict=True, timeout=20, cleanup="1m")
def times_out():
    try:
        approve()
    finally:
        print(echo("undone"))


@workflow(strict=True, cleanup=0)
def in_block():
    try:
        approve()
    finally:
        print("undone")


@workflow(strict=True, cleanup=0)
async def async_in_block():
    async def branch():
        try:
            await approve.submit()
        except asyncio.CancelledError:
            print("undone")
            raise

    await asyncio.gather(branch())


@workflow(strict=True)
def race():
    first, rest = coflux.select([Prompt(text, int).submit() for text in "abc"])
    assert coflux.select(rest)[0].result() == 3
    return first.result()


@workflow(strict=True)
async def async_race():
    answers = [asyncio.ensure_future(Prompt(text, int).submit()) for text in "abc"]
    done, _ = await asyncio.wait(answers, return_when=asyncio.FIRST_COMPLETED)
    return done.pop().result()


HOLDINGS = {
    "file": lambda: fcntl.flock(os.open(__file__, os.O_RDONLY), fcntl.LOCK_SH),
    "working": lambda: Path("draft").touch(),
    "temporary": tempfile.mkdtemp,
    "threads": lambda: threading.Thread(target=threading.Event().wait, daemon=True).start(),
    "subprocess": lambda: subprocess.Popen(["sleep", "600"]),
    "connection": socket.socketpair,
    "same_node": local,
    "stream": lambda: list(numbers()),
}


@workflow(strict=True)
def holds(what):
    held = [HOLDINGS[what]()]
    return approve() and held and was_released()


@workflow(strict=True)
async def works_in_thread():
    answered = threading.Event()
    work = asyncio.create_task(asyncio.to_thread(answered.wait))
    await approve.submit()
    answered.set()
    return await work and was_released()


@workflow(durable=True, strict=False)
def diverges():
    echo(str(uuid.uuid4()))
    approve()
    Prompt("Again?", bool)()
    return coflux.current().attempt


@workflow(strict=True)
def skips():
    return was_released() or approve()
