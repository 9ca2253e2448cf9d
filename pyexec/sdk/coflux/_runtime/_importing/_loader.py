"""Imports user modules as if they were scripts: they get a sys.argv, and may change directory."""

from __future__ import annotations

import os
import sys
import time

from coflux._code import _snapshot
from coflux._definitions import _registry
from coflux._runtime import _import_calls, _setup

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_arguments: list[str] = []  # the sys.argv given to the last module
_directory = ""  # see directory()
_seconds = 0.0  # see seconds()
_is_set_up = False
copied_project = ""  # the project's directory, if it has working-directory = "project"

# Every fork server runs this module, including the one that belongs to no project and must leave
# the setup to its executors, which get the variables and secrets of their run first.
warmup_module = ""  # the module sets it to its own name


def load(name: str, even_if_declared: bool = False) -> None:
    """Imports a module, after the project's setup and the module through which it was found.

    Any changes that it makes to sys.argv and the working directory apply to its functions.

    even_if_declared: import it although the setup serves targets under its name.
    """
    if (found := _snapshot.entry(name)) and found[0] not in sys.modules:
        entry, seeded = found
        load(entry)
        for generator in seeded:  # the tasks of this module would all draw the same numbers
            sys.modules[generator].seed()
    if sys.argv == _arguments or not _arguments:  # inlined, because every call runs it
        sys.argv[:] = _arguments[:] = [_file(name)]
    if not _is_set_up and name != warmup_module:
        set_up()
    if not _registry.is_loaded(name) or even_if_declared:
        _run_top_level(lambda: __import__(name))


def prepare(name: str) -> None:
    """Does what precedes the import of a module."""
    _set_arguments(name)
    set_up()


def load_for(importer: str, name: str) -> None:
    """Imports a module that another one will import."""
    _set_arguments(importer)
    _run_top_level(lambda: __import__(name))


def _set_arguments(name: str) -> None:
    if sys.argv == _arguments or not _arguments:
        sys.argv[:] = _arguments[:] = [_file(name)]


def set_up() -> None:
    """Applies the project's settings and setup, unless this process or its fork server already has."""
    global _is_set_up, copied_project
    if not _is_set_up:
        for entry in sys.path:
            if os.path.exists(layout := f"{entry or '.'}/.coflux-layout.json"):
                from coflux._code import _layout

                _layout.install(layout)
                break
        if os.environ.get("COFLUX_WORKING_DIRECTORY"):
            from coflux._runtime._filesystem import _project_copy

            copied_project = os.environ["COFLUX_PROJECT_DIR"]
            os.environ.update(_project_copy.library_defaults())
        _run_top_level(_setup.run)
        _is_set_up = True


def _run_top_level(run: Callable[[], object]) -> None:
    """Runs an import or the setup, and notes its changes of directory and its calls of targets."""
    global _directory
    original_chdir, visited = os.chdir, [os.getcwd()]

    def record_chdir(path: Any) -> None:
        original_chdir(path)
        visited.append(os.getcwd())

    os.chdir = record_chdir
    try:
        _import_calls.watch(run)
    finally:
        if os.chdir is record_chdir:
            os.chdir = original_chdir
    restored = visited[-1] == visited[0] and len({*visited}) > 1
    if len(visited) > 1 and not restored:
        _directory = visited[-1]


def load_timed(name: str, target: str) -> None:
    """Imports a target's module unless the fork server already has, and measures the time."""
    global _seconds
    already_loaded, started = _registry.is_loaded(name), time.monotonic()
    load(name)
    if name not in sys.modules and _registry.find(name, target) is None:
        load(name, even_if_declared=True)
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
