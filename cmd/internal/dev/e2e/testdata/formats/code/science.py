"""Like objects.py, with the values of NumPy, pandas and pydantic. This file never changes."""

import datetime

import numpy as np
import pandas as pd
import pydantic
from coflux import Prompt, suspense, task, workflow
from replay import effect


class Address(pydantic.BaseModel):
    town: str


class Customer(pydantic.BaseModel):
    name: str
    since: datetime.date
    addresses: list[Address]
    discount: int = 0


def samples() -> dict[str, object]:
    return {
        "array": np.arange(12, dtype=np.int16).reshape(3, 4),
        "fortran": np.asfortranarray(np.arange(6, dtype=np.float32).reshape(2, 3)),
        "large": np.tile(np.arange(100, dtype=np.float64), 2_000),
        "frame": pd.DataFrame(
            {
                "amount": [1.5, None, 3.0],
                "count": pd.array([1, None, 3], dtype="Int32"),
                "day": pd.date_range("2026-12-24", periods=3, tz="UTC"),
                "name": ["a", "b", "ü"],
                "region": pd.Categorical(["north", "south", "north"]),
            },
            index=pd.Index([7, 5, 9], name="id"),
        ),
        "model": Customer(name="Ann", since=datetime.date(2026, 12, 24), addresses=[Address(town="Ulm")]),
    }


@task(cache=True)
def load(kind: str) -> object:
    effect(f"science result {kind}")
    return samples()[kind]


@task(cache=True)
def accept(kind: str, value: object) -> None:
    effect(f"science argument {kind}")


@task()
def echo(kind: str, value: object) -> object:
    effect(f"science call {kind}")
    return value


def is_same(value: object, sample: object) -> bool:
    if type(value) is not type(sample):
        return False
    if isinstance(sample, np.ndarray):
        layout = (value.dtype, value.strides, value.flags.writeable)
        return layout == (sample.dtype, sample.strides, True) and np.array_equal(value, sample)
    if isinstance(sample, pd.DataFrame):
        pd.testing.assert_frame_equal(value, sample)
        return True
    return value == sample and value.model_fields_set == sample.model_fields_set


def changed(values: dict[str, object]) -> list[str]:
    """Returns the kinds whose value or type differs from the sample."""
    return [kind for kind, sample in samples().items() if not is_same(values[kind], sample)]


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
