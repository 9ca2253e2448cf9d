"""Tenants, expiry, windows, unknown outcomes and joined triggers, in the data of format 8 and later.

This file never changes.
"""

import coflux
from coflux import finished, task, workflow
from replay import effect


@workflow(concurrency={"statements": 1})
def statement(tenant: str) -> None:
    effect(f"statement {tenant}")


@workflow(expires="20s", requires={"nowhere": True})
def offer() -> None:
    """Never starts."""


@workflow()
def orders() -> None:
    pass


@workflow()
def customers() -> None:
    pass


@workflow(on=finished("accounts.orders", "accounts.customers", all=True))
def report(runs: dict[str, str]) -> None:
    effect(f"joined {runs['accounts/orders']} {runs['accounts/customers']}")


@task(once="transfer:{name}", on_unknown="stop")
def transfer(name: str) -> None:
    effect(f"transferred {name}")
    raise coflux.EffectUnknown("no response")


@task(once="transfer:{name}", once_window="20s")
def transfer_in_window(name: str) -> None:
    effect(f"transferred {name}")
    raise ValueError(f"declined {coflux.current().idempotency_key}")


@workflow(strict=True)
def pay(name: str) -> str:
    try:
        (transfer if name == "stopped" else transfer_in_window)(name)
    except Exception as error:
        effect(f"transferred {name}, and caught")
        return type(error).__name__
    return "paid"


@task(restart=False)
def notify() -> None:
    raise coflux.EffectUnknown("no response")


@workflow()
def announce(name: str) -> None:
    try:
        notify()
    except coflux.EffectUnknown:
        pass
