"""Tracks an execution's threads, detects whether they are waiting, and stops them."""

from __future__ import annotations

import asyncio
import contextvars
import ctypes
import enum
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from types import FrameType
from typing import Any, NamedTuple
from unittest import mock

from coflux._base import _platform
from coflux._durable import _asyncio_internals
from coflux._durable._stack import current_frames
from coflux._testing._channel import ThreadChannel, user_frame
from coflux._testing._clock import Clock
from coflux._testing._errors import Killed

# The functions in which a thread waits for another thread, by module and name.
_WAIT_FUNCTIONS = {
    ("threading", "wait"),
    ("threading", "join"),
    ("threading", "_wait_for_tstate_lock"),
    ("concurrent.futures.thread", "_worker"),
    ("multiprocessing.pool", "worker"),
    ("coflux._parallel._map", "_next"),
    ("coflux._parallel._map", "_submit"),
}
# It waits for the node throughout a workflow that may clean up, even while that is working.
_WATCH = "coflux._runtime._stopping._cleanup_watcher", "_watch"
# It waits for a thread that is not alive yet.
_START = "threading", "start"
# An exception at an arbitrary point in these packages could leave a shared lock held or an event
# loop with pending tasks, or be ignored.
_UNINTERRUPTIBLE = "threading concurrent asyncio logging importlib weakref _weakrefset".split()


class Activity(enum.IntEnum):
    """What the threads of an execution are doing. The highest value takes precedence."""

    WAITING = 0  # for the node, or for the timer of an event loop
    TIMED = 1  # like WAITING, but a daemon thread or Coflux is waiting with a real-time timeout
    MIXED = 2  # some threads wait for the node, and others may be working
    BUSY = 3


class Status(NamedTuple):
    activity: Activity
    next_timer: float | None = None  # seconds until the next timer of an event loop


_current: contextvars.ContextVar[Threads | None] = contextvars.ContextVar(
    "coflux_threads", default=None
)


