"""Adds a serial queue to ../mailroom, in the data of format 7 and later. This file never changes."""

import os
import time
from pathlib import Path

from mailroom import app

app.conf.broker_transport_options = {
    # No node has this tag before the upgrade.
    "queue_tags": {"printing": {"printer": "yes"}, "ledger": {"printer": "yes"}},
    "queue_concurrency": {"ledger": 1},
}


def effect(line: str) -> None:
    with Path(os.environ["PROMISE"], "effects").open("a") as file:
        file.write(f"ledger {line}\n")


def book(number: int) -> None:
    effect(f"{number} began")
    while not Path(os.environ["PROMISE"], "open ledger").exists():
        time.sleep(0.05)
    effect(f"{number} ended")


@app.task
def debit(number: int) -> None:
    book(number)


@app.task
def credit(number: int) -> None:
    book(number)


def enqueue(*numbers: int) -> None:
    """Without the queue's order, the two tasks would take turns."""
    for number in numbers:
        task = credit if number in (3, 4) else debit
        task.apply_async([number], queue="ledger", task_id=f"entry-{number}")
