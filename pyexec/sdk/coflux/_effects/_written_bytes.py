"""Compares the bytes that the kernel has seen the process write with those that we can explain.

The kernel counts every call of write(), whichever code has made it, and also after its file or
socket is closed. The wrappers here add up the writes that are no effect, or are judged elsewhere.
"""

from __future__ import annotations

import functools
from _thread import get_ident
from collections.abc import Callable
from os import O_RDONLY, close, read  # tests often patch the os module
from os import open as os_open
from typing import Any

_PROCESS = "/proc/self/io"  # it includes the threads that have ended, and reaped children
_THREAD = "/proc/thread-self/io"

_explained: dict[int, int] = {}  # by thread, so that an addition needs no lock
_measuring: set[int] = set()  # the threads that are inside a wrapper


class Meter:
    def __init__(self) -> None:
        self._start = _count_unexplained()

    def unexplained(self) -> int | None:
        """Returns the bytes since the start that no wrapper has seen, or None without a counter."""
        now = _count_unexplained()
        return None if now is None or self._start is None else now - self._start


def explained(function: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps a function so that whatever its thread writes meanwhile is explained."""

    @functools.wraps(function)
    def measured(*args: Any, **kwargs: Any) -> Any:
        return _measure(_THREAD, function, args, kwargs)

    return measured


def is_explaining() -> bool:
    """Reports whether this thread is inside a function that explained has wrapped."""
    return get_ident() in _measuring


def explain_child(wait: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    """Calls a function that reaps a child, whose writes the kernel then adds to the process."""
    return _measure(_PROCESS, wait, args, kwargs)


def explained_by_length(write_all: Callable[[Any, bytes], None]) -> Callable[[Any, bytes], None]:
    """Is like explained, but faster, for a method that writes exactly its argument."""

    @functools.wraps(write_all)
    def counted(self: Any, data: bytes) -> None:
        write_all(self, data)
        if not is_explaining():
            _add(len(data))

    return counted


def _measure(counter: str, function: Callable[..., Any], args: Any, kwargs: Any) -> Any:
    thread = get_ident()
    if thread in _measuring:
        return function(*args, **kwargs)
    before = _read(counter)
    _measuring.add(thread)
    try:
        return function(*args, **kwargs)
    finally:
        _measuring.discard(thread)
        if before is not None:
            _add((_read(counter) or before) - before)


def _add(count: int) -> None:
    thread = get_ident()
    _explained[thread] = _explained.get(thread, 0) + count


def _count_unexplained() -> int | None:
    written = _read(_PROCESS)
    return None if written is None else written - sum(list(_explained.values()))


def _read(counter: str) -> int | None:
    try:
        fd = os_open(counter, O_RDONLY)
    except OSError:  # no I/O accounting, or out of descriptors
        return None
    try:
        return int(read(fd, 64).split()[3])  # rchar: 1 wchar: 2 ...
    finally:
        close(fd)