class Threads:
    """The threads and event loops that belong to one execution.

    enter: makes the execution current in the calling thread.
    """

    def __init__(self, channel: ThreadChannel, clock: Clock, enter: Callable[[], object]) -> None:
        self._channel, self.clock, self._enter = channel, clock, enter
        self.started: list[threading.Thread] = []  # the main thread comes first
        self.pools: weakref.WeakSet[ThreadPoolExecutor] = weakref.WeakSet()
        self.pool_threads: set[threading.Thread] = set()  # pool threads running its work items
        self.loops: list[asyncio.BaseEventLoop] = []
        self.internal: set[threading.Thread] = set()  # Coflux's own daemon threads
        self._interrupted: set[int] = set()

    def survives_kill(self, thread: threading.Thread) -> bool:
        """Reports whether a thread survives a kill, because a library may depend on it."""
        return (
            thread.daemon
            and thread is not self.started[0]
            and thread not in self.internal
            and thread not in self.pool_threads
        )

    def has_released(self, thread: threading.Thread) -> bool:
        """Reports whether a thread no longer belongs to the execution."""
        return self._channel.killed and self.survives_kill(thread)

    def run(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Calls a function as part of the execution."""

        def call() -> Any:
            _current.set(self)
            self._enter()
            if not self.survives_kill(threading.current_thread()):
                self._channel.raise_if_killed()
            return function(*args, **kwargs)

        return contextvars.copy_context().run(call)

    def secondary_threads(self) -> list[threading.Thread]:
        """Returns the live threads except the main one."""
        pooled = {thread for pool in list(self.pools) for thread in list(pool._threads)}
        pooled |= self.pool_threads  # a pool lists a thread only after it has started
        return [thread for thread in (*self.started[1:], *pooled) if thread.is_alive()]

    def status(self, frames: dict[int, FrameType]) -> Status:
        """Returns what the threads are doing, given the result of current_frames()."""
        idents = [thread.ident or 0 for thread in list(self.internal)]
        watchers = {ident for ident in idents if _is_inside(_WATCH, frames.get(ident))}
        expects_message = self._channel.expects_message(watchers)
        activity, timers = Activity.WAITING, []
        for thread in (self.started[0], *self.secondary_threads()):
            if thread.ident in self._channel.waiting:
                continue
            frame = frames.get(thread.ident or 0)
            if frame is None or _is_inside(_START, frame):
                return Status(Activity.BUSY)
            loop = _asyncio_internals.selecting_loop(frame)
            if loop is None and _function(frame) not in _WAIT_FUNCTIONS:
                activity = Activity.MIXED
            elif not _is_asleep(thread) or loop and _asyncio_internals.has_ready_callbacks(loop):
                return Status(Activity.BUSY)  # it has been woken
            elif loop is None:
                if frame.f_locals.get("timeout") not in (None, -1):
                    is_background = self.survives_kill(thread) or _is_called_by_coflux(frame)
                    activity = max(activity, Activity.TIMED if is_background else Activity.MIXED)
            elif _asyncio_internals.has_sockets(loop):
                activity = Activity.MIXED
            else:
                now = loop.time()
                timers += [when - now for when in _asyncio_internals.timer_deadlines(loop)]
        if not expects_message and (activity == Activity.MIXED or not timers):
            return Status(Activity.BUSY)
        return Status(activity, min(timers, default=None))

    def is_main_asleep(self) -> bool:
        return _is_asleep(self.started[0])

    def location(self) -> str | None:
        """Returns the file and line of the user's code that the main thread is running."""
        frame = user_frame(current_frames().get(self.started[0].ident or 0))
        return None if frame is None else f"{frame.f_code.co_filename}:{frame.f_lineno}"

    def wake_loops(self) -> None:
        """Makes the event loops check their timers, or stop if the execution is killed."""
        self.loops[:] = [loop for loop in self.loops if not loop.is_closed()]
        released = {thread.ident for thread in self.started if self.has_released(thread)}
        for loop in list(self.loops):
            if vars(loop)["_thread_id"] in released - {None}:
                continue
            if self._channel.killed:
                loop.set_exception_handler(lambda loop, context: None)
            try:
                loop.call_soon_threadsafe(self._leave_loop_if_killed)
            except RuntimeError:
                pass  # it has just been closed
            except AttributeError:
                pass  # it is still being created, and will find the callback when it starts

    def _leave_loop_if_killed(self) -> None:
        thread = threading.current_thread()
        if thread.ident not in self._channel.unwinding and not self.survives_kill(thread):
            self._channel.raise_if_killed()

    def interrupt(self) -> bool:
        """Raises Killed in the threads that run the user's code. Reports whether any remain.

        A thread that is in a system call gets the exception when the call returns. Daemon threads
        are left alone, because libraries keep them for the lifetime of the process.
        """
        threads = [self.started[0], *(t for t in self.started[1:] if not t.daemon)]
        alive = [thread for thread in (*threads, *list(self.pool_threads)) if thread.is_alive()]
        for thread in alive:
            ident = thread.ident or 0
            frame = current_frames().get(ident)
            if frame is None or ident in self._channel.unwinding or ident in self._interrupted:
                continue
            if _is_interruptible(frame):
                self._interrupted.add(ident)
                ctypes.pythonapi.PyThreadState_SetAsyncExc(
                    ctypes.c_ulong(ident), ctypes.py_object(self._channel.error)
                )
        return bool(alive)


def _function(frame: FrameType) -> tuple[str, str]:
    return str(frame.f_globals.get("__name__")), frame.f_code.co_name


def _is_inside(function: tuple[str, str], frame: FrameType | None) -> bool:
    while frame is not None and _function(frame) != function:
        frame = frame.f_back
    return frame is not None


def _package(frame: FrameType) -> str:
    return _function(frame)[0].partition(".")[0]


def _is_called_by_coflux(top: FrameType) -> bool:
    """Reports whether a wait comes from Coflux rather than from user code."""
    frame: FrameType | None = top
    while frame is not None and _package(frame) in sys.stdlib_module_names:
        frame = frame.f_back
    return frame is not None and _package(frame) == "coflux" and _function(frame)[0] != __name__


def _is_interruptible(top: FrameType) -> bool:
    """Reports whether a thread is running user code, or standard library code on its behalf."""
    is_blocked = _function(top) in _WAIT_FUNCTIONS  # a wait cleans up after an exception
    frame: FrameType | None = top
    while frame is not None and _package(frame) in sys.stdlib_module_names:
        if _package(frame) in _UNINTERRUPTIBLE and not is_blocked:
            return False
        frame = frame.f_back
    return frame is not None and _package(frame) not in ("coflux", "_pytest")


def _is_asleep(thread: threading.Thread) -> bool:
    """Reports whether the thread is blocked in the kernel. Frames do not show pending wakeups."""
    return _platform.is_thread_asleep(thread.native_id or 0)


def _owner() -> Threads | None:
    """Returns the threads of the execution that the calling thread belongs to."""
    owner = _current.get()
    return None if owner is None or owner.has_released(threading.current_thread()) else owner


@contextmanager
def propagate_ownership() -> Iterator[None]:
    """Assigns new threads, pool items and event loops to the execution that starts them."""
    start, submit = threading.Thread.start, ThreadPoolExecutor.submit
    create_loop = asyncio.BaseEventLoop.__init__

    def start_in_execution(thread: threading.Thread) -> None:
        owner, run = _owner(), thread.run
        if owner is not None:

            def run_in_execution() -> None:
                try:
                    owner.run(run)
                except Killed:
                    pass

            if sys._getframe(1).f_globals.get("__name__") != "concurrent.futures.thread":
                vars(thread)["run"] = run_in_execution
                owner.started.append(thread)
            _platform.inherit_directory(thread)
        start(thread)

    # A pool may outlive an execution, so its items have owners, and its threads do not.
    def submit_in_execution(
        pool: ThreadPoolExecutor, fn: Callable[..., Any], /, *args: Any, **kwargs: Any
    ) -> Future[Any]:
        owner = _owner()
        if owner is None:
            return submit(pool, fn, *args, **kwargs)

        def run_item() -> Any:
            owner.pool_threads.add(threading.current_thread())
            try:
                return owner.run(fn, *args, **kwargs)
            finally:
                owner.pool_threads.discard(threading.current_thread())

        owner.pools.add(pool)
        return submit(pool, run_item)

    def create_loop_in_execution(loop: asyncio.BaseEventLoop) -> None:
        create_loop(loop)
        if (owner := _owner()) is not None:
            vars(loop)["time"] = owner.clock.monotonic
            owner.loops.append(loop)

    with (
        mock.patch.object(threading.Thread, "start", start_in_execution),
        mock.patch.object(ThreadPoolExecutor, "submit", submit_in_execution),
        mock.patch.object(asyncio.BaseEventLoop, "__init__", create_loop_in_execution),
    ):
        yield
