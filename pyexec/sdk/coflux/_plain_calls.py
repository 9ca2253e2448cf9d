"""The functions that run on a node for Executor and for the joblib backend.

Stored pickles refer to them by name.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable
from typing import Any

from coflux import _failures, _target
from coflux._base import _wire
from coflux._code import _import_hooks
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._local import _invoke
from coflux._parameters import unwrapped

# The task that runs the calls of an Executor inside a run. Nodes declare it for each module.
EXECUTOR_TASK = "_executor_call"

_joblib_watcher: _import_hooks.Watcher | None = None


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


def executor_task(module: str) -> _target.Target[..., Any]:
    """Returns a module's task that calls its first argument."""
    if (task := _registry.find(module, EXECUTOR_TASK)) is None:
        task = _target.Target(_call_first, "task", EXECUTOR_TASK, module, {})
        task.stub = False
        _registry.register(task)
    return task


def _call_first(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    return Function(function)(*args, **kwargs)


def call_chunk(function: Callable[..., Any], items: Iterable[Any]) -> list[Any]:
    return [_invoke.run(function, args, {}) for args in items]


def call_each(
    calls: Iterable[tuple[Callable[..., Any], Any, Any]], nesting_level: int = 1
) -> list[Any]:
    """Runs a batch of joblib's calls. Unlike joblib's own batches, this does not require joblib."""
    # As in joblib's own workers, a nested Parallel uses threads instead of more processes.
    nested = "threading" if nesting_level == 1 else "sequential"
    configure = getattr(sys.modules.get("joblib"), "parallel_config", None)
    with configure(nested, nesting_level=nesting_level) if configure else contextlib.nullcontext():
        return [function(*args, **kwargs) for function, args, kwargs in calls]


def register_joblib_on_import() -> None:
    """Registers the backend once joblib is imported, which is slow. It is loaded on first use."""
    global _joblib_watcher

    def backend(**options: Any) -> Any:
        return _context.load_joblib_backend()(**options)

    def register(_: str, joblib: Any) -> None:
        joblib.parallel.BACKENDS.setdefault("coflux", backend)

    _joblib_watcher = _joblib_watcher or _import_hooks.Watcher(("joblib",), register)


class Opaque(_wire.Description):
    """A description that unpickles as a value.

    The value is sent in one piece, and the web UI shows the description.
    """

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
