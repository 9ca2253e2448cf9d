"""The workloads with inline steps. Older versions cannot import this module."""

from coflux import task, workflow


@task(inline=True)
def identity(value: object) -> object:
    return value


@workflow(durable=True, reuse_process=True)
def hello_inline(name: str) -> object:
    return identity(identity(name))


@workflow(durable=True, reuse_process=True)
def chain_inline(n: int) -> int:
    for i in range(n):
        identity(i)
    return n
