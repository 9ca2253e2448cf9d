import asyncio
import glob
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import coflux
from coflux import Prompt, task, workflow

FOREVER = 3600


def note(notes, name, pid=None):
    Path(notes, name).write_text(str(pid or os.getpid()))


def start_child(notes):
    child = subprocess.Popen(["sleep", str(FOREVER)])
    note(notes, "child", child.pid)
    return child


def block(notes):
    try:
        note(notes, "started")
        time.sleep(FOREVER)
    finally:
        note(notes, "ended")


@workflow
def is_portable():
    from coflux._base import _platform

    has_linux_names = hasattr(signal, "SIGRTMAX") or hasattr(os, "pipe2")
    return _platform.IS_PORTABLE and not has_linux_names and "COFLUX_SIGNAL_FD" not in os.environ


@workflow
def kernel_files():
    assert "0" in os.listdir("/dev/fd")
    return glob.glob("/proc/*/*") + glob.glob("/sys/*")


@workflow
def greet():
    import greeting

    return greeting.TEXT


@task(reuse_process=True)
def reused(leaves_child=False):
    if leaves_child:
        subprocess.Popen(["sleep", str(FOREVER)])
    return os.getpid()


@workflow
def reuses_process():
    return len({reused() for _ in range(10)}) < 10


@workflow
def replaces_process_with_child():
    return len({reused(True) for _ in range(3)}) == 3


arrivals = []


@task(share_process=10)
async def meet():
    arrivals.append(None)
    while len(arrivals) < 2:
        await asyncio.sleep(0.01)
    return os.getpid()


@workflow
def shares_process():
    calls = [meet.submit() for _ in range(2)]
    return len({call.result() for call in calls}) == 1


@task
def identity(value):
    return value


@workflow
def batched_map():
    return sum(identity.map(range(100), chunksize=25))


@task(retries=2)
def flaky():
    attempt = coflux.current().attempt
    if attempt == 1:
        raise ConnectionError
    if attempt == 2:
        os.kill(os.getpid(), signal.SIGKILL)
    return attempt


@workflow
def retried():
    return flaky()


@workflow
def large_value():
    return len(identity("x" * 3_000_000))


def square(number):
    return number * number


@workflow
def process_pool():
    with multiprocessing.Pool(1) as pool:
        return pool.map(square, range(3))


@workflow
def ignores_stray_signal():
    signal.raise_signal(signal.SIGURG)
    return identity(True)


@workflow
def sleeping(notes):
    block(notes)


@workflow
async def awaiting(notes):
    try:
        note(notes, "started")
        await asyncio.sleep(FOREVER)
    finally:
        note(notes, "ended")


@workflow
def with_threads(notes):
    for _ in range(4):
        threading.Thread(target=time.sleep, args=[FOREVER], daemon=True).start()
    block(notes)


@workflow
def with_subprocess(notes):
    start_child(notes)
    block(notes)


@workflow
def with_fork(notes):
    """The child has the executor's handler and pipe, but must leave the reason to its parent."""
    child = os.fork()
    while not child:
        signal.raise_signal(signal.SIGURG)
    note(notes, "child", child)
    block(notes)


@workflow
def with_sigterm_handler(notes):
    def handle(number, frame):
        note(notes, "ended")
        sys.exit(1)

    signal.signal(signal.SIGTERM, handle)
    note(notes, "started")
    time.sleep(FOREVER)


@workflow(share_process=10)
async def blocking_shared_loop(notes):
    block(notes)


@task
def clean_up(notes):
    note(notes, "ended")


@workflow(durable=True, cleanup="1m")
def with_cleanup(notes):
    try:
        note(notes, "started")
        while True:
            threading.Event().wait(FOREVER)
    finally:
        clean_up(notes)


@workflow(timeout="5s")
def timing_out(notes):
    start_child(notes)
    block(notes)


@workflow
def stubborn(notes):
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # the child inherits this
    start_child(notes)
    block(notes)


approve = Prompt("Continue?", bool)


@workflow(durable=True)
def asking(notes):
    note(notes, "started")
    return approve()


@workflow(durable=True)
async def asking_async(notes):
    note(notes, "started")
    return await approve.submit()


@workflow(durable=True)
def asking_with_file(notes):
    with open(Path(notes, "output"), "w"):
        return approve()


@workflow(durable=True)
def asking_with_child(notes):
    start_child(notes)
    return approve()


@workflow(limits={"cpu": 1})
def spinning():
    while True:
        pass


@workflow(limits={"memory": "50M"})
def over_memory_limit():
    return len(b"x" * 100_000_000)
