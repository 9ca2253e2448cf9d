"""The workflow options of Django tasks."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from coflux._decorators import workflow

F = TypeVar("F", bound=Callable[..., Any])

_ATTRIBUTE = "_coflux_options"

_UNSUPPORTED = {
    "name": "it is named after its function",
    "priority": "use @task(priority=...) of django.tasks",
    "delay": "use task.using(run_after=...)",
    "on": "write a @workflow with this trigger, which enqueues the task",
    "recurrent": "use every= or schedule=",
    "share": "write a @workflow for the form, which enqueues the task",
    "streams": "its result must be JSON",
    "wait": "its arguments must be JSON",
}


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
        if name in _UNSUPPORTED:
            raise TypeError(f"a Django task cannot have {name}=: {_UNSUPPORTED[name]}")
    if getattr(options.get("cache"), "code", False):
        raise TypeError("a Django task cannot have Cache(code=True): use Cache(version=...)")
    workflow(**options)
