"""Generations of keys, held calls, failures and deleted runs, in the data of format 7 and later.

This file never changes.
"""

import coflux
from coflux import task, workflow
from journal import pause
from replay import effect


@task(once="capture:{name}", once_compare=["name"])
def capture(name: str, outcome: str = "succeeds") -> str:
    """Returns its generation and its idempotency key."""
    call = coflux.current()
    effect(f"capture {name} {call.generation}")
    if outcome == "refused":
        raise coflux.EffectRefused("declined")
    if outcome == "fails":
        raise ConnectionError(f"no response for {call.idempotency_key}")
    return f"{call.generation} {call.idempotency_key}"


@task()
def refund(name: str) -> None:
    coflux.forget_undone(f"capture:{name}")
    effect(f"refund {name}")


@workflow(strict=True)
def collect(name: str, outcome: str = "succeeds", waits: bool = False) -> str:
    try:
        result = capture(name, outcome)
    except (coflux.EffectRefused, coflux.OnceError) as error:
        result = type(error).__name__
    if waits:
        pause()
    return result


@workflow(strict=True)
def reverse(name: str, waits: bool = False) -> None:
    capture(name)
    if waits:
        pause()
    refund(name)


@workflow(strict=True)
def renew(name: str) -> bool:
    pause()
    return capture(name).startswith("1 ")


@workflow()
def reconcile(name: str) -> None:
    effect(f"reconciled {name}")
    raise ConnectionError("unreachable")


@workflow()
def filler() -> None:
    """Its runs only take up IDs."""
