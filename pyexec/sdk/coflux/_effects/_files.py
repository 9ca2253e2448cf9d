"""Records whether an attempt changes a file outside of its own directories."""

from __future__ import annotations

import fcntl
import os
import posix  # the functions of os report missing files to the task's log
import stat
import sys
import time
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from coflux._base import _platform
from coflux._effects import _sockets

# For each audit event that changes files: the positions of each path, and of its dir_fd or None.
_CHANGES: dict[str, tuple[tuple[int, int | None], ...]] = {
    "open": ((0, None),),
    "os.chmod": ((0, 2),),
    "os.chown": ((0, 3),),
    "os.link": ((0, 2), (1, 3)),
    "os.mkdir": ((0, 2),),
    "os.remove": ((0, 1),),
    "os.rename": ((0, 2), (1, 3)),
    "os.rmdir": ((0, 1),),
    "os.symlink": ((1, 2),),
    "os.truncate": ((0, None),),
    "os.utime": ((0, 3),),
}
_TEMPORARY = ("tempfile.mkstemp", "tempfile.mkdtemp")
EVENTS = frozenset([*_CHANGES, *_TEMPORARY, "sqlite3.connect"])

_WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_OUTPUTS = (os.devnull, "/dev/stdout", "/dev/stderr")


class _Version(NamedTuple):
    inode: int
    size: int
    modified_ns: int


class Files:
    def __init__(self, directories: Iterable[str]) -> None:
        self._directories = [_resolve(path) for path in directories if path]
        self._temporary: set[str] = set()
        self._started_ns = time.time_ns()
        self._changed = ""
        # Whether it may have written bytes that are no effect, and that cannot be counted afterward.
        self.has_scratch_files = False
        # The versions of the files that can change without an audit event.
        self._versions: dict[str, _Version | None] = {}
        for path in _inherited_files():
            self._watch(path)
        # SQLite can open further files without an audit event. Any inherited file may be a database.
        self.may_use_sqlite = bool(self._versions) and "_sqlite3" in sys.modules

    def may_have_changed(self) -> bool:
        """Reports whether a file has been changed, or can be without another audit event."""
        return bool(self._changed or self._versions)

    def find_changed(self, has_written: bool) -> str:
        """Returns the path of a changed file, or "". has_written is false if write() has not been used."""
        if self._changed:
            return self._changed
        for path, old in list(self._versions.items()):
            new = _version(path)
            if new == old:
                continue
            # Otherwise the change is that of another process, as in a log that several share.
            has_shrunk = old is not None and (new is None or new.size < old.size)
            if has_written or has_shrunk or _platform.is_mapped(-1, path):
                return path
        return ""

    def count_own_bytes(self) -> int:
        """Returns the size of the files in its own directories that are newer than the attempt."""
        # The times of files come from a clock that lags by up to one tick.
        earliest_ns = self._started_ns - 10_000_000
        sizes = {}
        for directory in self._directories:
            for parent, _, names in os.walk(directory):
                for info in (os.lstat(os.path.join(parent, name)) for name in names):
                    if stat.S_ISREG(info.st_mode) and info.st_mtime_ns >= earliest_ns:
                        sizes[info.st_ino] = info.st_size
        return sum(sizes.values())

    def on_event(self, event: str, args: tuple[Any, ...]) -> None:
        """Receives one of EVENTS, before its operation."""
        if event == "sqlite3.connect":
            self._watch_database(os.fsdecode(args[0]))
        elif event in _TEMPORARY:
            self._add_temporary(*os.path.split(os.fsdecode(args[0])))
        elif not self._changed:
            for position, directory in _CHANGES[event]:
                dir_fd = -1 if directory is None else args[directory]
                self._on_change(event, args[position], dir_fd)

    def _on_change(self, event: str, name: Any, dir_fd: int) -> None:
        # A descriptor was judged when it was opened.
        if isinstance(name, int) or os.fsdecode(name) in _OUTPUTS:
            return
        path = os.fsdecode(name)
        if dir_fd >= 0:
            path = os.path.join(_platform.descriptor_path(dir_fd), path)
        parent, base = os.path.split(path)
        path = os.path.normpath(os.path.join(_resolve(parent), base))
        if event not in ("os.remove", "os.rename") and stat.S_ISLNK(_mode(path)):
            path = _resolve(path)
        is_nameless = event == "open" and stat.S_ISDIR(_mode(path))  # with O_TMPFILE
        if is_nameless or self._is_own(path):
            self.has_scratch_files = self.has_scratch_files or event == "open"
        elif not _is_bytecode(path) and _can_succeed(event, path):
            self._changed = path

    def _is_own(self, path: str) -> bool:
        while path not in self._directories and path not in self._temporary:
            if (parent := os.path.dirname(path)) == path:
                return False
            path = parent
        return True

    def _add_temporary(self, parent: str, name: str) -> None:
        """Adopts what tempfile creates in its default directory, which other processes may share."""
        default = sys.modules["tempfile"].tempdir
        if default and parent == os.path.abspath(os.fsdecode(default)):
            self._temporary.add(os.path.join(_resolve(parent), name))

    def _watch_database(self, path: str) -> None:
        self.may_use_sqlite = True
        if path.startswith("file:"):
            from urllib.parse import unquote, urlsplit

            path = unquote(urlsplit(path).path)
        if path in ("", ":memory:"):
            return
        path = _resolve(path)
        self._watch(path)
        self._watch(path + "-wal")

    def _watch(self, path: str) -> None:
        if not self._is_own(path) and not path.endswith("-shm"):  # that is SQLite's index
            self._versions.setdefault(path, _version(path))


