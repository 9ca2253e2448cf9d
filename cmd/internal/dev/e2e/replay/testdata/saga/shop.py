"""Workflows that compensate for a failed payment. Each effect appends a line to a file."""

import logging
import os
import subprocess
import time
from pathlib import Path

import coflux
from coflux import task, workflow


@task
def note(log, text):
    with open(log, "a") as file:
        print(text, file=file)


def transfer(log, how):
    if how == "error":  # it only logs the attempt, which is no effect
        logging.FileHandler(log).handle(logging.makeLogRecord({"msg": "charge"}))
        raise ValueError("declined")
    note.fn(log, "charge")
    if "key" in how:
        assert coflux.current().idempotency_key
    if how == "crash":
        os._exit(1)
    if how == "doubt":
        raise coflux.EffectUnknown("no response")
    if "reset" in how:
        raise ConnectionResetError("by peer")
    if how == "late bug":
        subprocess.run(["true"], check=True)
    if "bug" in how:
        return {}["receipt"]
    time.sleep(600)


@task(once="charge:{how}")
def charge(log, how):
    transfer(log, how)


@task(once="retried:{how}", retries=coflux.Retries(1, backoff=(0, 0)))
def retried_charge(log, how):
    transfer(log, how)


@task(once="reconciled:{how}", on_unknown="raise")
def reconciled_charge(log, how):
    transfer(log, how)


@task
def pay(log, how):
    try:
        return charge.with_timeout(2 if how == "keyed" else 0)(log, how)
    except Exception:
        note(log, "inner handler")
        raise


def saga(log, call):
    try:
        result = call()
    except BaseException:
        note(log, "release")
        return "released"
    note(log, "ship")
    return result


@workflow(durable=True)
def order(log, how):
    return saga(log, lambda: pay(log, how))


@workflow(durable=True)
def direct(log, how):
    return saga(log, lambda: charge(log, how))


@workflow(durable=True)
def parent(log, how):
    return saga(log, lambda: direct(log, how))


@workflow(durable=True)
def retrying(log, how):
    return saga(log, lambda: retried_charge(log, how))


@task
def refund(log, how):
    coflux.forget_undone(f"charge:{how}")
    note.fn(log, "refund")


@workflow(durable=True)
def refunding(log, how):
    try:
        return charge(log, how)
    except coflux.Interrupted:
        refund(log, how)


@workflow(durable=True)
def unguarded(log, how):
    return charge(log, how)


@workflow
def plain(log, how):
    return saga(log, lambda: charge(log, how))


@workflow(durable=True)
def reconciling(log):
    return saga(log, lambda: reconciled_charge(log, "doubt"))


@workflow(durable=True)
def idle(log):
    note(log, "idle")
    coflux.sleep("1h")


@task
def throttled(directory, item):
    marker = Path(directory) / f"throttled-{item}"
    if item % 50 == 0 and (not marker.exists() or len(marker.read_text()) < 3):
        note.fn(marker, "")
        raise coflux.RetryAfter(0.01)
    return 1


@workflow(durable=True)
def fetch(directory):
    return throttled(directory, 1000) + sum(
        throttled.map([directory] * 100, range(100), chunksize=20)
    )


@task
def mail(log, text):
    note.fn(log, text)


@workflow(durable=True)
def changing(log):
    note(log, "first")
    note(log, "second")  # edited
    raise ValueError("a bug")  # fixed
