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
    from typing import IO, Any

_files: set[ref[IO[Any]]] = set()


def track(file: IO[Any]) -> None:
    """Remembers a file that open() has returned, without keeping it alive."""
    if file.writable():
        _files.add(ref(file, _files.discard))


def finalize_wrappers() -> None:
    """Finalizes what writes through an open binary file, such as gzip, as Python's exit would."""
    for reference in [*_files]:
        file = reference()
        if file is not None and not hasattr(file, "encoding") and _is_open_and_regular(file):
            import gc

            gc.unfreeze()  # the import may have created the wrappers
            _finalize_owners(file, {id(file)})


def _is_open_and_regular(file: IO[Any]) -> bool:
    try:
        return stat.S_ISREG(os.fstat(file.fileno()).st_mode)
    except (ValueError, OSError):
        return False


def _finalize_owners(inner: object, seen: set[int]) -> None:
    """Calls __del__ of the objects that have inner as an attribute, the outermost first."""
    import gc

    referrers = gc.get_referrers(inner)
    referrers += gc.get_referrers(*(each for each in referrers if type(each) is dict))
    for owner in referrers:
        finalize = getattr(type(owner), "__del__", None)
        if finalize is not None and hasattr(type(owner), "close") and id(owner) not in seen:
            if not hasattr(owner, "send"):  # a generator's clean-up may do anything
                seen.add(id(owner))
                _finalize_owners(owner, seen)
                try:
                    finalize(owner)
                except Exception as exc:
                    print(f"cannot close {owner!r}, which was left open: {exc}", file=sys.stderr)


def flush() -> None:
    """Flushes the regular files. A pipe is skipped, because flushing it could block."""
    for reference in [*_files]:
        file = reference()
        try:
            if file is not None and stat.S_ISREG(os.fstat(file.fileno()).st_mode):
                file.flush()
        except (ValueError, RuntimeError):  # it is closed or detached, or is being written
            _files.discard(reference)
        except OSError as exc:
            _files.discard(reference)
            name = getattr(file, "name", "")
            print(f"cannot flush the file {name!r}, which was left open: {exc}", file=sys.stderr)
