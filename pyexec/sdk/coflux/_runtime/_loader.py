"""Imports user modules as if they were scripts: they get a sys.argv, and may change directory."""

from __future__ import annotations

import os
import sys
import time

from coflux._code import _snapshot

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_arguments: list[str] = []  # the sys.argv given to the last module
_directory = ""  # see directory()
_seconds = 0.0  # see seconds()


def load(name: str) -> None:
    """Imports a module.

    Any changes that it makes to sys.argv and the working directory apply to its functions.
    """
    global _directory
    if sys.argv == _arguments or not _arguments:
        sys.argv[:] = _arguments[:] = [_file(name)]
    if name in sys.modules:
        return
    original_chdir, visited = os.chdir, [os.getcwd()]

    def record_chdir(path: Any) -> None:
        original_chdir(path)
        visited.append(os.getcwd())

    os.chdir = record_chdir
    try:
        __import__(name)
    finally:
        if os.chdir is record_chdir:
            os.chdir = original_chdir
    restored = visited[-1] == visited[0] and len({*visited}) > 1
    if len(visited) > 1 and not restored:
        _directory = visited[-1]


def load_timed(name: str) -> None:
    """Imports a module unless the fork server already has, and measures the time."""
    global _seconds
    already_loaded, started = name in sys.modules, time.monotonic()
    load(name)
    if not already_loaded:
        _seconds = time.monotonic() - started


def seconds() -> float:
    """Returns how long this process took to import the module; 0 if the fork server did it."""
    return _seconds


def directory() -> str:
    """Returns the working directory that an import has changed to, or ""."""
    return _directory


def _file(name: str) -> str:
    known_path = getattr(sys.modules.get(name), "__file__", None) or _snapshot.file(name)
    if known_path:
        return known_path
    path = name.replace(".", os.sep)
    for entry in sys.path:
        for file in (os.path.join(entry, path, "__init__.py"), os.path.join(entry, path + ".py")):
            if os.path.isfile(file):
                return file
    return name