def is_change(event: str, args: tuple[Any, ...]) -> bool:
    """Reports whether one of EVENTS concerns Files. Most only open a file for reading."""
    return event != "open" or bool(args[2] & _WRITE_FLAGS)


def _can_succeed(event: str, path: str) -> bool:
    """Libraries try to write their settings and caches, and continue if that is not allowed."""
    exists = _mode(path) != 0
    is_parent_writable = posix.access(os.path.dirname(path), os.W_OK | os.X_OK)
    if event == "open":
        return posix.access(path, os.W_OK) if exists else is_parent_writable
    if event == "os.mkdir":
        return is_parent_writable and not exists
    if event in ("os.remove", "os.rmdir"):
        return is_parent_writable and exists
    return True


def _is_bytecode(path: str) -> bool:
    prefix = sys.pycache_prefix
    is_relocated = bool(prefix) and path.startswith(_resolve(prefix or "") + os.sep)
    return is_relocated or "__pycache__" in path.split(os.sep)


def _resolve(path: str) -> str:
    """Is like os.path.realpath, but never looks up a missing file through the os module."""
    missing = []
    while not _mode(path or os.curdir) and path != os.path.dirname(path):
        path, name = os.path.split(path)
        missing.append(name)
    return os.path.normpath(os.path.join(os.path.realpath(path), *reversed(missing)))


def _mode(path: str) -> int:
    try:
        return posix.lstat(path).st_mode
    except OSError:
        return 0


def _version(path: str) -> _Version | None:
    """Returns a value that changes with a file. An empty file counts as a missing one."""
    try:
        info = posix.stat(path)
    except OSError:
        return None
    return _Version(info.st_ino, info.st_size, info.st_mtime_ns) if info.st_size else None


def _inherited_files() -> Iterator[str]:
    """Yields the files and devices that are open for writing, except for logs."""
    descriptors = _sockets.descriptors()
    logs = [descriptors[fd] for fd in (0, 1, 2, *_log_descriptors()) if fd in descriptors]
    for fd, info in descriptors.items():
        is_socket = stat.S_ISSOCK(info.st_mode)
        if is_socket or not info.st_nlink or any(os.path.samestat(info, log) for log in logs):
            continue
        try:
            is_writable = fcntl.fcntl(fd, fcntl.F_GETFL) & _WRITE_FLAGS
            path = _platform.descriptor_path(fd)
        except OSError:  # another thread has closed it
            continue
        if is_writable and os.path.isabs(path) and path != os.devnull:  # a pipe has no path
            yield path


def _log_descriptors() -> Iterator[int]:
    handlers = getattr(sys.modules.get("logging"), "_handlerList", ())
    streams = [getattr(reference(), "stream", None) for reference in handlers]
    loguru = getattr(getattr(sys.modules.get("loguru"), "logger", None), "_core", None)
    for handler in getattr(loguru, "handlers", {}).values():
        streams.append(getattr(getattr(handler, "_sink", None), "_file", None))
    for stream in filter(None, streams):
        try:
            yield stream.fileno()
        except (AttributeError, OSError, ValueError):  # it is no file, or is closed
            continue
