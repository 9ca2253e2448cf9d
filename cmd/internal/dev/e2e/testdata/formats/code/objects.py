"""Cached and recorded objects in the data of format 4 and later. This file never changes."""

import dataclasses
import os
import typing

from coflux import Cache, Prompt, suspense, task, workflow
from replay import effect


@dataclasses.dataclass
class Price:
    net: int
    tax: int = 19


@dataclasses.dataclass(frozen=True, slots=True)
class Size:
    width: int
    height: int


class Point(typing.NamedTuple):
    x: int
    y: int


@dataclasses.dataclass
class Article:
    prices: list[Price]
    size: Size
    image: bytes


def samples() -> dict[str, object]:
    return {
        "dataclass": Price(100),
        "slots": Size(3, 4),
        "namedtuple": Point(1, 2),
        "nested": Article([Price(1), Price(2, 7)], Size(5, 6), bytes(range(256)) * 5_000),
        "collection": {"prices": [Price(3), Price(4)], "origin": Point(0, 0)},
    }


@task(cache=True)
def load(kind: str) -> object:
    effect(f"objects result {kind}")
    return samples()[kind]


@task(cache=True)
def accept(kind: str, value: object) -> None:
    effect(f"objects argument {kind}")


@task()
def echo(kind: str, value: object) -> object:
    effect(f"objects call {kind}")
    return value


def changed(values: dict[str, object]) -> list[str]:
    """Returns the kinds whose value or type differs from the sample."""
    return [kind for kind, sample in samples().items() if values[kind] != sample or repr(values[kind]) != repr(sample)]


@workflow()
def results() -> list[str]:
    return changed({kind: load(kind) for kind in samples()})


@workflow()
def arguments() -> None:
    for kind, value in samples().items():
        accept(kind, value)


@workflow(durable=True, strict=True)
def recorded() -> list[str]:
    values = {kind: echo(kind, value) for kind, value in samples().items()}
    with suspense(0):
        Prompt("Continue?", str)()
    return changed(values)


DISCOUNT = 10


def gross(price: Price) -> int:
    return sum(part for part in (price.net, price.tax) if part) - DISCOUNT


@task(cache=Cache(code=True))
def by_code(net: int) -> int:
    """Its key covers a function, a class and a constant. It has no try or with block."""
    # Not through effect(): the value of HERE would be part of the key.
    file = os.open(os.path.join(os.environ["PROMISE"], "effects"), os.O_WRONLY | os.O_APPEND)
    os.write(file, f"objects code {net}\n".encode())
    os.close(file)
    return gross(Price(net))


@workflow()
def code(net: int) -> int:
    return by_code(net)
