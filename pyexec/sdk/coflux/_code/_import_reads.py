"""Records the variables and files that the top-level code of the user's modules reads.

A fork server does this once, so that cached calls know what their module's objects may depend on.
"""

from __future__ import annotations

import os
import sys

from coflux._base._package import is_user_code

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType, FrameType
    from typing import Any, TypeAlias

    Signature: TypeAlias = "tuple[int, ...] | None"

ALL = "*"  # stands for the name of a variable if the whole environment was listed

# The top-level statements that have read each variable, as code and offset.
variables: dict[str, set[tuple[CodeType, int]]] = {}
files: dict[str, Signature] = {}
assigned: set[str] = set()  # the variables that the import has changed, as from a .env file

_MAX_WATCHED_FILES = 100
_MAX_PATH_BYTES = 500  # as JSON, because all must fit in one packet

_MAPPING_MODULES = ("os", "collections.abc", "_collections_abc")
_ENVIRON: Any = type(os.environ)


def watch_environment(on_read: Callable[[str, FrameType], None]) -> Callable[[], None]:
    """Reports each lookup in os.environ with the frame that makes it. Returns a function that stops."""
    get_item = _ENVIRON.__getitem__
    iterate = _ENVIRON.__iter__

    def report(name: str) -> None:
        frame = sys._getframe(2)
        while frame.f_back is not None and _is_wrapper(frame):
            frame = frame.f_back
        module = str(frame.f_globals.get("__name__"))
        # Every HTTP client lists the environment through urllib, to find its proxy.
        if module != "urllib.request" and not module.startswith("coflux._"):
            on_read(name, frame)

    def watched_get_item(self: Any, key: Any) -> Any:
        if isinstance(key, (str, bytes)):
            report(os.fsdecode(key))
        return get_item(self, key)

    def watched_iterate(self: Any) -> Any:
        report(ALL)
        return iterate(self)

    def stop() -> None:
        if _ENVIRON.__getitem__ is watched_get_item:
            _ENVIRON.__getitem__ = get_item
            _ENVIRON.__iter__ = iterate

    _ENVIRON.__getitem__ = watched_get_item
    _ENVIRON.__iter__ = watched_iterate
    return stop


def _is_wrapper(frame: FrameType) -> bool:
    return frame.f_globals is globals() or frame.f_globals.get("__name__") in _MAPPING_MODULES


def raw_environment() -> dict[bytes, bytes]:
    """Returns a copy of the environment, without counting as a read."""
    return dict(getattr(os.environ, "_data", {}))


def note_changes(before: dict[bytes, bytes]) -> None:
    assigned.update(os.fsdecode(name) for name, _ in raw_environment().items() - before.items())


def note_variable(name: str, frame: FrameType) -> None:
    if (statement := _top_level_frame(frame)) is not None:
        variables.setdefault(name, set()).add((statement.f_code, statement.f_lasti))


def note_file(file: Any) -> None:
    """Records a file that open() has returned for reading."""
    name = getattr(file, "name", None)
    if isinstance(name, (str, os.PathLike)) and _top_level_frame(sys._getframe()) is not None:
        path = os.path.abspath(name)
        files[path] = signature(path)


def changeable_files() -> dict[str, tuple[int, ...]]:
    """Returns the size and time of the files that were read, other than those of code and of the system."""
    deployed = os.environ.get("COFLUX_DEPLOYED") or "/dev"
    directories = ("/dev", "/proc", "/sys", sys.prefix + "/lib", sys.base_prefix + "/lib", deployed)
    fixed = tuple(os.path.join(directory, "") for directory in directories)
    found = [
        (path, seen[1:])
        for path, seen in files.items()
        if seen is not None and not path.startswith(fixed) and not path.endswith(".py")
        if signature(path) is not None  # the import may have removed a temporary file
        if path.isprintable() and 2 * len(ascii(path)) <= _MAX_PATH_BYTES
    ]
    return dict(found[:_MAX_WATCHED_FILES])


def signature(path: str) -> Signature:
    """Returns a value that changes whenever the file does, or None if it is missing."""
    try:
        info = getattr(os.stat, "__wrapped__", os.stat)(path)
    except (OSError, ValueError):
        return None
    return info.st_ino, info.st_size, info.st_mtime_ns


def _top_level_frame(frame: FrameType | None) -> FrameType | None:
    """Returns the frame of the module or setup function that is running, unless it is a library's."""
    outermost = None
    while frame is not None:
        is_own = is_user_code(frame.f_code.co_filename)
        if frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") != "__main__":
            return frame if is_own else None
        if is_own:
            outermost = frame
        frame = frame.f_back
    return outermost


def secret_names(declared: Any) -> set[str]:
    """Returns the secrets that this process has, given those that its job declares."""
    listed = os.environ.get("COFLUX_PROJECT_SECRETS", "").split(",")
    return {name for name in (*listed, *(declared or ())) if name and os.environ.get(name)}


def has_read(names: set[str]) -> bool:
    return bool(names) and (ALL in variables or not names.isdisjoint(variables))
