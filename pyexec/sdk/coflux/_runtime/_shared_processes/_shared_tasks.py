"""Attributes the asyncio tasks of a shared process to the calls that have created them."""

from __future__ import annotations

import asyncio
import weakref
from collections import deque
from contextvars import ContextVar, copy_context
from typing import Any

from coflux._runtime._executing._execution import Context
from coflux._runtime._shared_processes._shared_call import SharedCall

# An attribute of each task. A weak reference may be cleared before the task reports its exception.
_OWNER = "_coflux_call"


def owner(task: object) -> Context | None:
    return getattr(task, _OWNER, None)


class Tasks:
    """Installs itself in the loop. current holds the running call."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, current: ContextVar[Context | None]
    ) -> None:
        self._current = current
        self._forgotten: deque[bytes] = deque()  # a finalizer must not write to the channel
        loop.set_task_factory(self._create)
        loop.set_exception_handler(self._log_exception)

    def _create(self, loop: Any, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        task: asyncio.Task[Any] = asyncio.Task(coroutine, loop=loop, **options)
        call = self._current.get()
        setattr(task, _OWNER, call)
        if isinstance(call, SharedCall) and call.task is not None:
            call.subtasks = call.subtasks or weakref.WeakSet()
            call.subtasks.add(task)
        return task

    def _log_exception(self, loop: asyncio.AbstractEventLoop, details: dict[str, Any]) -> None:
        """Logs for the task's call. The garbage collector may run this during any other."""
        variables = copy_context()
        if call := owner(details.get("task") or details.get("future")):
            variables.run(self._current.set, call)
        variables.run(loop.default_exception_handler, details)

    def after_call(self, address: bytes, call: SharedCall) -> bytes:
        """Returns the lines that tell the node which ended calls can no longer log."""
        if call.logs_after_exit:
            weakref.finalize(call, self._forgotten.append, address + b"forget\n")
        return b"".join([self._forgotten.popleft() for _ in range(len(self._forgotten))])
