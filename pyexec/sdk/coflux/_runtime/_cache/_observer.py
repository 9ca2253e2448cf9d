"""Reports what the current call reads. Only a process that runs a recorded call installs the hooks."""

from __future__ import annotations

import os
import sys

from coflux._base._package import is_user_code
from coflux._code import _import_reads
from coflux._execution import _context
from coflux._runtime._filesystem import _missing_paths

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType
    from typing import Any

    from coflux._runtime._cache._reads import Reads

_PROGRAM_EVENTS = {"os.exec", "os.fork", "os.forkpty", "os.posix_spawn", "os.spawn", "os.system"}
_EVENTS = {
    "open", "os.listdir", "os.scandir", "os.rename", "sqlite3.connect", "subprocess.Popen",
    *_PROGRAM_EVENTS,
}  # fmt: skip
# These modules run programs such as uname and ldconfig, on behalf of many libraries.
_SYSTEM_QUERIES = ("platform", "ctypes.util", "uuid")
# These read source code and search for it, which the code hash covers.
_CODE_READERS = (
    "importlib._bootstrap", "importlib.metadata", "importlib_metadata", "pkg_resources", "linecache",
    "tokenize", "inspect",
)  # fmt: skip
_MAX_DEPTH = 6  # frames between an event and the module that is responsible for it

_is_installed = False


def install() -> None:
    global _is_installed
    if not _is_installed:
        _is_installed = True
        sys.addaudithook(_audit)
        _import_reads.watch_environment(_on_variable)
        _missing_paths.on_missing = _on_missing


def _current() -> Reads | None:
    context = _context.entered()
    return None if context is None or context.inputs is None else context.inputs.reads


def _on_variable(name: str, frame: FrameType) -> None:
    if (reads := _current()) is not None:
        reads.add_variable(name, frame.f_code.co_filename)


def _on_missing(path: Any) -> None:
    if (reads := _current()) is not None and not _is_called_by(_CODE_READERS):
        reads.add_probe("exists", path)


def _audit(event: str, args: tuple[Any, ...]) -> None:
    if event not in _EVENTS or (reads := _current()) is None:
        return
    try:
        _dispatch(reads, event, args)
    except Exception:  # it must not fail the operation, which may have invalid arguments
        reads.is_incomplete = True


def _dispatch(reads: Reads, event: str, args: tuple[Any, ...]) -> None:
    if event == "open":
        is_source = isinstance(args[0], str) and args[0].endswith((".py", ".pyc"))
        if not is_source or not _is_called_by(_CODE_READERS):
            reads.add_open(args[0], args[2])
    elif event in ("os.listdir", "os.scandir"):
        if not _is_called_by(_CODE_READERS):
            reads.add_probe("list", args[0] or ".")
    elif event == "os.rename":
        reads.add_open(args[1], os.O_WRONLY)
    elif event == "sqlite3.connect":
        reads.add_name(os.fsdecode(args[0]).removeprefix("file:").partition("?")[0])
    elif _is_called_by(_SYSTEM_QUERIES, depth=2 * _MAX_DEPTH):
        return
    elif event == "subprocess.Popen":
        reads.add_program(args[1], args[2], args[3])
    elif not _is_called_by(("subprocess",)):
        command = {"os.system": args[:1], "os.spawn": args[2:3]}.get(event, args[1:2])
        reads.add_program(command[0] if command else (), None, None)


def _is_called_by(modules: tuple[str, ...], depth: int = _MAX_DEPTH) -> bool:
    """Reports whether one of the modules has caused the event, without the user's code in between."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_globals is globals():
        frame = frame.f_back
    for _ in range(depth):
        if frame is None or is_user_code(frame.f_code.co_filename):
            return False
        if str(frame.f_globals.get("__name__")).startswith(modules):
            return True
        frame = frame.f_back
    return False
