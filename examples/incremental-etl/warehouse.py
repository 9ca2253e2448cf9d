"""Copies new sales from a shop's database to a warehouse every night."""

import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import datetime, timezone
from pathlib import Path
from typing import NamedTuple

from coflux import Retries, State, log_warning, task, workflow

BATCH_SIZE = 1000
RETRIES = Retries(5, when=sqlite3.OperationalError)

last_id = State("last_sale_id", default=0)


class Sale(NamedTuple):
    id: int
    sold_at: str
    product: str
    cents: int


@contextmanager
def transaction(variable: str) -> Iterator[sqlite3.Connection]:
    """Opens the database named by an environment variable, and commits on success."""
    # With mode=rw, a wrong path is an error instead of a new, empty database.
    uri = Path(os.environ[variable]).absolute().as_uri() + "?mode=rw"
    with closing(sqlite3.connect(uri, uri=True)) as db, db:
        yield db


@task(retries=RETRIES, secrets=("SHOP_DB",))
def newest_id() -> int:
    """Returns the highest committed ID, even if its row has since been deleted."""
    with transaction("SHOP_DB") as db:
        row = db.execute("SELECT seq FROM sqlite_sequence WHERE name = 'sales'").fetchone()
    return int(row[0]) if row else 0


@task(retries=RETRIES, secrets=("SHOP_DB",))
def extract(after: int, until: int) -> list[Sale]:
    query = """SELECT id, sold_at, product, cents FROM sales
               WHERE id > ? AND id <= ? ORDER BY id LIMIT ?"""
    with transaction("SHOP_DB") as db:
        return [Sale(*row) for row in db.execute(query, (after, until, BATCH_SIZE))]


def utc_day(timestamp: str) -> str:
    parsed = datetime.fromisoformat(timestamp.replace("Z", "+00:00"))
    if parsed.tzinfo is None:
        raise ValueError(f"{timestamp!r} has no time zone")
    return parsed.astimezone(timezone.utc).date().isoformat()


@task(retries=RETRIES, secrets=("WAREHOUSE_DB",))
def load(sales: list[Sale]) -> None:
    """Writes a batch in one transaction. Rows keep their IDs, so a repeated load is harmless."""
    with transaction("WAREHOUSE_DB") as db:
        for sale in sales:
            try:
                row = (sale.id, utc_day(sale.sold_at), sale.product, sale.cents)
            except (ValueError, OverflowError) as error:
                # Raising would leave the watermark stuck at this row on every run.
                log_warning("Rejected sale {id}: {error}", id=sale.id, error=str(error))
                db.execute("REPLACE INTO rejected VALUES (?, ?)", (sale.id, str(error)))
            else:
                db.execute("REPLACE INTO sales VALUES (?, ?, ?, ?)", row)
                db.execute("DELETE FROM rejected WHERE id = ?", (sale.id,))


@workflow(schedule="0 2 * * *", durable=True)
def sync() -> int:
    """Loads the sales since the last successful run, and returns the number of sales read."""
    after = last_id.get()
    until = newest_id()  # A fixed upper bound, so the run ends even if sales keep arriving.
    if until < after:
        raise ValueError(
            f"the shop's newest sale is {until}, but the watermark is {after}; "
            "if the shop was restored from a backup, reset the state last_sale_id"
        )
    count = 0
    while sales := extract(after, until):
        load(sales)
        after = sales[-1].id
        count += len(sales)
    last_id.set(until)  # Committed only if the run succeeds.
    return count
