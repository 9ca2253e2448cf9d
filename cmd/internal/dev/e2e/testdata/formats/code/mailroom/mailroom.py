"""Celery tasks in the data of format 6 and later. This file never changes."""

import datetime
import os
from pathlib import Path

from celery import Celery, Task

app = Celery("mailroom", broker="amqp://127.0.0.1:9")  # nothing connects to it
app.conf.broker_transport = "coflux.celery:Transport"
# No node has this tag before the upgrade.
app.conf.broker_transport_options = {"queue_tags": {"printing": {"printer": "yes"}}}


def effect(line: str) -> None:
    with Path(os.environ["PROMISE"], "effects").open("a") as file:
        file.write(f"celery {line}\n")


@app.task(bind=True)
def stamp(self: Task, pages: int, day: datetime.date | None = None) -> int:
    effect(f"{self.request.id} {pages} {day!r}")
    return pages + 1


@app.task(bind=True)
def redial(self: Task) -> None:
    effect(f"{self.request.id} {self.request.retries}")
    if not self.request.retries:
        raise self.retry(countdown=40)


def enqueue() -> None:
    stamp.apply_async([1], {"day": datetime.date(2026, 12, 24)}, queue="printing", task_id="queued")
    (stamp.s(10).set(queue="printing", task_id="head") | stamp.s().set(task_id="tail")).delay()
    stamp.apply_async([20], queue="printing", task_id="revoked").revoke()
    stamp.apply_async([30], eta=datetime.datetime(2060, 1, 1), task_id="distant")
    redial.apply_async(task_id="retry")
