"""Workflows of the contract scenario that need a commit of format 3 or later."""

from coflux import File, finished, label, task, trigger, workflow


@workflow(share="office")
def count(sales: File):
    label(kind="sales")
    return [sales.name, len(sales.rows("region"))]


@workflow(share="office")
def greet(name: str):
    return f"hello, {name}"


@task()
def divide(total, parts):
    return total // parts


@workflow(durable=True)
def share():
    return divide(84, 0)


@trigger(every="1h")
def nothing(state):
    return []


@workflow(on=nothing)
def polled(thing):
    pass


@workflow(on=finished("polled"))
def follower(result):
    pass
