"""Receives the signals for a cancellation or a timeout. See supervisor/interrupt.go."""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import os

from coflux._base import _platform

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType

    from coflux._execution._interfaces import Parts

UNWIND = 55  # replaces SIGTERM
ENDED = 56  # follows a SIGTERM that user code handles
CLEANUP = 63  # the process sends it to itself; see _cleanup_watcher.py

current: Parts | None = None  # the latest execution of this process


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


def is_from_sigterm_handler(exc: BaseException) -> bool:
    """Reports whether the SIGTERM handler has raised an exception."""
    code = getattr(_signal.getsignal(_signal.SIGTERM), "__code__", None)
    entry = exc.__traceback__
    while entry is not None and entry.tb_frame.f_code is not code:
        entry = entry.tb_next
    return entry is not None
