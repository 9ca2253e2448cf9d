"""Finds the frames of the user's code."""

from __future__ import annotations

import gc
import sys
from _thread import get_ident

from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType, FrameType
    from typing import Any

# The modules that call the user's code: this package, event loops and thread pools.
_callers = {"asyncio.events", "concurrent.futures.thread", "multiprocessing.pool", "threading"}

# The code of the function that runs a job.
job_code: CodeType | None = None

# The modules whose threads do none of the function's work. Those of higher layers add themselves.
auxiliary_modules = {"coflux._channel", "coflux._execution._background"}


def set_job_runner(function: Callable[..., object]) -> None:
    """Registers the runtime's function that runs a job. A stack ends at its module."""
    global job_code
    job_code = function.__code__
    _callers.add(function.__module__)


def stack(top: FrameType | None = None) -> list[FrameType]:
    """Returns the frames of the current thread's job or asyncio task, the innermost first."""
    frames = []
    frame: FrameType | None = top or sys._getframe(1)
    while frame is not None and (module := str(frame.f_globals.get("__name__"))) not in _callers:
        if not module.startswith("coflux._") and not frame.f_code.co_filename.startswith("<frozen"):
            frames.append(frame)
        frame = frame.f_back
    return frames


def current_frames() -> dict[int, FrameType]:
    """Returns the innermost frame of each thread, by thread id.

    Before Python 3.12, sys._current_frames() can collect garbage while it holds the lock of the
    thread list. A finalizer that closes a socket or frees a threading.local can then deadlock the
    process (CPython issue 106883). Reading f_back creates a frame object, and can collect garbage
    too. If the other thread returns meanwhile, the process crashes, so they are all created here.
    """
    if sys.version_info >= (3, 12) or not gc.isenabled():
        return sys._current_frames()
    gc.disable()
    try:
        frames = sys._current_frames()
        for top in frames.values():
            frame: FrameType | None = top
            while frame is not None:
                frame = frame.f_back
        return frames
    finally:
        gc.enable()


def frame_location(frame: FrameType) -> str:
    return f"{frame.f_code.co_name}:{frame.f_lineno}"


class Snapshot:
    """The frames of a thread or asyncio task at one moment."""

    def __init__(self, frames: list[FrameType]) -> None:
        self.frames, self._thread = frames, get_ident()
        self._task = sys.modules["asyncio"].current_task() if _context.in_event_loop() else None

    def live(self) -> list[FrameType]:
        """Returns the frames whose functions have not returned yet."""
        running = set()
        frame = current_frames().get(self._thread)
        while frame is not None:
            running.add(frame)
            frame = frame.f_back
        coroutine: Any = self._task and self._task.get_coro()
        while hasattr(coroutine, "cr_frame"):
            running.add(coroutine.cr_frame)
            coroutine = coroutine.cr_await
        return [frame for frame in self.frames if frame in running]
