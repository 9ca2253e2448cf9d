"""Receives the signals for a cancellation or a timeout. See supervisor/interrupt.go."""

from __future__ import annotations

import os

from coflux._base import _platform

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType

    from coflux._base._context import Context

UNWIND = 55  # replaces SIGTERM
ENDED = 56  # follows a SIGTERM that user code handles
CLEANUP = 63  # the process sends it to itself; see _cleanup_watcher.py

current: Context | None = None  # the latest execution of this process


def install() -> None:
    """Installs the handlers. Executors inherit them from their fork server."""
    _platform.handle_signal(UNWIND, _handle)
    _platform.handle_signal(ENDED, _handle)


def _handle(number: int, frame: FrameType | None) -> None:
    if current is None:
        os._exit(1)  # not by a signal, which would mean that a function was not unwound
    from coflux._runtime._stopping import _unwind

    if number == ENDED:
        _unwind.refuse_requests(current)
    else:
        _unwind.begin(current, current.job.grace_ms / 1000, frame, number)
