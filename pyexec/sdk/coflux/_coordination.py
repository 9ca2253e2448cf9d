"""Coordination: group, suspense, suspend, select and cancel."""

from __future__ import annotations

import sys

from coflux import _handles
from coflux._execution import _context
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
    """Groups the calls submitted inside `with group("name"):` when the run is displayed.

    name: the title of the group.
    """

    def __init__(self, name: str | None = None) -> None:
        self._name = name
        self._tokens: list[Token[int | None]] = []

    def __enter__(self) -> None:
        context = _context.running()
        new_group_id = 0 if context is None else context.calls.open_group(self._name)
        self._tokens.append(_context.group_id.set(new_group_id))

    def __exit__(self, *exc_info: object) -> None:
        _context.group_id.reset(self._tokens.pop())


class suspense:
    """Suspends the execution and frees its process if a wait in `with suspense(5):` times out.

    The function restarts from the beginning, on any node, as soon as the awaited result is
    available. The code before the wait should therefore be idempotent, and the tasks that it calls
    should be memoized or cached.

    A loop over a stream resumes after the items that it has finished. If the loop exits early, for
    example with `break`, the current item is unfinished: its checkpoint changes are rolled back,
    and the next attempt receives it again. Local variables lose the skipped items, so a durable
    workflow with such a loop gets a warning: keep the loop outside of `suspense`.

    `suspense` releases the process whatever the workflow holds, and by default its concurrency
    limits. But a pending asyncio timeout keeps the process. A workflow that is not durable needs
    `memo=True` on its tasks, or it calls them again, and fails after 20 such attempts.

    timeout: how long each wait may hold the process; None suspends immediately.
    """

    def __init__(self, timeout: Duration | None = None) -> None:
        self._timeout_ms = milliseconds("timeout", timeout)
        self._tokens: list[Token[int | None]] = []

    def __enter__(self) -> None:
        self._tokens.append(_context.suspense_timeout_ms.set(self._timeout_ms))

    def __exit__(self, *exc_info: object) -> None:
        _context.suspense_timeout_ms.reset(self._tokens.pop())


def suspend(delay: Duration | datetime | None = None) -> NoReturn:
    """Releases the process now, and restarts the function from the beginning in a new attempt.

    To continue on the next line, use sleep().

    The new attempt has fresh observations, as in `if handle.poll() is None: suspend(60)`.
    `coflux.now()` is then fresh too, so a call with the time in its arguments is a new call, even
    in a strict run.

    delay: how long to wait before the restart, or the datetime of the restart. A naive datetime is
        in local time.
    """
    history = _context.history()
    _context.refuse_inline("suspend")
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
    if history is not None and not _context.execution().streams.open_count:
        history.suspending(sys._getframe(1))
    _context.waits().suspend(execute_after, after or None)


def select(handles: Sequence[H], *, cancel_remaining: bool = False) -> tuple[H, list[H]]:
    """Waits for the first of several handles to finish, and returns it and a list of the others.

    If several have already finished, the first one in the list wins. Among events that arrive
    during the wait, the earliest does. The winner's result() does not block.

    handles: executions, inputs and events.
    cancel_remaining: whether to cancel the others that have not finished.
    """
    handles = _handles.as_list(handles)
    if not handles:
        raise ValueError("select requires at least one handle")
    keys = _handles.keys(handles)
    winner: int | None
    if events := [handle for handle in handles if handle._kind == "event"]:
        winner = events[0]._select(handles, cancel_remaining)  # type: ignore[attr-defined]
    elif not _context.active():
        from coflux._local import _local

        winner = _local.select(handles, cancel_remaining)
    elif (history := _context.history()) is not None:
        winner = history.select(keys, _context.suspense_timeout_ms.get(), cancel_remaining)
    else:
        selected = _context.waits().select(
            keys, _context.suspense_timeout_ms.get(), True, cancel_remaining
        )
        winner = None if selected is None else selected[0]
    if winner is None:
        raise TimeoutError("the wait ended without an outcome")
    if _context.active() and not cancel_remaining:
        _context.execution().pending.note_select(keys, winner)
    return handles[winner], handles[:winner] + handles[winner + 1 :]


def cancel(handles: Sequence[Handle[Any]]) -> None:
    """Cancels several executions and inputs at once. Finished ones are skipped.

    handles: executions and inputs.
    """
    handles = _handles.as_list(handles)
    keys = _handles.keys(handles)
    if _context.active():
        _handles.cancel([key for key in keys if key[0] != "event"])
        handles = [handle for handle in handles if handle._kind == "event"]
    for handle in handles:
        handle.cancel()
