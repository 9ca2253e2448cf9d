"""Periods, inline steps, cache inputs and waiting rows, in the data of format 9 and later.

This file never changes.
"""

import os
import sqlite3

import coflux
from coflux import finished, new_rows, task, workflow
from journal import pause
from replay import HERE, effect


@workflow()
def sales() -> int:
    """Its backfill has finished three days, and the second has failed."""
    due = coflux.scheduled_time()
    assert due is not None
    effect(f"sales {due.day}")
    if due.day == 2 and not (HERE / "open sales").exists():
        raise ConnectionError("unreachable")
    return due.day


@workflow()
def receipts(day: str) -> None:
    pass


@workflow()
def stock(day: str) -> None:
    pass


@workflow(on=finished("warehouse.receipts", "warehouse.stock", all=True))
def merge(day: str) -> str:
    """A success of receipts waits for that of stock for the same day."""
    return day


@task(inline=True)
def post(entry: str) -> str:
    effect(f"inline {entry}")
    return entry


@workflow(durable=True)
def book() -> list[str]:
    first = post("debit")
    pause()
    return [first, post("credit")]


@task(cache=True)
def tariff() -> str:
    effect(f"tariff {os.environ['TARIFF']}")
    return os.environ["TARIFF"]


@workflow()
def quote() -> str:
    return tariff()


@task(restart=False)
def wire() -> str:
    effect("wired")
    raise coflux.EffectUnknown("no response")


@workflow(durable=True)
def payout() -> str:
    """An operator has reported that its call has happened."""
    receipt = wire()
    pause()
    return receipt


@workflow(on=new_rows(lambda: sqlite3.connect(HERE / "warehouse.db"), "orders", every="1h"))
def pick(order: dict[str, object]) -> object:
    """The rows of its first poll wait for a choice."""
    return order["item"]
