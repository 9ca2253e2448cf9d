"""A daily report, whose slow extraction a preview takes from the cache of staging."""

import os
import time
from datetime import date

from coflux import task, workflow

VAT_PERCENT = 19


@task(cache=True)
def extract(day: date) -> list[int]:
    time.sleep(1)  # stands for a slow query
    print(f"reading {day} from {os.environ['SOURCE']}")
    return [day.day * 100, 2500]


@task(cache=True)
def total(cents: list[int]) -> int:
    return sum(cents) * (100 + VAT_PERCENT) // 100


@workflow
def daily(day: date) -> str:
    return f"{total(extract(day))} cents in {os.environ['SOURCE']}"
