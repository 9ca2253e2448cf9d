"""The functions that run on a node for Executor and for the joblib backend.

Stored pickles refer to them by name.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable
from typing import Any

from coflux import _failures
from coflux._parameters import unwrapped


class Function:
    """The body of a task that calls a function with any signature."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self.function = function

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        try:
            return self.function(*args, **kwargs)
        except SystemExit as exc:
            # A task would succeed with sys.exit(0), but a future has to raise it.
            error = _failures.rebuild("builtins.SystemExit", str(exc), _failures.pack(exc))
            raise error.with_traceback(exc.__traceback__) from None


def body(fn: Callable[..., Any]) -> Any:
    """Returns the user's function that the body of a task wraps."""
    return unwrapped(fn.function if isinstance(fn, Function) else fn)


def call_each(calls: Iterable[tuple[Callable[..., Any], Any, Any]]) -> list[Any]:
    """Runs a batch of joblib's calls. Unlike joblib's own batches, this does not require joblib."""
    # As in joblib's own workers, a nested Parallel uses threads instead of more processes.
    configure = getattr(sys.modules.get("joblib"), "parallel_config", None)
    with configure("threading", nesting_level=1) if configure else contextlib.nullcontext():
        return [function(*args, **kwargs) for function, args, kwargs in calls]


class Opaque(str):
    """A description that unpickles as a value.

    The value is sent in one piece, and the web UI shows the description.
    """

    value: object

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        return _identity, (self.value,)


class Separate:
    """Unpickles as its value. In an argument, it stores the value as a separate blob."""

    def __init__(self, value: object) -> None:
        self.value = value

    def __reduce__(self) -> tuple[Any, ...]:
        return _identity, (self.value,)


def _identity(value: object) -> object:
    return value
