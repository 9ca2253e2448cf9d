"""Prevents a process from importing parts of two versions of the installed packages.

After an installation, new executions get a fresh import (pyexec/packages.go). A process
that is already running can keep using its imported modules, but must not import newer files.
"""

from __future__ import annotations

import os
import sys
import time
from _frozen_importlib_external import PathFinder

from coflux._errors import CofluxError
from coflux._runtime._monitoring import _slow_imports

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from importlib.machinery import ModuleSpec
    from types import ModuleType

# File times come from a coarser clock than time.time().
_CLOCK_MARGIN = 1.0


class PackagesChanged(CofluxError, RuntimeError):
    """An import would mix two versions of a package, because it was upgraded during the call.

    It is not an ImportError, which libraries would mistake for a missing optional dependency.

    While `pip` or `uv` runs in a node's environment, new attempts wait for up to a minute, and then
    import the new versions. A running attempt keeps what it has imported. This covers the modules
    in `site-packages` and `dist-packages`. It does not cover editable installs,
    `pip install --target`, data files that a library reads later, or `--adapter`.
    """


class _Guard:
    """A meta path finder that records which files were imported from installed packages."""

    def __init__(self) -> None:
        self._started = time.time() - _CLOCK_MARGIN
        self._files: dict[str, tuple[str, tuple[int, ...]]] = {}  # path and identity, by module
        self._verified: tuple[str, tuple[int, ...]] | None = None  # a directory at the last check

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        _slow_imports.note_search(name)
        spec: ModuleSpec | None = PathFinder.find_spec(name, path, target)
        parent = name.rpartition(".")[0]
        if spec is None or spec.origin is None:
            self._verify(name, [parent])  # the new version may lack this module
            return spec
        file = spec.origin
        head, marker, _ = file.rpartition("-packages" + os.sep)
        if not head.endswith(("site", "dist")):
            return spec
        try:
            info = os.stat(file)
        except OSError:  # in an archive, or just removed
            return spec
        if info.st_ctime >= self._started and target is None:
            self._verify(name, [parent])
            directory = (head, _path_identity(head + marker))
            if directory != self._verified:
                self._verify(name, list(self._files))
                self._verified = directory
        self._files[name] = (file, _identity(info))
        return spec

    def _verify(self, requested: str, names: Iterable[str]) -> None:
        """Raises PackagesChanged if the file of one of these imported modules was replaced."""
        for name in names:
            if name in self._files and name in sys.modules:
                file, identity = self._files[name]
                if _path_identity(file) != identity:
                    raise PackagesChanged(
                        f"cannot import {requested}: {name} was upgraded or removed after this process"
                        f" imported it ({file}), so two versions would be mixed. Rerun the step,"
                        " or enable retries: a new attempt uses the new version"
                    )


def _identity(info: os.stat_result) -> tuple[int, ...]:
    # Without the ctime, which changes when uv links the file into another environment.
    return info.st_ino, info.st_mtime_ns, info.st_size


def _path_identity(path: str) -> tuple[int, ...]:
    try:
        return _identity(os.stat(path))
    except OSError:
        return ()


def install() -> None:
    """Adds the guard in front of Python's path finder, unless it is already installed."""
    finders: list[object] = [*sys.meta_path]
    if PathFinder in finders and not any(isinstance(finder, _Guard) for finder in finders):
        sys.meta_path.insert(finders.index(PathFinder), _Guard())
