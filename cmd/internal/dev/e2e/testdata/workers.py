"""A project for workers that run deployed code. Only they provide the tag that it requires."""

import os
import time
from pathlib import Path

import coflux as cf

VERSION = 1
GREETING = os.environ["GREETING"]
PASSWORD_LENGTH = len(os.environ["PASSWORD"])
ON_WORKER = {"pool": True}


def pass_gate(name):
    """Records a start, and waits until the test opens the gate."""
    directory = Path(os.environ["GATES"])
    with open(directory / f"started-{name}", "a") as file:
        file.write(f"{os.getpid()}\n")
    while not (directory / f"gate-{name}").exists():
        time.sleep(0.02)


@cf.task(requires=ON_WORKER)
def pack(size):
    Path("report.txt").write_text("total")
    return "x" * size, cf.asset("report.txt")


@cf.task(requires=ON_WORKER)
def count(n):
    yield from range(n)


@cf.workflow(requires=ON_WORKER)
def features():
    print("hello from a worker")
    text, asset = pack(3_000_000)
    return [
        GREETING,
        PASSWORD_LENGTH,
        len(text),
        asset.restore()["report.txt"].read_text(),
        sum(count(5)),
    ]


@cf.task(requires=ON_WORKER)
def gated(name):
    pass_gate(name)
    return VERSION, "x" * 100_000


@cf.workflow(requires=ON_WORKER)
def versions(name):
    return [gated(name)[0], gated(name)[0]]


@cf.workflow
def versions_from_node(name):
    return versions.fn(name)


@cf.task(requires=ON_WORKER, retries=1)
def restartable(name):
    pass_gate(name)
    return name


@cf.workflow(requires=ON_WORKER, durable=True)
def two_steps(name):
    return [restartable(name + "1"), restartable(name + "2")]


@cf.workflow(requires=ON_WORKER, timeout="1h")
def slow():
    pass
