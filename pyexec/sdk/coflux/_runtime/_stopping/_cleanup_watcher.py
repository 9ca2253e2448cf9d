"""Interrupts a workflow that reaches no wait, because it is busy or blocked in its own code."""

from __future__ import annotations

import sys
import threading
import time
from contextlib import suppress
from types import FrameType
from typing import TYPE_CHECKING, Any

from coflux._base import _platform
from coflux._channel import Disconnected
from coflux._durable._stack import auxiliary_modules, stack
from coflux._errors import Interrupted
from coflux._execution import _context
from coflux._execution._cleanup import Cleanup, is_internal, line_name
from coflux._execution._point import LINES
from coflux._runtime._stopping import _greenlets, _interrupt, _unwind_stdlib

if TYPE_CHECKING:
    from coflux._base._job import Job
    from coflux._execution._interfaces import Parts

# Seconds in which the function may still reach a wait, where a replay finds it exactly.
_WAIT_TIMEOUT = 1.0
_POLL_INTERVAL = 0.05
# Seconds in which a short workflow reads its own replies, instead of getting them from the watcher.
_START_DELAY = 0.2

auxiliary_modules.add(__name__)


def begin(context: Parts, timeout_ms: int, job: Job, is_default: bool) -> None:
    """Attaches a Cleanup to the context. Call it before the History counts the threads."""
    context.function.cleanup = Cleanup(context, timeout_ms, job.history or {}, is_default)
    _Watcher(context, context.function.cleanup, job.grace_ms / 1000).start()


class _Watcher:
    def __init__(self, context: Parts, cleanup: Cleanup, grace: float) -> None:
        self._context, self._cleanup, self._grace = context, cleanup, grace
        self._is_resumed = cleanup.interruption is not None  # it was interrupted before it started
        self._signal = 0

    def start(self) -> None:
        if threading.current_thread() is threading.main_thread():  # it is not under pytest
            self._signal = _interrupt.CLEANUP
            _platform.handle_signal(self._signal, self._on_signal)
            if any(name.startswith(LINES) for name in self._cleanup.point.recorded):
                sys.settrace(self._trace)
        (starting := threading.Lock()).acquire()
        self._context.process.start_thread(self._watch, starting)
        starting.acquire()

    def _watch(self, starting: threading.Lock) -> None:
        context, cleanup = self._context, self._cleanup
        starting.release()
        if self._signal and not self._is_resumed:
            time.sleep(_START_DELAY)
        with suppress(Disconnected, Interrupted):
            context.channel.read_until(lambda: cleanup.interruption is not None)
            since, pause = time.monotonic(), threading.Event()
            while not cleanup.callers.main_interrupted and not context.link.finished:
                if cleanup.callers.shields:
                    since = time.monotonic()
                elif cleanup.is_running and time.monotonic() - since >= self._delay():
                    self._interrupt()
                pause.wait(_POLL_INTERVAL)
                context.channel.read_until(lambda: True)  # raises if the execution has been ended
            context.channel.drain()  # the number of threads must not change

    def _delay(self) -> float:
        """Returns the seconds until the interruption. A replay needs time to reach its position."""
        cleanup, longest = self._cleanup, self._cleanup.timeout_ms / 2000
        if not cleanup.point.has_caught_up() or cleanup.callers.has_interrupted_threads():
            return longest
        if self._is_resumed:
            return 0 if line_name(cleanup.main_frames()) in cleanup.point.recorded else longest
        return min(_WAIT_TIMEOUT, longest)

    def _interrupt(self) -> None:
        if (task := self._cleanup.callers.main_task) is not None:
            with suppress(RuntimeError):  # the loop has just been closed
                task.get_loop().call_soon_threadsafe(self._cleanup.cancel_main)
        elif self._signal:
            _platform.signal_thread(self._context.process.main_thread, self._signal)

    def _trace(self, frame: FrameType, event: str, _: object) -> Any:
        """Interrupts a replay at the recorded line, whose code must not run again."""
        cleanup, callers = self._cleanup, self._cleanup.callers
        if callers.main_interrupted or callers.main_task is not None:
            sys.settrace(None)
            return None
        if not cleanup.is_running or not _is_in_user_code(frame):
            return None
        frames = stack(frame)
        if not frames or frame.f_globals is not frames[-1].f_globals:
            return None
        if event == "line" and cleanup.point.has_caught_up():
            if (name := line_name(frames)) in cleanup.point.recorded:
                raise cleanup.interrupt(name)
        return self._trace

    def _on_signal(self, _: int, frame: FrameType | None) -> None:
        cleanup, frame = self._cleanup, _greenlets.main_frame(frame)
        if not cleanup.is_running or cleanup.callers.is_cleaning_up():
            return
        if (
            step := _context.inline_step.get()
        ) is not None:  # its caller's wait is interrupted next
            if (stop := step.interrupt(frame)) is not None:
                _unwind_stdlib.terminate_subprocess(stack(frame), self._grace)
                _greenlets.throw(stop)
        elif _is_in_user_code(frame):
            _unwind_stdlib.terminate_subprocess(stack(frame), self._grace)
            _greenlets.throw(cleanup.interrupt(line_name(stack(frame))))


def _is_in_user_code(frame: FrameType | None) -> bool:
    """Reports whether the workflow function is running, and is not in a call to this package."""
    top = frame
    while frame is not None and not is_internal(frame):
        frame = frame.f_back
    if frame is None or frame is top:
        return False
    return (frame.f_globals["__name__"], frame.f_code.co_name) == ("coflux._local._invoke", "run")
