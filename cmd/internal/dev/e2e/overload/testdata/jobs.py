"""Tasks that compete with their node. Every one is bounded, and writes only to its node's own disk."""

import multiprocessing
import os
import sqlite3
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from coflux import Retries, task, workflow

MIB = 2**20
WORK = os.environ["OVERLOAD_WORK"]
DISK = os.environ["OVERLOAD_DISK"]
DEADLINE = 300  # seconds
QUICK_RETRIES = Retries(3, backoff=(1, 1))  # the default delays add up to 70 seconds


def until_stopped():
    end = time.monotonic() + DEADLINE
    while not os.path.exists(os.path.join(WORK, "stop")) and time.monotonic() < end:
        yield


def own_file(name):
    assert os.path.ismount(DISK), DISK
    return os.path.join(DISK, name)


def record_start(name):
    with open(os.path.join(WORK, "starts"), "a") as out:
        print(name, os.path.basename(DISK), file=out)


def stand_by(name):
    record_start(name)
    for _ in until_stopped():
        time.sleep(0.5)


def fill(out):
    for _ in range(300):
        out.write(bytes(4 * MIB))


def spin(gate, other_end):
    os.close(other_end)
    os.read(gate, 1)
    for _ in until_stopped():
        sum(range(200_000))


def spin_in(processes):
    """All processes start to compute at the same moment."""
    context = multiprocessing.get_context("fork")
    pipe = os.pipe()
    children = [context.Process(target=spin, args=pipe) for _ in range(processes)]
    for child in children:
        child.start()
    os.close(pipe[1])
    record_start("spinning")
    for child in children:
        child.join()


@task
def plain():
    stand_by("plain")


@task(retries=5)
def retried():
    stand_by("retried")


@task
def idle():
    stand_by("idle")


@task(retries=QUICK_RETRIES)
def export():
    record_start("export")
    with open(own_file("export.csv"), "wb") as out:
        fill(out)


@task(retries=QUICK_RETRIES)
def export_parts():
    """Each attempt keeps the files of the earlier ones, and has none open for long."""
    directory = tempfile.mkdtemp(dir=own_file(""))
    for part in range(1000):
        with open(os.path.join(directory, str(part)), "wb") as out:
            out.write(bytes(MIB))
        time.sleep(0.02)


@task(retries=QUICK_RETRIES)
def export_unnoticed():
    """Its open database hides from the node where its writes go."""
    record_start("export_unnoticed")
    with open(own_file("index.db"), "w+b", buffering=0) as database:
        database.write(bytes(2 * MIB))
        directory = tempfile.mkdtemp(dir=own_file(""))
        for part in range(1000):
            subprocess.run(
                ["fallocate", "-l", "8M", os.path.join(directory, str(part))], check=False
            )
            database.seek(0)
            database.write(bytes(2 * MIB))
            with open(os.path.join(directory, f"{part}.txt"), "w") as out:
                out.write("done")


@task
def temporary_file():
    assert tempfile.gettempdir().startswith(own_file(""))
    with tempfile.TemporaryFile() as out:
        fill(out)


@task(retries=3)
def save():
    for _ in until_stopped():
        with open(own_file("model.bin"), "wb") as out:
            for _ in range(150):
                out.write(bytes(MIB))
            out.flush()
            os.fsync(out.fileno())


@task
def commit():
    with sqlite3.connect(own_file("db.sqlite"), isolation_level=None) as db:
        db.execute("create table counter as select 0 as n")
        for _ in until_stopped():
            db.execute("update counter set n = n + 1")


@task
def thrash_cache():
    ballast = b"x" * (600 * MIB)
    with open(own_file("table.bin"), "w+b") as file:
        for _ in range(400):
            file.write(bytes(MIB))
        for _ in until_stopped():
            if not file.read(MIB):
                file.seek(0)
    return len(ballast)


@task
def grow_slowly():
    parts = [b"x" * MIB for _ in range(780)]
    for _ in until_stopped():
        parts.append(b"x" * (MIB // 2))
        time.sleep(0.1)


@task
def grow_fast():
    return len([b"x" * (10 * MIB) for _ in range(200)])


@task
def compute():
    for _ in until_stopped():
        sum(range(200_000))


@task
def every_slot():
    for call in [compute.submit() for _ in range(6)]:
        call.result()


@task
def nothing(number):
    return number


@task
def many_calls():
    for number in range(17_000):
        nothing.submit(number)
    stand_by("many_calls")


@task
def pool_16():
    spin_in(16)


@task
def pool_64():
    spin_in(64)


@task
def pool_256():
    spin_in(256)


@task
def threads():
    with ThreadPoolExecutor(1000) as pool:
        list(pool.map(time.sleep, [15] * 1000))


@task
def print_100_mb():
    for _ in range(10_000):
        print("x" * 10_000)


@task
def return_100_mb():
    return os.urandom(100 * MIB)


@workflow
def start(name, node):
    target = globals()[name]
    (target.with_requires({"node": node}) if node else target)()


@workflow
def probe():
    return time.time()
