"""The features added in f643f01f. This file never changes."""

from collections.abc import Iterator

import coflux
from coflux import task, workflow


@task(once="capture:{order}", once_compare=["order"])
def capture(order: str, card: str) -> int:
    if card == "expired":
        raise coflux.EffectRefused("declined")
    return coflux.current().generation


@task()
def refund(order: str) -> None:
    coflux.forget_undone(f"capture:{order}")


@workflow(strict=True)
def collect(order: str, card: str = "valid", refunds: bool = False) -> int | str:
    try:
        generation = capture(order, card)
    except (coflux.EffectRefused, coflux.OnceError) as error:
        return type(error).__name__
    if refunds:
        refund(order)
    return generation


@workflow()
def ship(order: str) -> None:
    raise ConnectionError("unreachable")


@workflow()
def double(number: int) -> int:
    return 2 * number


@task()
def words() -> Iterator[str]:
    yield from ("on", "its", "way")


@workflow()
def track() -> str:
    return " ".join(words())
