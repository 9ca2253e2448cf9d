"""Declared settings and a result of a bad version, in the data of format 9 and later.

This file never changes.
"""

import os

import coflux
from coflux import task, workflow


@task(concurrency={"pricing": 1})
def price() -> str:
    return "correct " + os.environ["CURRENCY"]


@workflow(durable=True)
def invoice() -> str:
    amount = price()
    with coflux.suspense(0):
        coflux.Prompt("Send it?", str)()
    return amount
