"""Replaces the real-time signals, which macOS lacks, with SIGURG and a reason.

A portable supervisor writes the number of the real-time signal to a pipe, and then sends SIGURG.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import os

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

__all__ = ["handle_signal", "signal_thread"]

_handlers: dict[int, Callable[[int, FrameType | None], None]] = {}
_pending: list[int] = []
_pipe: int | None = None
_owner = 0  # the pid of the process for which the reasons are meant


def handle_signal(number: int, handler: Callable[[int, FrameType | None], None]) -> None:
    global _pipe, _owner
    if variable := os.environ.pop("COFLUX_SIGNAL_FD", ""):
        _pipe = int(variable)
        os.set_inheritable(_pipe, False)
        os.set_blocking(_pipe, False)
    _owner = _owner or os.getpid()
    _handlers[number] = handler
    _signal.signal(_signal.SIGURG, _dispatch)


def signal_thread(thread: int, number: int) -> None:
    _pending.append(number)
    _signal.pthread_kill(thread, _signal.SIGURG)


def _dispatch(signal: int, frame: FrameType | None) -> None:
    if os.getpid() != _owner:
        return
    _pending.extend(_read_reasons())
    try:
        number = _pending.pop(0)
    except IndexError:
        return
    try:
        if number in _handlers:
            _handlers[number](number, frame)
    finally:
        if _pending:  # several signals may arrive as one, and a handler may raise
            _dispatch(signal, frame)


def _read_reasons() -> bytes:
    try:
        return b"" if _pipe is None else os.read(_pipe, 64)
    except OSError:  # it is empty, or user code has closed it
        return b""
