"""The channel of an execution that runs in a thread."""

from __future__ import annotations

import asyncio
import contextvars
import sys
import threading
import warnings
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Any, NoReturn

from coflux._execution import _context
from coflux._runtime._shared_processes._guest_channel import GuestChannel
from coflux._testing._errors import Killed

# A thread or coroutine that is unwound this many times must be catching the exception in a loop.
_MAX_UNWINDS = 100
_unwinds = contextvars.ContextVar("coflux_unwinds", default=0)


def user_frame(frame: FrameType | None) -> FrameType | None:
    """Returns the innermost frame that belongs to neither Coflux nor the standard library."""
    while frame is not None:
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if package != "coflux" and package not in sys.stdlib_module_names:
            break
        frame = frame.f_back
    return frame


class ThreadChannel(GuestChannel):
    """Once it is killed, every use raises Killed, so the execution has no further effect on the run.

    before_request: called with the id, method and parameters of each request before it is sent.
    on_warning: called with each warning that the execution adds to its run.
    """

    def __init__(
        self,
        send: Callable[[bytes], None],
        before_request: Callable[[int, str, dict[str, Any]], None],
        on_warning: Callable[[str], None],
    ) -> None:
        super().__init__(send)
        self._before_request, self._on_warning = before_request, on_warning
        self.unwinding: set[int] = set()  # the threads in which unwind() has been called
        self.error = Killed  # the exception that unwinds the threads

    def unwind(self) -> NoReturn:
        """Raises the exception that terminates the calling thread or coroutine."""
        is_first = threading.get_ident() not in self.unwinding
        self.unwinding.add(threading.get_ident())
        _unwinds.set(_unwinds.get() + 1)
        if _unwinds.get() > _MAX_UNWINDS and (frame := user_frame(sys._getframe())):
            self._park(frame)
        if not _context.in_event_loop() or asyncio.current_task() is None:
            raise self.error()
        # Killed would leave the event loop with pending tasks. The garbage collector could then run
        # their finally blocks outside of the execution.
        for task in asyncio.all_tasks() if is_first else ():
            task.cancel()
        raise asyncio.CancelledError

    def _park(self, frame: FrameType) -> NoReturn:
        """Blocks the calling thread forever, so that it does not slow down the remaining tests."""
        with suppress(Exception):  # warnings may be errors
            warnings.warn_explicit(
                "this code catches the exception that ends its execution, so its thread has been"
                " blocked: use 'except Exception:' instead of 'except:'",
                RuntimeWarning,
                frame.f_code.co_filename,
                frame.f_lineno,
            )
        with self._changed:  # the thread may already hold the lock, and only wait() releases it
            while True:
                self._changed.wait()

    def expects_message(self, ignored_threads: set[int]) -> bool:
        """Reports whether another thread or an event loop is waiting for the node."""
        return bool(self.waiting - ignored_threads or self._callbacks)

    def request(self, method: str, params: dict[str, object]) -> int:
        with self._write:
            self.raise_if_killed()
            self._before_request(self.next_request, method, params)
            return super().request(method, params)

    def notify(self, method: str, params: dict[str, Any]) -> None:
        super().notify(method, params)
        for warning in params.get("warnings", ()):
            self._on_warning(warning)

    def _write_all(self, data: bytes) -> None:
        self.raise_if_killed()
        super()._write_all(data)
