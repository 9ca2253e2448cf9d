"""Finds the frames of the user's code."""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType

# The modules that call the user's code: this package, event loops and thread pools.
_CALLERS = ("coflux._execute", "asyncio.events", "concurrent.futures.thread", "multiprocessing.pool", "threading")


def stack() -> list[FrameType]:
    """Returns the frames of the current thread's job or asyncio task, the innermost first."""
    frames = []
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and (module := str(frame.f_globals.get("__name__"))) not in _CALLERS:
        if not module.startswith("coflux._") and not frame.f_code.co_filename.startswith("<frozen"):
            frames.append(frame)
        frame = frame.f_back
    return frames
