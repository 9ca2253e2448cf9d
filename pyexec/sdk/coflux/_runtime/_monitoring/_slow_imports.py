"""Finds the slowest import inside a function, which every new process repeats.

An import is timed from its first search for a module to its last. That is a lower bound, but needs
no wrapper that would appear in tracebacks, and costs nothing in a call that imports nothing.
"""

from __future__ import annotations

import os
import sys
from time import monotonic, thread_time  # tests may patch the time module

from coflux._base._package import ROOT, is_user_code
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType
    from typing import TypeAlias

    from coflux._execution._parts import Link, Telemetry

    Site: TypeAlias = tuple[str, str, int]  # the imported module, and the user's file and line
    Clocks: TypeAlias = tuple[float, float]  # wall and CPU time

MIN_CPU_SECONDS = 0.1  # of one import

_started: dict[Site, Clocks] = {}
_searched: set[tuple[Site, str]] = set()  # the imported module and its packages
_seconds: dict[Site, float] = {}  # the duration of each import that is large enough


def note_search(name: str) -> None:
    """Records that Python is searching for a module."""
    context = _context.entered()
    if context is None:
        return
    job = context.job
    if job.reuse or job.shared_calls or job.items > 1 or job.program is not None:
        return  # the process serves many calls, or no fork server can import its code
    site = _find_site(sys._getframe(2))
    if site is None:
        return
    wall, cpu = monotonic(), thread_time()
    if f"{site[0]}.".startswith(f"{name}."):
        if (site, name) in _searched:  # a failed import runs again
            _started[site] = wall, cpu
        _searched.add((site, name))
    started_wall, started_cpu = _started.setdefault(site, (wall, cpu))
    if cpu - started_cpu < MIN_CPU_SECONDS:
        return
    if not _seconds:
        _report_at_end(context.telemetry, context.link)
    _seconds[site] = wall - started_wall


def _find_site(frame: FrameType | None) -> Site | None:
    """Returns the outermost import in progress, unless this package has caused it."""
    outermost = None
    while frame is not None:
        if frame.f_code.co_name == "_find_and_load":
            outermost = frame
        frame = frame.f_back
    if outermost is None:
        return None
    frame = outermost.f_back
    while frame is not None and not frame.f_code.co_filename.startswith(ROOT):
        if is_user_code(frame.f_code.co_filename):
            return str(outermost.f_locals.get("name")), frame.f_code.co_filename, frame.f_lineno
        frame = frame.f_back
    return None


def _report_at_end(telemetry: Telemetry, link: Link) -> None:
    explain = telemetry.explain

    def explain_and_report(exc: BaseException | None) -> None:
        telemetry.explain = explain
        explain(exc)
        seconds = _seconds.copy()  # a thread may still be importing
        module, file, line = max(seconds, key=seconds.__getitem__)
        where = f"{module} ({os.path.basename(file)}, line {line})"
        if exc is None and link.is_connected():  # a failure may have cut a long task short
            link.notify("slow_import", {"import": where, "ms": int(1000 * sum(seconds.values()))})

    telemetry.explain = explain_and_report
