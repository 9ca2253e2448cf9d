"""The features added in f4ae0209. This file never changes."""

import coflux
from coflux import Schedule, task, workflow


@task(once="charge:{order}")
def charge(order: str, cents: int) -> int:
    return cents


@workflow(strict=True)
def settle(order: str, cents: int) -> int | str:
    try:
        return charge(order, cents)
    except coflux.OnceError:
        return "refused"


@workflow(schedule=["0 5 29 2 *", Schedule("0 6 29 2 *", name="eu", arguments={"region": "eu"})])
def digest(region: str = "all") -> str:
    return region


@task(share_process=10, retries=1)
async def fetch() -> int:
    if coflux.current().attempt == 1:
        raise coflux.RetryAfter(0.01)
    return coflux.current().attempt


@workflow()
def throttled() -> int:
    return fetch.submit().result()
