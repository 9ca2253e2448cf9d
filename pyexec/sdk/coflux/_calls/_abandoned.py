"""Finds the asyncio tasks of a workflow that were making calls when their event loop ended."""

from __future__ import annotations

import sys
import weakref
from contextlib import suppress
from types import FrameType, FunctionType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from coflux._execution._parts import Function, Pending

_SHUTDOWN_FUNCTIONS = (
    ("asyncio.runners", "_cancel_all_tasks"),
    ("uvloop", "_cancel_all_tasks"),
    ("coflux._durable._shared_loop", "cancel_tasks"),
)


def watch(pending: Pending) -> None:
    """Records it if the first to cancel the current asyncio task is the shutdown of its loop."""
    import asyncio

    try:
        current = asyncio.current_task()
    except RuntimeError:  # no loop of asyncio is running
        return
    if current is None or isinstance(current.cancel, FunctionType):
        return
    name = getattr(current.get_coro(), "__name__", "a coroutine")
    if name == "_wrap_awaitable":  # it only waits for a handle, whose call continues
        return
    reference = weakref.ref(current)

    def cancel(*args: Any, **kwargs: Any) -> bool:
        if (task := reference()) is None:
            return False
        with suppress(AttributeError):
            del task.cancel
        if not task.done() and _is_shutting_down():
            pending.abandoned_task = name
        return task.cancel(*args, **kwargs)

    current.cancel = cancel  # type: ignore[method-assign]


def _is_shutting_down() -> bool:
    frame: FrameType | None = sys._getframe()
    while frame is not None and not _cancels_remaining_tasks(frame):
        frame = frame.f_back
    return frame is not None


def _cancels_remaining_tasks(frame: FrameType) -> bool:
    return (frame.f_globals.get("__name__"), frame.f_code.co_name) in _SHUTDOWN_FUNCTIONS


def check(pending: Pending, function: Function) -> None:
    """Keeps a workflow that has lost such a task from committing its state."""
    if name := pending.abandoned_task:
        subject = "a call" if name == "_call_async" else f"{name}()"
        error = RuntimeError(
            f"the asyncio task of {subject} was unfinished when its event loop ended, so state"
            f" {function.written_state} keeps its value. Await that task, or cancel it if its work"
            " is not needed"
        )
        vars(error)["_coflux_final"] = True  # another attempt would make the same mistake
        raise error
