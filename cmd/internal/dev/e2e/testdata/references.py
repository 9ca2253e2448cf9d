"""Nests each kind of reference in random containers, and gives it to each kind of holder."""

import collections
import dataclasses
import os
import pathlib
import random

import coflux

SIZE = 100_000  # large enough to expire


@dataclasses.dataclass
class Record:
    content: object


@dataclasses.dataclass
class HiddenField:
    content: object = dataclasses.field(repr=False)


class Plain:
    def __init__(self, content):
        self.content = content


class Slotted:
    __slots__ = ("content",)

    def __init__(self, content):
        self.content = content


Pair = collections.namedtuple("Pair", "content other")


def first(container):
    return container[0]


def attribute(container):
    return container.content


MANY_OBJECTS = (lambda x: [x, *(Plain(n) for n in range(40))], first)

CONTAINERS = [
    (lambda x: [x], first),
    (lambda x: (x, 1), first),
    (lambda x: {0: x, "ids": list(range(2000))}, first),
    (lambda x: [x, "x" * 70_000], first),
    MANY_OBJECTS,
    (lambda x: collections.deque([x]), first),
    (lambda x: collections.OrderedDict([(0, x)]), first),
    (lambda x: Pair(x, os.urandom(SIZE)), attribute),
    (Record, attribute),
    (HiddenField, attribute),
    (Plain, attribute),
    (Slotted, attribute),
]


def containers(seed, kind, holder):
    """Returns the containers of a case, innermost first."""
    generator = random.Random(f"{seed} {kind} {holder}")
    chosen = generator.choices(CONTAINERS, k=generator.randint(1, 4))
    if holder != "state":
        return chosen
    # A state refuses the references that it can see. It sees all in a value with many objects.
    return [(Plain, attribute), *(c for c in chosen if c is not MANY_OBJECTS)]


def content(case):
    return random.Random(case).randbytes(SIZE)


@coflux.task
def produce(case):
    return content(case)


@coflux.task(streams=coflux.Streams(buffer=None))
def items(case):
    yield content(case)


def make(kind, case):
    if kind in ("file", "asset", "entry"):
        pathlib.Path("data").write_bytes(content(case))
        if kind == "file":
            return coflux.File("data")
        return coflux.asset("data") if kind == "asset" else coflux.asset("data")["data"]
    if kind == "handle":
        handle = produce.submit(case)
        handle.result()
        return handle
    stream = items(case)
    list(stream)
    return stream


def read(kind, reference):
    if kind == "file":
        return reference.read_bytes()
    if kind in ("asset", "entry"):
        reference.restore(at="restored")
        return pathlib.Path("restored/data").read_bytes()
    return reference.result() if kind == "handle" else b"".join(reference)


@coflux.workflow
def source(seed: int, kind: str, holder: str):
    case = f"{seed} {kind} {holder}"
    value = make(kind, case)
    for wrap, _ in containers(seed, kind, holder):
        value = wrap(value)
    if holder == "state":
        coflux.State(f"{kind}{seed}").set(value)
    else:
        coflux.send_event(case, value)


@coflux.workflow(durable=True)
def relay(case: str):
    return coflux.wait_for_event(case)


@coflux.workflow(durable=True)
def receiver(seed: int, kind: str, holder: str):
    case = f"{seed} {kind} {holder}"
    if holder == "received":
        value = coflux.wait_for_event(case)
    elif holder == "result":
        value = relay(case)
    coflux.wait_for_event(f"read {case}")
    if holder == "queued":
        value = coflux.wait_for_event(case)
    elif holder == "state":
        value = coflux.State(f"{kind}{seed}").peek()
    for _, unwrap in reversed(containers(seed, kind, holder)):
        value = unwrap(value)
    return read(kind, value) == content(case)


@coflux.workflow
def noise(size: int):
    return os.urandom(size)


@coflux.workflow
def unneeded():
    pathlib.Path("data").write_bytes(b"f" * 2**20)
    return Plain(coflux.File("data"))
