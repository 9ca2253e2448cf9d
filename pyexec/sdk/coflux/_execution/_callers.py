"""Tells the threads and asyncio tasks that are cleaning up from those that are still working."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from coflux._durable._stack import current_frames
from coflux._errors import Interrupted
from coflux._execution import _context

if TYPE_CHECKING:
    from asyncio import Task

# Identifies the shield() block that the caller is in, or in which it was started.
_current_shield: ContextVar[object] = ContextVar("coflux_shield", default=None)


def current_task() -> Task[Any] | None:
    return sys.modules["asyncio"].current_task() if _context.in_event_loop() else None


def is_interruption(exc: BaseException) -> bool:
    asyncio = sys.modules.get("asyncio")
    return isinstance(exc, (Interrupted, asyncio.CancelledError) if asyncio else Interrupted)


def is_unwinding() -> bool:
    """Reports whether the caller is in an except or finally block because of an interruption."""
    exc = sys.exc_info()[1]
    while exc is not None and not is_interruption(exc):
        exc = exc.__context__
    return exc is not None


class Callers:
    """The threads and tasks of a workflow. It must be created on the function's own thread.

    The function cleans up once it has been interrupted, and so does whatever it starts afterward.
    Other threads and tasks clean up only while they unwind, or a pool would go on to its next item.
    """

    def __init__(self) -> None:
        self.main_task: Task[Any] | None = None
        self.any_interrupted = self.main_interrupted = False
        self.cleaning_tasks: set[Task[Any]] = set()
        # The open blocks. One that also covers new threads has the threads that predate it.
        self.shields: dict[object, list[threading.Thread] | None] = {}
        self._main_thread = threading.get_ident()
        self._earlier_tasks: set[Task[Any]] = set()
        self._earlier_threads: list[threading.Thread] = []
        self._interrupted_threads: set[int] = set()
        self._local = threading.local()  # covers threads that the threading module does not list

    def on_main_thread(self) -> bool:
        return threading.get_ident() == self._main_thread

    @contextmanager
    def shield(self) -> Iterator[None]:
        # In an event loop or a secondary thread, a new thread may belong to another branch.
        covers_threads = self.on_main_thread() and not _context.in_event_loop()
        block = object()
        self.shields[block] = threading.enumerate() if covers_threads else None
        token = _current_shield.set(block)
        try:
            yield
        finally:
            del self.shields[block]
            _current_shield.reset(token)

    def is_shielded(self) -> bool:
        return _current_shield.get() in self.shields or any(
            earlier is not None and _is_one_of({*threading.enumerate()} - {*earlier})
            for earlier in [*self.shields.values()]
        )

    def is_main(self) -> bool:
        return self.on_main_thread() and current_task() is self.main_task

    def mark_interrupted(self, main: bool) -> None:
        self.any_interrupted = True
        if not self.on_main_thread():
            self._interrupted_threads.add(threading.get_ident())
        elif main and not self.main_interrupted:
            self._earlier_threads = threading.enumerate()
            if _context.in_event_loop():
                self._earlier_tasks = sys.modules["asyncio"].all_tasks()
            self.main_interrupted = True

    def has_interrupted_threads(self) -> bool:
        """Reports whether a thread besides the main one was interrupted, and is still alive."""
        return not self._interrupted_threads.isdisjoint(current_frames())

    def is_cleaning_up(self) -> bool:
        """Reports whether the calling thread or task is cleaning up."""
        if not self.main_interrupted:
            self._local.is_earlier = True
        if not self.any_interrupted:
            return self.is_shielded()
        if self.is_main():
            if is_unwinding():  # a future may have passed the exception on
                self.mark_interrupted(True)
            return self.main_interrupted or self.is_shielded()
        task = current_task() if self.on_main_thread() else None
        cleaning = (
            self.is_shielded()
            or is_unwinding()
            or self.main_interrupted
            and not self._is_earlier(task)
        )
        if cleaning and task is not None:
            self.cleaning_tasks.add(task)
        return cleaning

    def _is_earlier(self, task: Task[Any] | None) -> bool:
        if task is not None:
            return task in self._earlier_tasks
        return hasattr(self._local, "is_earlier") or _is_one_of(self._earlier_threads)


def _is_one_of(threads: Iterable[threading.Thread]) -> bool:
    return any(thread.ident == threading.get_ident() and thread.is_alive() for thread in threads)
