"""Refuses calls of tasks and workflows by top-level code, which nodes repeat with each import."""

from __future__ import annotations

import os
import sys
from _thread import get_ident

from coflux._code import _import_reads
from coflux._errors import CofluxError
from coflux._execution import _context
from coflux._runtime._filesystem import _open_files

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

_MAX_WARNINGS = 10

warnings: dict[str, str] = {}  # by location


class CallDuringImport(CofluxError):
    """A module has called a task or workflow at the top level."""


def watch(run: Callable[[], object]) -> None:
    """Runs an import, records what it reads, and refuses the calls that any thread makes meanwhile."""
    outer, importer = _context.on_import_call, get_ident()
    _context.on_import_call = lambda name: _on_call(name, importer)
    stop_watching = _import_reads.watch_environment(_import_reads.note_variable)
    environment = _import_reads.raw_environment()
    outer_reader = _open_files.on_read
    _open_files.on_read = _import_reads.note_file
    try:
        run()
    finally:
        _open_files.on_read = outer_reader
        stop_watching()
        _import_reads.note_changes(environment)
        _context.on_import_call = outer


def _on_call(name: str, importer: int) -> None:
    """Raises an error, unless the project allows the call."""
    if os.environ.get("COFLUX_IMPORT_CALLS") == "allow":
        return
    if not (location := _top_level_line(importer)):
        return
    if len(warnings) < _MAX_WARNINGS:  # the module may catch the error
        warnings[location] = f"{location} calls {name} during the import, which was refused"
    raise CallDuringImport(
        f"{location} calls {name} during the import. Nodes import a module several times, outside of"
        ' any run, and each import repeats the call. Move it under if __name__ == "__main__":'
    )


def location(file: str, line: int) -> str:
    """Names a line for the author of the code, who does not know the node's directories."""
    deployed = os.environ.get("COFLUX_DEPLOYED")
    if deployed and os.path.isabs(file):
        file = os.path.relpath(os.path.realpath(file), os.path.realpath(deployed))
    return f"{file}, line {line}"


def _top_level_line(importer: int) -> str:
    """Returns the line of the module or setup function that is running.

    It returns "" within a call that has been reported already, and may be running in another thread.
    """
    from coflux._durable._stack import current_frames

    if _is_in_local_call(sys._getframe()):
        return ""
    frame = current_frames().get(importer)
    while frame is not None and (caller := frame.f_back) is not None:
        if frame.f_code.co_name == "<module>" or (
            caller.f_globals.get("__name__") == "coflux._runtime._setup"
        ):
            return location(frame.f_code.co_filename, frame.f_lineno)
        frame = caller
    return ""


def _is_in_local_call(frame: FrameType | None) -> bool:
    while frame is not None and frame.f_globals.get("__name__") != "coflux._local._local":
        frame = frame.f_back
    return frame is not None
