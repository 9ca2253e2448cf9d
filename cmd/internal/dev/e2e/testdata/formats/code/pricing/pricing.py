"""Declared settings, a result of a bad version and a hash of code, in the data of format 9 and later.

This file never changes.
"""

import os
import uuid

import coflux
from coflux import Cache, task, workflow


@task(concurrency={"pricing": 1})
def price() -> str:
    return "correct " + os.environ["CURRENCY"]


@workflow(durable=True)
def invoice() -> str:
    amount = price()
    with coflux.suspense(0):
        coflux.Prompt("Send it?", str)()
    return amount


@task(cache=Cache(code=True))
def create_serial() -> str:
    """Unlike the other cached tasks, it does not read PROMISE, which differs where the data is opened."""
    return uuid.uuid4().hex


@workflow()
def serial() -> str:
    return create_serial()
