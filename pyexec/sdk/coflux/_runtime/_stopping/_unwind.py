"""Unwinds the function of an execution that was cancelled or has timed out."""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import sys
from _thread import start_new_thread
from time import sleep

from coflux._base import _platform
from coflux._durable import _stack
from coflux._errors import Interrupted
from coflux._execution import _context
from coflux._runtime._stopping import _greenlets, _reraise, _shutdown, _unwind_stdlib

TYPE_CHECKING = False

if TYPE_CHECKING:
    from asyncio import Task
    from types import FrameType
    from typing import Any, NoReturn

    from coflux._execution._interfaces import Parts, Process
    from coflux._execution._parts import Function, Telemetry

# An event loop that does not respond for this many seconds is in a blocking call.
_LOOP_TIMEOUT = 0.25

_has_begun = False
_refusal_was_logged = False


def begin(context: Parts, grace: float, frame: FrameType | None, signal: int) -> None:
    """Raises Interrupted from the handler of a signal, or cancels the running coroutine."""
    global _has_begun
    if context.channel.refuse is not None:
        return
    is_repeated, _has_begun = _has_begun, True
    frames = _job_frames(_greenlets.main_frame(frame))
    if not frames:  # the function is not running
        refuse_requests(context)
        if context.streams.open_count:  # the main thread is waiting for the generators
            start_new_thread(finish, (context.process, context.telemetry, None))
            return
        context.process.exit()
    if not is_repeated and (task := _main_task(frames)) is not None:
        task.get_loop().call_soon_threadsafe(_cancel, context, task)
        start_new_thread(_repeat_signal, (context, signal))
        return
    _unwind_stdlib.spare_subprocess(frames, grace / 2)
    _unwind_stdlib.stop_pools()
    refuse_requests(context)
    _reraise.watch(frames, Interrupted)
    if _is_in_trio(frames) and callable(on_ctrl_c := _signal.getsignal(_signal.SIGINT)):
        on_ctrl_c(_signal.SIGINT, frame)  # an exception in trio's own code would skip its tasks
    else:
        _greenlets.throw(Interrupted())


def _is_in_trio(frames: list[FrameType]) -> bool:
    return any(str(frame.f_globals.get("__name__")).startswith("trio.") for frame in frames)


def _job_frames(frame: FrameType | None) -> list[FrameType]:
    """Returns a frame and its callers up to run_job, or [] if that is not among them."""
    frames = []
    while frame is not None:
        frames.append(frame)
        if frame.f_code is _stack.job_code:
            return frames
        frame = frame.f_back
    return []


def _main_task(frames: list[FrameType]) -> Task[Any] | None:
    """Returns the task for which the main thread is running an event loop."""
    if not _context.in_event_loop():
        return None
    import asyncio

    for frame in reversed(frames):  # asyncio has no API for this
        module = str(frame.f_globals.get("__name__"))
        runs_loops = "asyncio" in module or module == "coflux._durable._shared_loop"
        if runs_loops and frame.f_code.co_name in ("run", "run_until_complete"):
            for value in frame.f_locals.values():
                if isinstance(value, asyncio.Task):
                    return value
    return None


def _repeat_signal(context: Parts, signal: int) -> None:
    sleep(_LOOP_TIMEOUT)
    if context.channel.refuse is None:
        _platform.signal_thread(context.process.main_thread, signal)


def _cancel(context: Parts, task: Task[Any]) -> None:
    """Cancels the main task, as asyncio.run does on Ctrl-C."""
    import asyncio

    if context.channel.refuse is not None:
        return
    refuse_requests(context)
    task.cancel()
    _unwind_stdlib.stop_pools()
    _reraise.watch(_job_frames(sys._getframe()), Interrupted)
    for other in asyncio.all_tasks():
        _reraise.watch(_awaiting_frames(other), asyncio.CancelledError, due=other is task)


def _awaiting_frames(task: Task[Any]) -> list[FrameType]:
    """Returns the frames of a suspended task, innermost first."""
    frames: list[FrameType] = []
    coroutine: Any = task.get_coro()
    while frame := getattr(coroutine, "cr_frame", None):
        frames.insert(0, frame)
        coroutine = coroutine.cr_await
    return frames


def refuse_requests(context: Parts) -> None:
    """Makes all requests and waits raise, in every thread."""

    def refuse(method: str) -> NoReturn:
        global _refusal_was_logged
        if method not in ("", "select", "cancel") and not _refusal_was_logged:
            _refusal_was_logged = True
            context.logs.log(4, describe_refusal(context.function), {})
        if _context.in_event_loop():  # Interrupted would stop the loop
            raise sys.modules["asyncio"].CancelledError
        raise Interrupted

    _unwind_stdlib.silence_hooks()
    context.channel.refuse = refuse


def describe_refusal(function: Function) -> str:
    """Returns the warning for a call that is made while the function unwinds."""
    text = "a call was refused, because this execution was cancelled or has timed out"
    if function.is_workflow and function.cleanup is None:
        text += '. To give the workflow time to call tasks then, use @workflow(cleanup="5m")'
    return text


def log_cleanup_error(exc: BaseException | None) -> None:
    if isinstance(exc, Exception):
        from coflux._runtime._reporting import _traceback

        print("the clean-up failed:", _traceback.text(exc), sep="\n", file=sys.stderr)


def finish(process: Process, telemetry: Telemetry, exc: BaseException | None) -> NoReturn:
    """Logs an error of the clean-up, lets the generators of streams close, and exits."""
    try:
        log_cleanup_error(exc)
        for writer in getattr(sys.modules.get("coflux._streams"), "_writers", ()):
            writer.thread.join()
        _shutdown.flush()
        if not _has_begun:  # user code has handled SIGTERM, and may rely on its exit handlers
            if telemetry.span is not None:
                telemetry.span.stop("interrupted")
            _shutdown.exit_process()
    finally:
        process.exit()
