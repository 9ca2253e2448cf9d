"""Shuts an executor down after its result, with a grace period for threads and exit handlers."""

from __future__ import annotations

import _thread
import atexit
import os
import sys
import time

from coflux._channel import flush_real_streams
from coflux._runtime._filesystem import _open_files
from coflux._runtime._monitoring import _output

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._base._job import Job
    from coflux._execution._interfaces import Parts
    from coflux._target import Target

# In seconds. A failed execution gets only this long, because the next attempt waits for its exit.
MIN_LINGER = 5.0


def linger(job: Job, started: float, target: Target[..., Any], value: object) -> float:
    """Returns the grace period, in seconds, for threads and exit handlers after the result."""
    if "recurrent" in target.options.flags and value is None:
        return MIN_LINGER  # the next recurrence waits for the exit
    seconds: float = job.linger_ms / 1000 if target.linger is None else target.linger
    if job.timeout_ms:
        seconds = min(seconds, started + job.timeout_ms / 1000 - time.monotonic())
    return max(MIN_LINGER, seconds)


def exit_process(context: Parts | None = None) -> None:
    """Exits as the interpreter would, but skips the slow module teardown.

    With a context, threads that outlive the grace period are named in its log.
    """
    streams = sys.modules.get("coflux._streams")
    if streams is not None and streams._writers:
        running = streams.drain(MIN_LINGER)
        if running and context is not None:
            text = (
                f"the generator of stream {', '.join(running)} was terminated because it was"
                f" still running {MIN_LINGER:.0f} s after its stream closed"
            )
            _output.mark([context.logs.message(4, text, {})])
        if running:
            flush()
            os._exit(0)
    threading = sys.modules.get("threading")
    watchers = (
        0 if context is None or context.function.cleanup is None else 1
    )  # see _cleanup_watcher.py
    if threading is not None and (_thread._count() > watchers or threading._threading_atexits):
        # Without threads or their exit handlers, there is nothing to wait for.
        if context is not None and _thread._count() > watchers:
            try:
                _thread.start_new_thread(_enforce_linger, (context,))
            except RuntimeError:
                pass  # out of threads; the engine kills the process a little later
        threading._shutdown()
    atexit._run_exitfuncs()
    if _open_files.files:
        _open_files.finalize_wrappers()
    flush()
    os._exit(0)


def _enforce_linger(context: Parts) -> None:
    time.sleep(context.ending.linger)
    threading = sys.modules["threading"]
    names = [
        thread.name
        for thread in threading.enumerate()
        if not thread.daemon and thread is not threading.main_thread()
    ]
    running = (
        f"threads that were still running ({', '.join(names)})"
        if names
        else "exit handlers that were still running"
    )
    text = (
        f"{running} were terminated {context.ending.linger:.0f} s after the result: wait for them before"
        " you return, or give them more time with linger="
    )
    context.logs.log(4, text + " in the decorator or the node's --linger", {})
    flush()
    os._exit(0)


def flush() -> None:
    _open_files.flush()
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except Exception:
            pass  # user code may have replaced it with anything
    _output.finish()
    flush_real_streams()
