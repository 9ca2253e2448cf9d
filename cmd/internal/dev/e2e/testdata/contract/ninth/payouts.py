"""The features of format 9, for the contract test."""

import coflux
from coflux import task, workflow


@task(inline=True)
def fee() -> int:
    return 2


@task(restart=False)
def wire() -> int:
    raise coflux.EffectUnknown("no response")


@workflow(durable=True)
def pay() -> int:
    return fee() + wire()
