"""Workflows that triggers, calendars, webhooks and the desk start, in the data of format 3 and later. This file never changes."""

import datetime
import os
from pathlib import Path

from coflux import File, finished, new_files, trigger, workflow

HERE = Path(os.environ["PROMISE"])


# A trigger identifies a file by its absolute path. This one is relative to the node's working
# directory, so it stays the same wherever the data is unpacked.
@workflow(on=new_files("/proc/self/cwd/notes/drop/*.csv", every="1h", rest=0))
def load(file: File) -> str:
    return f"loaded {file.name}: {file.read_text()}"


@workflow(on=finished("load"))
def report(result: str) -> str:
    return f"reported {result}"


@trigger(every="1h")
def new_orders(state: dict[str, object]) -> list[str]:
    orders = (HERE / "orders").read_text().split()
    seen, state["seen"] = state.get("seen", 0), len(orders)
    return orders[seen:]


@workflow(on=new_orders)
def confirm(order: str) -> str:
    return f"confirmed {order}"


@trigger(every="1h")
def all_orders() -> list[dict[str, object]]:
    tags = {"fragile", "heavy", "urgent", "cold"}
    return [{"name": name, "day": datetime.date(2026, 12, 24), "tags": tags} for name in (HERE / "orders").read_text().split()]


@workflow(on=all_orders)
def pack(order: dict[str, object]) -> str:
    return f"packed {order['name']}"


@workflow(on=new_orders)
def bill(order: str) -> str:
    """Its trigger is paused in the data."""
    return f"billed {order}"


@workflow(schedule="0 6 * * *", timezone="UTC", calendar="shop")
def daily() -> None:
    pass


@workflow()
def push(payload: dict[str, str], event: str) -> str:
    return f"{event} of {payload['ref']}"


@workflow(share="office")
def summary(sales: File, month: datetime.date) -> str:
    return f"{sales.name} has {sales.read_text()} in {month:%B}"
