"""The workflow options of Django tasks."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from coflux._decorators import workflow
from coflux._definitions._table import OPTIONS

F = TypeVar("F", bound=Callable[..., Any])

_ATTRIBUTE = "_coflux_options"


def options(**options: Any) -> Callable[[F], F]:
    """Sets the options of a Django task. Write it below `@task`. Other backends ignore it.

    options: as for `@workflow`, for example retries, timeout, concurrency, rate and schedule.
    """
    check(options)

    def decorate(function: F) -> F:
        if hasattr(function, "enqueue"):
            raise TypeError("@options(...) is above @task: write it below, next to the function")
        setattr(function, _ATTRIBUTE, {**declared(function), **options})
        return function

    return decorate


def declared(function: Callable[..., Any]) -> dict[str, Any]:
    return dict(getattr(function, _ATTRIBUTE, {}))


def check(options: Mapping[str, Any]) -> None:
    """Raises TypeError or ValueError if a Django task cannot have these options."""
    for name in options:
        if name in OPTIONS and OPTIONS[name].django_refusal:
            raise TypeError(f"a Django task cannot have {name}=: {OPTIONS[name].django_refusal}")
    if getattr(options.get("cache"), "code", False):
        raise TypeError("a Django task cannot have Cache(code=True): use Cache(version=...)")
    workflow(**options)
