"""More workflows, for formats that know streams, secrets, schedules, limits and checkpoints. This file never changes either."""

import os
import time
from collections.abc import Iterator
from pathlib import Path

from coflux import Checkpoint, task, workflow

HERE = Path(os.environ["PROMISE"])
page = Checkpoint("page", default=0)


@workflow()
def numbers() -> Iterator[int]:
    yield from (3, 5, 8)


@task(secrets=("DB_URL",), concurrency={"database": 1}, rate={"api": "1000/s"})
def connect() -> int:
    return len(os.environ["DB_URL"])


@workflow()
def secret() -> int:
    return connect()


@task(retries=3)
def read_pages() -> int:
    if page.get() == 0:
        page.set(7)
        (HERE / "paged").touch()
        while not (HERE / "open").exists():
            time.sleep(0.01)
    return page.get()


@workflow(durable=True)
def pages() -> int:
    return read_pages()


@workflow(schedule="* * * * *")
def every_minute() -> None:
    with (HERE / "every_minute").open("a") as file:
        file.write("x")
