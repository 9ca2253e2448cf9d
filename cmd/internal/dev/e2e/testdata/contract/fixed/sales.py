"""The next version of unfixed/sales.py, which also changes the arguments of the payment."""

from coflux import task, workflow


@task()
def charge(amount):
    return amount


@workflow(durable=True, strict=True)
def sell():
    charge(2)
