"""Workflows of the contract scenario that need a commit of format 4 or later."""

import coflux
from coflux import State, task, workflow

invoices = State("invoices", default=0)


@workflow()
def invoice():
    invoices.set(invoices.get() + 1)
    return invoices.get()


@workflow(durable=True, strict=True)
def pay(order):
    return [invoices.get(), coflux.wait_for_event(f"paid:{order}")]


@task()
def decline():
    raise ValueError("declined")


@workflow(durable=True, strict=True)
def refund():
    coflux.now()
    decline()
