"""Keeps a workflow from committing its state while the failure of a task may still be lost.

See rule 23 in scheduler/RULES.md.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from coflux import _handles
from coflux._calls import _abandoned
from coflux._errors import Interrupted

if TYPE_CHECKING:
    from coflux._runtime._executing._execution import Context

_ERROR = 5


def wait_for_tasks(context: Context) -> None:
    """Waits for the tasks of a workflow that has set a state, and raises an unread error."""
    context.function.has_returned = True
    request = {"name": context.function.written_state, "prepare": True}
    try:
        while not context.function.is_interrupted():
            reply = context.link.request("state", request)
            if "unread" in reply:
                _raise(context, reply["unread"], reply["unread_target"])
            if "pending" not in reply:
                _raise_unretrieved(context)
                _abandoned.check(context.pending, context.function)
                return
            for name in reply["pending"]:
                context.waits.select([("execution", name)], None, True)
                context.waits.evict_outcome(("execution", name))  # it has no value
    except Interrupted:
        pass  # the cancellation or the timeout replaces the result


def _raise(context: Context, name: str, target: str) -> None:
    """Raises the error of a call. That does not count as reading it, because nothing can catch it."""
    selected = context.waits.select([("execution", name)], None, True)
    assert selected is not None
    _log(context, name, target, "call result() on its handle or future")
    raise _handles._exception(selected[1])


def find_unretrieved(context: Context) -> Iterator[tuple[Any, BaseException]]:
    """Yields each handle, with its error, that has ended an asyncio task which nothing has read."""
    for task, (handle, error) in (context.pending.awaited_errors or {}).items():
        # asyncio sets this flag until result() or exception() is called.
        if getattr(task, "_log_traceback", False) and task.exception() is error:
            yield handle, error


def _raise_unretrieved(context: Context) -> None:
    for handle, error in find_unretrieved(context):
        _log(context, handle.id, "A call", "await its asyncio task")
        raise error


def _log(context: Context, name: str, subject: str, remedy: str) -> None:
    context.logs.log(
        _ERROR,
        f"{subject} (step {name.rpartition(':')[0]}) has failed and nothing has read its error, so"
        f" state {context.function.written_state} keeps its value. If the failure is acceptable, {remedy},"
        " and catch the exception.",
        {},
    )
