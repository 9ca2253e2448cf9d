"""Flushes the files that user code has left open.

An executor exits without destroying its objects, so their buffered data would be lost.
"""

from __future__ import annotations

import os
import stat
import sys
from _weakref import ref

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import IO, Any

files: set[ref[IO[Any]]] = set()
_is_partial: dict[ref[IO[Any]], bool] = {}  # see _holds_partial_record
on_write: Callable[[IO[Any]], None] | None = None  # set in a shared process
on_read: Callable[[IO[Any]], None] | None = None  # set during an import


def track(file: IO[Any]) -> None:
    """Remembers a file that open() has returned, without keeping it alive."""
    if file.writable():
        files.add(ref(file, files.discard))
        if on_write is not None:
            on_write(file)
    elif on_read is not None:
        on_read(file)


def is_wrapped(fd: int) -> bool:
    """Reports whether an object such as a GzipFile writes through a binary file."""
    return bool(_wrappers([file for file in _binary_files() if file.fileno() == fd]))


def finalize_wrappers() -> None:
    """Finalizes the wrappers of the open binary files, as Python's exit would."""
    for wrapper in reversed(_wrappers(_binary_files())):
        try:
            type(wrapper).__del__(wrapper)
        except Exception as exc:
            print(f"cannot close {wrapper!r}, which was left open: {exc}", file=sys.stderr)


def _binary_files() -> list[IO[Any]]:
    """Returns the open regular files that are not in text mode."""
    found = []
    for reference in [*files]:
        file = reference()
        try:
            if file is not None and not hasattr(file, "encoding"):
                found += [file] if stat.S_ISREG(os.fstat(file.fileno()).st_mode) else []
        except (ValueError, OSError):  # it is closed
            pass
    return found


def _wrappers(level: list[Any]) -> list[Any]:
    """Returns the file-like objects that hold the given ones, directly or not, innermost first."""
    seen: dict[int, Any] = dict.fromkeys(map(id, level))
    while level:
        import gc

        gc.unfreeze()  # the import may have created them
        referrers = gc.get_referrers(*level)
        if attributes := [each for each in referrers if type(each) is dict and each is not seen]:
            referrers += gc.get_referrers(*attributes)
        level = [each for each in referrers if id(each) not in seen and _is_closable(type(each))]
        seen.update((id(each), each) for each in level)
    return [each for each in seen.values() if each is not None]


def _is_closable(kind: type) -> bool:
    is_generator = hasattr(kind, "send")  # its clean-up may do anything
    return hasattr(kind, "__del__") and hasattr(kind, "close") and not is_generator


def _holds_partial_record(reference: ref[IO[Any]], file: IO[Any]) -> bool:
    """Reports whether a wrapper appends to a file. Another process could split a flushed record."""
    if hasattr(file, "encoding") or "a" not in getattr(file, "mode", ""):
        return False
    if reference not in _is_partial:  # the search is slow
        _is_partial[ref(file, _is_partial.pop)] = bool(_wrappers([file]))
    return _is_partial[reference]


def flush() -> None:
    """Flushes the regular files. A pipe is skipped, because flushing it could block."""
    for reference in [*files]:
        file = reference()
        try:
            if file is not None and stat.S_ISREG(os.fstat(file.fileno()).st_mode):
                if not _holds_partial_record(reference, file):
                    file.flush()
        except (ValueError, RuntimeError):  # it is closed or detached, or is being written
            files.discard(reference)
        except OSError as exc:
            files.discard(reference)
            name = getattr(file, "name", "")
            print(f"cannot flush the file {name!r}, which was left open: {exc}", file=sys.stderr)
