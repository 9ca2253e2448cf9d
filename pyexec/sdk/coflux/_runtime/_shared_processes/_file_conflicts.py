"""Warns when concurrent calls in a shared process write the same file."""

from __future__ import annotations

import os
from typing import IO, Any
from weakref import WeakValueDictionary

from coflux._execution import _context
from coflux._runtime._shared_processes._shared_call import SharedCall

_WARNING = (
    "concurrent calls of {} have written the same file, {}, so one may read the data of another."
    " With share_process they share their directories: use tempfile.TemporaryDirectory() or mkdtemp()"
)

_writers: WeakValueDictionary[str, SharedCall] = WeakValueDictionary()  # by path


def check(file: IO[Any]) -> None:
    """Records a file that was opened for writing. Logs and lock files are meant to be shared."""
    call = _context.entered()
    if (
        not isinstance(call, SharedCall)
        or not call.link.is_connected()
        or isinstance(file.name, int)
    ):
        return
    path = os.path.abspath(os.fsdecode(file.name))
    if "a" in file.mode or "x" in file.mode or path.endswith(".lock") or not os.path.isfile(path):
        return
    other = _writers.setdefault(path, call)
    _writers[path] = call
    if other is not call and other.link.is_connected():
        for each in (other, call):
            each.logs.warn_about_isolation(
                _WARNING.format(call.target.name, os.path.basename(path))
            )
