"""Finds the call that blocks the event loop of a shared process."""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from collections.abc import Collection
from types import FrameType
from typing import Any

from coflux._base import _platform
from coflux._base._package import ROOT
from coflux._durable._stack import current_frames
from coflux._runtime._shared_processes._shared_call import SharedCall
from coflux._runtime._shared_processes._shared_tasks import owner
from coflux._runtime._stopping import _interrupt

# The loop is sampled at this interval, in seconds. It is blocked if that many samples in a row find
# the same step of an asyncio task. Unlike a duration, a count does not grow on an overloaded machine.
_INTERVAL, _SAMPLES = 0.05, 5
_MAX_REMEMBERED = 10_000  # warnings

_WARNING = (
    "{}, line {} has blocked the event loop for {:.1f} s or more, and with share_process every other"
    " call in it. Use an async library there, or `await asyncio.to_thread(...)`"
)

# After this many samples without an iteration of the loop, each run in the process logs the loop's
# status. `coflux why` reads those lines (node/api/runs/blocked_loops.go).
_STATUS_SAMPLES = 40
_BLOCKED = "the shared event loop is blocked by step {} at {}, line {}"
_RESUMED = "the shared event loop is running again"


class Watchdog:
    """calls is a live view of the calls in the process."""

    def __init__(self, loop: asyncio.AbstractEventLoop, calls: Collection[SharedCall]) -> None:
        self._loop, self._calls = loop, calls
        self._stalled = 0  # the number of samples since the last ping
        self._notified: dict[str, SharedCall] = {}  # the calls that have logged _BLOCKED, by run
        self._loop_thread = threading.get_ident()
        self._has_calls = threading.Event()
        self._is_pinged = False  # the loop has yet to run _pong
        self._blocker: asyncio.Task[Any] | None = None  # to be interrupted
        self._warned: set[tuple[str, str, int]] = set()  # runs, files and lines
        _platform.handle_signal(_interrupt.UNWIND, self._interrupt)

    def wake(self) -> None:
        self._has_calls.set()

    def run(self) -> None:
        previous, samples = None, 0
        while True:
            self._has_calls.clear()
            if not self._calls:
                self._has_calls.wait()
            if not self._is_pinged:
                self._is_pinged, samples, self._stalled = True, 0, 0
                while self._notified:
                    _log_status(self._notified.popitem()[1], _RESUMED)
                self._loop.call_soon_threadsafe(self._pong)
            started, cpu_time = time.monotonic(), time.process_time()
            time.sleep(_INTERVAL)
            # This thread cannot take samples while native code holds the interpreter lock.
            missed = min(time.monotonic() - started, time.process_time() - cpu_time) // _INTERVAL
            task = asyncio.current_task(self._loop)
            is_same = task is previous and self._is_pinged
            previous, samples = task, (samples if is_same else 0) + max(int(missed), 1)
            self._stalled += max(int(missed), 1)
            if task is not None and samples >= _SAMPLES:
                self._report(task)

    def _pong(self) -> None:
        self._is_pinged = False

    def _report(self, task: asyncio.Task[Any]) -> None:
        call, frame = owner(task), _user_frame(current_frames().get(self._loop_thread))
        if not isinstance(call, SharedCall) or frame is None:
            return
        key = call.execution_id.partition(":")[0], frame.f_code.co_filename, frame.f_lineno
        if key not in self._warned:
            if len(self._warned) == _MAX_REMEMBERED:
                self._warned.clear()
            self._warned.add(key)
            seconds = (_SAMPLES - 1) * _INTERVAL
            call.logs.log(4, _WARNING.format(key[1].rpartition("/")[2], key[2], seconds), {})
        if self._stalled >= _STATUS_SAMPLES:
            step = call.execution_id.rpartition(":")[0]
            self._notify_runs(_BLOCKED.format(step, key[1].rpartition("/")[2], key[2]))
        if call.channel.killed and not call.was_interrupted:
            call.was_interrupted, self._blocker = True, task
            _platform.signal_thread(self._loop_thread, _interrupt.UNWIND)

    def _notify_runs(self, status: str) -> None:
        for call in list(self._calls):
            run = call.execution_id.partition(":")[0]
            if _is_live(call) and not (run in self._notified and _is_live(self._notified[run])):
                self._notified[run] = call
                _log_status(call, status)

    def _interrupt(self, number: int, frame: FrameType | None) -> None:
        """Unwinds a cancelled call that does not reach an await."""
        task, self._blocker = self._blocker, None
        if task is not None and task is asyncio.current_task(self._loop) and _user_frame(frame):
            if frame is not None and not frame.f_code.co_filename.startswith(ROOT):
                raise asyncio.CancelledError


def _is_live(call: SharedCall) -> bool:
    return not call.channel.closed


def _log_status(call: SharedCall, status: str) -> None:
    if _is_live(call):
        call.link.notify("log", call.logs.message(2, status, {}))


def _user_frame(frame: FrameType | None) -> FrameType | None:
    """Returns the innermost frame of the project, or else of a library. An import has none."""
    own = library = None
    while frame is not None:
        package, path = (
            str(frame.f_globals.get("__name__")).partition(".")[0],
            frame.f_code.co_filename,
        )
        if path.startswith("<frozen importlib"):
            return None  # it happens once in each process
        if package == "coflux" or package in sys.stdlib_module_names:
            pass
        elif "-packages/" in path:
            library = library or frame
        elif not path.startswith("<"):
            own = own or frame
        frame = frame.f_back
    return own or library
