"""Finds what a workflow would lose with its process: threads, subprocesses, files and connections."""

from __future__ import annotations

import os
import sys
from _thread import get_ident

from coflux._base import _platform
from coflux._durable._stack import auxiliary_modules, current_frames
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable
    from types import FrameType

    from coflux._base._job import Job
    from coflux._execution._interfaces import Process, Values


# The libraries whose threads do none of the function's work.
_MONITORS = (
    "opentelemetry.sdk.",
    "sentry_sdk.monitor",
    "sentry_sdk.sessions",
    "sentry_sdk.worker",
    "tqdm._monitor",
)


class ProcessState:
    """Compares the process with its state before the function, which a replay gets again."""

    def __init__(self, job: Job, process: Process, values: Values) -> None:
        self._job = job
        self._process = process
        self._values = values
        self._threads = {*current_frames()}
        self._descriptors = _platform.stateful_descriptors()
        self._idle_threads: Callable[[], set[int]] = set

    def watch(self, loop: AbstractEventLoop) -> None:
        """Gives a new loop an executor whose threads count only while it has work."""
        from coflux._durable._default_executor import DefaultExecutor

        loop.set_default_executor(executor := DefaultExecutor(loop))
        self._idle_threads = executor.idle_threads

    def obstacle(self) -> str:
        """Describes something that would be lost, or returns ""."""
        if self._has_threads():
            return "it has other threads"
        if _platform.has_children():
            return "it has a subprocess"
        if self._has_files():
            return "it has files in its working or temporary directory"
        if self._has_descriptors():
            return "it has an open file or connection"
        return ""

    def _has_threads(self) -> bool:
        idle = self._idle_threads()
        if get_ident() != self._process.main_thread or _non_daemons() - idle - {get_ident()}:
            return True
        frames = current_frames()
        started = frames.keys() - self._threads - idle
        return not all(_is_auxiliary(frames[thread]) for thread in started)

    def _has_files(self) -> bool:
        job = self._job
        copy = self._process.project_copy
        if copy is not None and not copy.is_unchanged():
            return True
        directories = [job.temp_dir] if copy is not None else [job.temp_dir, job.working_dir]
        try:
            return any(os.listdir(directory) for directory in directories if directory)
        except OSError:
            return True

    def _has_descriptors(self) -> bool:
        opened = dict(_platform.stateful_descriptors().items() - self._descriptors.items())
        if _context.in_event_loop():
            from coflux._durable import _asyncio_internals

            for fd in _asyncio_internals.own_sockets(sys.modules["asyncio"].get_running_loop()):
                opened.pop(fd, None)
        parent, values = os.path.split(self._values.directory)  # a missing path would be reported
        ignored = ("anon_inode:", "/dev/null", os.path.join(os.path.realpath(parent), values, ""))
        return not all(name.startswith(ignored) for name in opened.values())


def _non_daemons() -> set[int]:
    threading = sys.modules.get("threading")
    return {t.ident for t in threading.enumerate() if not t.daemon} if threading else set()


def _is_auxiliary(frame: FrameType | None) -> bool:
    """Reports whether a thread belongs to Coflux or to a monitoring library."""
    module = ""
    while frame is not None:
        if (module := str(frame.f_globals.get("__name__"))).startswith(_MONITORS):
            return True
        frame = frame.f_back
    return module in auxiliary_modules
