"""Workflows of the contract scenario that need a commit of format 2 or later."""

import os

from coflux import Checkpoint, task, workflow

page = Checkpoint("page", default=0)


@workflow()
def numbers():
    yield from (3, 5, 8)


@task()
def inverse(number):
    return 1 / number


@task(secrets=["DB_URL"])
def connect():
    return len(os.environ["DB_URL"])


@task(retries=1)
def resume():
    if not page.is_set():
        page.set(7)
        raise ConnectionError("first attempt")
    return page.get()


@workflow(durable=True)
def calls():
    return {
        "map": inverse.map([1, 2, 4], chunksize=2),
        "map with exceptions": [type(each).__name__ for each in inverse.map([1, 0], return_exceptions=True)],
        "imap": list(inverse.imap([4, 2])),
        "secret": connect(),
        "checkpoint": resume(),
    }
