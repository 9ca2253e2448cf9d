import csv
import json
import os
from datetime import date, timedelta
from pathlib import Path

import duckdb
from dbt_task import dbt

from coflux import finished, scheduled_time, task, workflow

ZONE = "Europe/Berlin"
Row = tuple[str, int]


@task(cache=True, retries=3)
def extract(source: str, day: date) -> list[Row]:
    """Reads a day from a source system. It fails until the day is there."""
    with Path(os.environ["SOURCES"], source, f"{day}.csv").open(encoding="utf-8") as file:
        return [(row["channel"], int(row["cents"])) for row in csv.DictReader(file)]


@task(retries=3, concurrency={"warehouse": 1})  # DuckDB allows one process at a time
def load(table: str, day: date, rows: list[Row]) -> int:
    """Replaces a day in a table, so it is safe to repeat."""
    with duckdb.connect(os.environ["WAREHOUSE"]) as db:
        db.execute(f"CREATE TABLE IF NOT EXISTS {table} (day DATE, channel TEXT, cents BIGINT)")
        db.begin()
        db.execute(f"DELETE FROM {table} WHERE day = ?", [day])
        for row in rows:
            db.execute(f"INSERT INTO {table} VALUES (?, ?, ?)", [day, *row])
        db.commit()
    return len(rows)


@task(retries=3, concurrency={"warehouse": 1})
def read_margin(day: date) -> int:
    with duckdb.connect(os.environ["WAREHOUSE"], read_only=True) as db:
        return sum(
            cents
            for (cents,) in db.execute("SELECT cents FROM margin WHERE day = ?", [day]).fetchall()
        )


@workflow(cache=True)
def orders(day: date) -> int:
    return load("orders", day, extract("orders", day))


@workflow(cache=True)
def spend(day: date) -> int:
    return load("spend", day, extract("spend", day))


@workflow(cache=True, on=finished("shop.orders", "shop.spend", all=True))
def daily(day: date) -> int:
    """Builds the models of a day, and returns its margin in cents."""
    orders(day)  # cache hits, unless the weekly report asks for a day that is missing
    spend(day)
    dbt("build", "--vars", json.dumps({"day": str(day)}))
    return read_margin(day)


@workflow
def weekly(sunday: date) -> dict[str, float]:
    """The margin of each day of a week, in euros."""
    days = [sunday - timedelta(days=n) for n in range(6, -1, -1)]
    return {str(day): daily(day) / 100 for day in days}


def yesterday() -> date:
    due = scheduled_time()
    if due is None:
        raise ValueError("this workflow needs a scheduled time: submit the one that takes a day")
    return due.date() - timedelta(days=1)


@workflow(schedule="0 1 * * *", timezone=ZONE)
def nightly_orders() -> int:
    return orders(yesterday())


@workflow(schedule="0 3 * * *", timezone=ZONE)
def nightly_spend() -> int:
    return spend(yesterday())


@workflow(schedule="0 6 * * mon", timezone=ZONE, deadline="07:00", share="managers:latest")
def report() -> dict[str, float]:
    """Last week's margin, in euros."""
    return weekly(yesterday())
