"""Prevents an import from truncating files that the module opens for writing.

Nodes also import modules outside of runs, and `out = open("result.csv", "w")` would then destroy
yesterday's results. During such an import, writes to a non-empty file go to a shadow file, which
replaces the content when it is closed. Shadow files that are still open after the import are
discarded.
"""

from __future__ import annotations

import builtins
import io
import os
import stat

from coflux._base import _platform
from coflux._runtime._filesystem import _open_files

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_PATCHED_MODULES: tuple[Any, ...] = (io, builtins)


class WriteGuard:
    """Replaces open() until end() is called."""

    def __init__(self) -> None:
        self._open: Any = io.open
        # For introspection.
        self.__wrapped__, self.__name__, self.__qualname__, self.__module__ = (
            io.open,
            "open",
            "open",
            "io",
        )
        self._ended = False
        self.written: dict[int, str] = {}  # the paths of the open files, by id of their shadow
        self.descriptors: dict[int, int] = {}  # of the open shadows, by their id
        for module in _PATCHED_MODULES:
            module.open = self

    def end(self) -> None:
        self._ended = True
        for module in _PATCHED_MODULES:
            if module.open is self:
                module.open = self._open

    def __call__(self, file: Any, mode: str = "r", *args: Any, **kwargs: Any) -> Any:
        kind = "".join(sorted(mode)).replace("t", "")
        text = kind in ("w", "+w")
        if (
            self._ended
            or isinstance(file, int)
            or not text
            and (kind not in ("bw", "+bw") or len(args) > 1)
            or not _has_content(file)
        ):
            return self._open(file, mode, *args, **kwargs)
        if kwargs.keys() - (
            {"buffering", "encoding", "errors", "newline"} if text else {"buffering"}
        ):
            return self._open(file, mode, *args, **kwargs)
        shadow = self._open_shadow(file, mode, *args, **kwargs)
        _open_files.track(shadow)
        return shadow

    def _open_shadow(
        self,
        file: Any,
        mode: str,
        buffering: int = -1,
        encoding: Any = None,
        errors: Any = None,
        newline: Any = None,
        *_: Any,
    ) -> Any:
        os.close(os.open(file, os.O_WRONLY))  # raises the same errors as the user's call would
        raw = _ShadowFile(self, file)
        if buffering == 0 and "b" in mode:
            return raw
        buffer = io.BufferedRandom(raw) if "+" in mode else io.BufferedWriter(raw)
        if "b" in mode:
            return buffer
        return io.TextIOWrapper(buffer, encoding, errors, newline, line_buffering=buffering == 1)

    def __reduce__(self) -> tuple[Any, ...]:
        return _present, ()

    def finish(self, shadow: _ShadowFile) -> None:
        if self._ended or id(shadow) not in self.written or shadow.is_mapped():
            return
        with io.FileIO(self.written.pop(id(shadow)), "w") as out:
            _copy(shadow.fileno(), out)

    def write_through(self) -> None:
        """Replaces the shadow files that are still open with the real files."""
        for shadow, fd in self.descriptors.items():
            with io.FileIO(self.written.pop(shadow), "w+") as out:
                _copy(fd, out)
                out.seek(os.lseek(fd, 0, os.SEEK_CUR))
                os.dup2(out.fileno(), fd, inheritable=False)


def _copy(fd: int, out: io.FileIO) -> None:
    offset = 0
    while data := os.pread(fd, 1 << 20, offset):
        offset += out.write(data)


class _ShadowFile(io.FileIO):
    def __init__(self, guard: WriteGuard, file: Any) -> None:
        self._shadow_path = os.path.join(
            os.environ.get("TMPDIR") or "/tmp", f"coflux-draft-{os.getpid()}-{id(self)}"
        )
        super().__init__(
            os.open(self._shadow_path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600),
            "r+",
        )
        os.unlink(self._shadow_path)
        self.name = file
        self._guard = guard
        guard.written[id(self)] = os.path.abspath(os.fsdecode(file))
        guard.descriptors[id(self)] = self.fileno()

    def is_mapped(self) -> bool:
        """Reports whether the file is memory-mapped, as by numpy.memmap."""
        return _platform.is_mapped(self.fileno(), self._shadow_path)

    def close(self) -> None:
        if not self.closed:
            self._guard.descriptors.pop(id(self), None)
            self._guard.finish(self)
        super().close()


def _has_content(file: Any) -> bool:
    try:
        info = os.stat(file)
    except (OSError, ValueError, TypeError):
        return False
    return stat.S_ISREG(info.st_mode) and info.st_size > 0


def _present() -> Any:
    """Returns the current open(). Stored pickles refer to this function by name."""
    return io.open
