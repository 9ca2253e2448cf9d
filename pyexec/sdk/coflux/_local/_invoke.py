"""Calls a target's function in this process, including coroutines and generators."""

from __future__ import annotations

from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Any


def run(fn: Callable[..., Any], args: Sequence[object], kwargs: Mapping[str, object]) -> Any:
    """Calls a function in this process, and runs a coroutine to completion.

    If a loop is already running, the coroutine is returned for the caller to await.
    """
    value = fn(*args, **kwargs)
    if hasattr(type(value), "cr_await") and not _context.in_event_loop():  # a coroutine
        if _context.active() and (cleanup := _context.execution().function.cleanup) is not None:
            value = cleanup.run_coroutine(value)
        return run_coroutine(value)
    if _context.active() and hasattr(type(value), "__next__") and _is_unpicklable_iterator(value):
        value = (item for item in value)
    if hasattr(type(value), "gi_frame") or hasattr(type(value), "ag_frame"):  # a generator
        from coflux import _streams

        return _streams.stream(value)
    return value


def run_coroutine(main: Any) -> Any:
    """Runs a coroutine in the loop that the calls of this process share, or else in a new one."""
    import asyncio

    if asyncio.run is not asyncio.runners.run:
        return asyncio.run(main)  # nest_asyncio runs it in the loop that the module has opened
    if (shared := _context.shared_loop.get()) is not None and not shared.is_usable():
        shared = None
    if _context.active() and _context.execution().replay.history is not None:
        from coflux._durable import _event_loop

        return _event_loop.run(main) if shared is None else _event_loop.run_shared(shared, main)
    if shared is None:
        return asyncio.run(main)
    return shared.run(shared.get(asyncio.new_event_loop), main)


def _is_unpicklable_iterator(value: Any) -> bool:
    """Reports whether an iterator, such as a csv reader, must be streamed, not pickled."""
    # sqlite3 cursors are also bound to their thread.
    if type(value).__module__ in ("builtins", "itertools", "_io", "sqlite3") or hasattr(
        value, "fileno"
    ):
        return False
    from coflux._serialization import _fragments

    try:
        _fragments._dumps(value)
    except Exception:
        return True
    return False
