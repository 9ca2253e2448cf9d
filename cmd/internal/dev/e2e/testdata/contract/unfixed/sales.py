"""A strict workflow that fails after its payment. The directory "fixed" has its next version."""

from coflux import task, workflow


@task()
def charge(amount):
    return amount


@workflow(durable=True, strict=True)
def sell():
    charge(1)
    raise ValueError("no label")
