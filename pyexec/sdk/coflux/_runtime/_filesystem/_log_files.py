"""Tracks the files that the import in a fork server appends to, which are usually logs.

The objects that write to such a file remember its size, its inode and when to rotate it. Once it has
been rotated, they are out of date, so the node repeats the import (forkserver_files.go).
"""

from __future__ import annotations

import os
import sys

descriptors: list[int] = []  # those that must be at the end of their file when a call starts
inodes: dict[str, int] = {}  # by path, after the import; 0 if the file did not exist


def add_descriptor(fd: int, path: str, write_only: bool) -> None:
    info = os.fstat(fd)
    if write_only or os.lseek(fd, 0, os.SEEK_CUR) == info.st_size:
        descriptors.append(fd)
    if info.st_nlink:
        inodes[path] = info.st_ino


def add_handlers() -> None:
    """Adds the files of logging's handlers, which with delay=True are not open yet."""
    for reference in getattr(sys.modules.get("logging"), "_handlerList", ()):
        if isinstance(path := getattr(reference(), "baseFilename", None), str):
            is_special = os.path.exists(path) and not os.path.isfile(path)
            if not is_special and not path.startswith(("/dev/std", "/dev/fd/", "/proc/")):
                inodes[path] = _inode(path)


def seek_to_end() -> None:
    """Skips what other processes have appended, as opening the files again would."""
    for fd in descriptors:
        try:
            if os.fstat(fd).st_ino in inodes.values():  # an earlier call may have closed it
                os.lseek(fd, 0, os.SEEK_END)
        except OSError:
            pass


def were_rotated() -> bool:
    return any(inode not in (0, _inode(path)) for path, inode in inodes.items())


def _inode(path: str) -> int:
    try:
        return os.stat(path).st_ino
    except OSError:
        return 0
