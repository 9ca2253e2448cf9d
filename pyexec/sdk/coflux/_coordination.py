"""Coordination: group, suspense, suspend, select and cancel."""

from __future__ import annotations

import sys

from coflux import _context, _handles
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from contextvars import Token
    from datetime import datetime
    from typing import Any, NoReturn, TypeVar

    from coflux._handles import Handle
    from coflux._options import Duration

    H = TypeVar("H", bound=Handle[Any])


class group:
    """Shows everything that is submitted inside `with group("name"):` as one group of the run.

    name: the title of the group.
    """

    def __init__(self, name: str | None = None) -> None:
        self._name = name
        self._tokens: list[Token[int | None]] = []

    def __enter__(self) -> None:
        number = _context.current().open_group(self._name)
        self._tokens.append(_context.group_id.set(number))

    def __exit__(self, *exc_info: object) -> None:
        _context.group_id.reset(self._tokens.pop())


class suspense:
    """Suspends the execution and releases its process when a wait inside `with suspense(5):` times
    out.

    The function is called again from its beginning, on any node, as soon as the awaited result is
    available. What it does before the wait should therefore be safe to repeat, and the tasks that
    it calls memoized or cached.

    A loop over a stream resumes after the items that it has finished. An item at which the loop is
    left, by `break` for example, is unfinished: its checkpoint changes are rolled back, and the
    next attempt gets it again.

    timeout: how long each wait keeps the process; None means not at all.
    """

    def __init__(self, timeout: Duration | None = None) -> None:
        self._timeout_ms = milliseconds("timeout", timeout)
        self._tokens: list[Token[int | None]] = []

    def __enter__(self) -> None:
        _context.current()
        self._tokens.append(_context.suspense_timeout_ms.set(self._timeout_ms))

    def __exit__(self, *exc_info: object) -> None:
        _context.suspense_timeout_ms.reset(self._tokens.pop())


def suspend(delay: Duration | datetime | None = None) -> NoReturn:
    """Releases the process now, and restarts the function from its beginning in a new attempt.

    To continue on the next line, use sleep().

    delay: the time until then, or the datetime of the new start. One without a time zone is local
        time.
    """
    context = _context.current()
    execute_after = after = None
    if "datetime" in sys.modules and isinstance(delay, sys.modules["datetime"].datetime):
        execute_after = int(delay.timestamp() * 1000)
    elif delay is not None:
        if isinstance(delay, (int, float)):
            delay = max(delay, 0)
        after = milliseconds("delay", delay)
        if after:
            import time

            execute_after = int(time.time() * 1000) + after
    if context.history is not None and not context.writing:
        context.history.suspending(sys._getframe(1))
    context.suspend(execute_after, after or None)


def select(handles: Sequence[H], *, cancel_remaining: bool = False) -> tuple[H, list[H]]:
    """Waits for the first of several handles that ends. Returns that one and a list of the others.

    If several have ended, the first one in the list wins. Its result() returns or raises at once.

    handles: executions and inputs.
    cancel_remaining: whether to cancel the others that have not ended.
    """
    handles = _handles.as_list(handles)
    if not handles:
        raise ValueError("select requires at least one handle")
    keys = _handles.keys(handles)
    winner: int | None
    if not _context.active():
        from coflux import _local

        winner = _local.select(handles, cancel_remaining)
    elif (history := _context.current().history) is not None:
        winner = history.select(keys, _context.suspense_timeout_ms.get(), cancel_remaining)
    else:
        found = _context.current().select(
            keys, _context.suspense_timeout_ms.get(), True, cancel_remaining
        )
        winner = None if found is None else found[0]
    if winner is None:
        raise TimeoutError("the wait ended without an outcome")
    return handles[winner], handles[:winner] + handles[winner + 1 :]


def cancel(handles: Sequence[Handle[Any]]) -> None:
    """Cancels several executions and inputs in one step. Those that have ended are skipped.

    handles: executions and inputs.
    """
    handles = _handles.as_list(handles)
    keys = _handles.keys(handles)
    if _context.active():
        _handles.cancel(keys)
    else:
        for handle in handles:
            handle.cancel()
