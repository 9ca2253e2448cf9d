"""Reports the tasks and workflows that top-level code calls. Nodes repeat them with each import."""

from __future__ import annotations

import os
import sys

from coflux._errors import CofluxError

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType

_MAX_WARNINGS = 10

warnings: dict[str, str] = {}  # by location


class CallDuringImport(CofluxError):
    """A project with import-calls = "error" has called a task or workflow at the top level."""


def on_call(name: str) -> None:
    """Records a call, or raises if the project's settings forbid it."""
    setting = os.environ.get("COFLUX_IMPORT_CALLS")
    if setting == "allow" or not (location := _top_level_line()):
        return
    problem = (
        f"{location} calls {name} during the import. Nodes import a module several times, outside of"
        ' any run, and each import repeats the call. Move it under if __name__ == "__main__":'
    )
    if setting == "error":
        raise CallDuringImport(problem)
    if len(warnings) < _MAX_WARNINGS:
        advice = 'To make this an error, set import-calls = "error" in [tool.coflux]'
        warnings.setdefault(location, f"{problem} or into a workflow. {advice}")


def location(file: str, line: int) -> str:
    """Names a line for the author of the code, who does not know the node's directories."""
    deployed = os.environ.get("COFLUX_DEPLOYED")
    if deployed and os.path.isabs(file):
        file = os.path.relpath(os.path.realpath(file), os.path.realpath(deployed))
    return f"{file}, line {line}"


def _top_level_line() -> str:
    """Returns the line of the module or setup function that led to the call, or "" in a thread."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and (caller := frame.f_back) is not None:
        if frame.f_code.co_name == "<module>" or (
            caller.f_globals.get("__name__") == "coflux._runtime._setup"
        ):
            return location(frame.f_code.co_filename, frame.f_lineno)
        frame = caller
    return ""
