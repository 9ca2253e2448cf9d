"""Workflows of the contract scenario that need a commit of format 5 or later."""

import os
import uuid

import coflux
from coflux import Retries, task, workflow


@workflow()
def region() -> str | None:
    return os.environ.get("REGION")


@task(cache=True)
def quote() -> str:
    return uuid.uuid4().hex


@workflow()
def rate() -> str:
    return quote()


@workflow()
def day() -> str:
    return str(coflux.scheduled_time())


@workflow(durable=True, strict=True)
def count(left: int, total: int = 0) -> int:
    if left:
        coflux.continue_as_new(left - 1, total + left)
    return total


@task(retries=Retries(2, backoff=(0.01, 0.1), exponential=True))
def attempts() -> int:
    if coflux.current().attempt < 3:
        raise ConnectionError("not yet")
    return coflux.current().attempt


@workflow()
def call() -> dict[str, object]:
    current = coflux.current()
    return {
        "step": current.step,
        "attempt": current.attempt,
        "url has the run": current.run_id in str(current.url),
        "key": type(current.idempotency_key).__name__,
        "uuid version": current.uuid4().version,
        "attempts of a task": attempts(),
    }


@task()
def release(name: str) -> None:
    coflux.send_event(f"released:{name}", name)


@workflow(durable=True, strict=True, cleanup="5m", concurrency={"room:{name}": 1}, keep_limits=True)
def book(name: str) -> None:
    try:
        coflux.wait_for_event(f"booked:{name}")
    finally:
        with coflux.shield():
            release(name)
