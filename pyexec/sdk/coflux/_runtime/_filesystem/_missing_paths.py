"""Records failed path lookups, for which exists, glob and os.walk raise no error."""

from __future__ import annotations

import builtins
import io
import os
import sys

from coflux._runtime._filesystem import _open_files

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any

MAX_PATHS = 1000

listdir = os.listdir  # unwrapped, for this package's own lookups
_directory = ""  # the working directory of the execution; "" between executions
_failed_lookups: dict[str, bool] = {}  # in lookup order; True for a directory listing
on_missing: Callable[[Any], None] | None = None  # set once a call has recorded its inputs

# Functions of pathlib and os that check whether a directory exists before listing it.
_LISTING = ("glob", "rglob", "select_from", "_select_from", "walk", "_walk")


def install() -> None:
    """Wraps the os functions. It must run before other modules import them by name."""
    if hasattr(os.stat, "__wrapped__"):
        return
    for name in ("stat", "lstat", "access", "listdir", "scandir"):
        function = getattr(os, name)
        recorder = _Recorder(function, "os", name in ("listdir", "scandir"))
        for supported in (
            os.supports_dir_fd,
            os.supports_effective_ids,
            os.supports_fd,
            os.supports_follow_symlinks,
        ):
            if function in supported:
                supported.add(recorder)
        setattr(os, name, recorder)
    io.open = builtins.open = _Recorder(open, "io", on_result=_open_files.track)


def begin() -> None:
    """Starts recording for an execution in the current directory."""
    global _directory
    _directory = os.getcwd()
    _failed_lookups.clear()


def end() -> dict[str, bool]:
    """Stops recording, and returns the paths that are still missing, with True for listings.

    These are relative paths ("." for an empty working directory), and absolute paths in the
    deployment or in the directories of other executions.
    """
    global _directory
    directory, _directory = _directory, ""
    missing = {}
    for path, listed in _failed_lookups.items():
        if (
            path == "."
            and _is_empty(directory)
            or path != "."
            and not os.path.lexists(os.path.join(directory, path))
        ):
            missing[path] = listed
    _failed_lookups.clear()
    return missing


class _Recorder:
    """Wraps a built-in function. Unlike a Python function, it does not bind as a method."""

    def __init__(
        self,
        function: Callable[..., Any],
        module: str,
        is_listing: bool = False,
        on_result: Callable[[Any], None] | None = None,
    ) -> None:
        self._on_result = on_result
        # inspect reads the signature from __wrapped__.
        self.__wrapped__, self._is_listing = function, is_listing
        self.__name__ = self.__qualname__ = function.__name__
        self.__module__, self.__doc__ = module, function.__doc__

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        try:
            result = self.__wrapped__(*args, **kwargs)
        except (FileNotFoundError, NotADirectoryError):
            path = args[0] if args else next(iter(kwargs.values()), None)
            if _directory:
                _record(path, kwargs)
            if on_missing is not None:
                on_missing(path)
            raise
        if _directory and (
            result is False
            or self._is_listing
            and _is_working_directory(args[0] if args else ".")
            and _is_empty(_directory)
        ):
            _record(args[0] if args else ".", kwargs)
        if self._on_result is not None:
            self._on_result(result)
        return result

    def __reduce__(self) -> str:
        return self.__name__


def _record(path: Any, kwargs: dict[str, Any]) -> None:
    if (
        kwargs.get("dir_fd") is not None
        or isinstance(path, int)
        or len(_failed_lookups) >= MAX_PATHS
    ):
        return
    try:
        path = os.fsdecode(path)
        if os.getcwd() != _directory:
            return
    except (OSError, TypeError):
        return
    if _called_by_ipython():  # Markdown(text) and HTML(text) check whether text is a file name
        return
    listed = _called_by_listing()
    if os.path.isabs(path):
        deployed = os.environ.get("COFLUX_DEPLOYED")
        if (
            belongs_to_other_execution(path)
            or listed
            and deployed
            and path.startswith(deployed + os.sep)
        ):
            _failed_lookups[path] = listed
        if not (path + os.sep).startswith(_directory + os.sep):
            return
        path = path[len(_directory) + 1 :]
    path = os.path.normpath(path)
    _failed_lookups[path] = listed or _failed_lookups.get(path, False)


def _called_by_ipython() -> bool:
    frame: FrameType | None = sys._getframe(3)
    while frame is not None and frame.f_globals.get("__name__") == "genericpath":
        frame = frame.f_back
    return frame is not None and frame.f_globals.get("__name__") == "IPython.core.display"


def _called_by_listing() -> bool:
    frame = sys._getframe(2)
    for _ in range(6):
        if frame is None:
            return False
        module = str(frame.f_globals.get("__name__")).partition(".")[0]
        if module == "glob" or module in ("pathlib", "os") and frame.f_code.co_name in _LISTING:
            return True
        frame = frame.f_back  # type: ignore[assignment]
    return False


def belongs_to_other_execution(path: str) -> bool:
    """Reports whether the path is in another execution's working or temporary directory."""
    if any(
        own_directory and path.startswith(own_directory + os.sep)
        for own_directory in (_directory, os.environ.get("TMPDIR"))
    ):
        return False
    parts = path.split(os.sep)
    is_parent = [
        component == "scratch" or component.startswith("coflux-run-") for component in parts
    ]
    return any(
        in_parent and name[:1] == "x" and name[1:].partition("-")[0].isdigit()
        for in_parent, name in zip(is_parent, parts[1:])
    )


def _is_working_directory(path: Any) -> bool:
    return str(path) in (".", "./", _directory)


def _is_empty(directory: str) -> bool:
    try:
        return not listdir(directory)
    except OSError:
        return False
