"""now, sleep and asleep: a clock and timers that survive an interruption of a durable run."""

from __future__ import annotations

import time
from datetime import datetime, timedelta, timezone

from coflux._execution import _context
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._durable._history import History
    from coflux._execution._parts import Function, Link
    from coflux._options import Duration

# A durable workflow releases its process for sleeps of at least this many seconds.
SUSPEND_THRESHOLD = 10.0


def now() -> datetime:
    """Returns the current time in UTC.

    When a durable run resumes, each call returns the same time again.
    """
    history = None
    if not _context.running_inline():
        _context.refuse_inline("use coflux.now() in a thread of its own")
        history = _history("now()")
    microseconds = _context.clock().time_ns() // 1000 if history is None else history.now()
    return datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(microseconds=microseconds)


def sleep(duration: Duration | datetime) -> None:
    """Waits without holding a slot, and continues on the next line.

    When a durable run resumes, it waits only for the remaining time. For a wait of 10 seconds or
    more, a durable workflow releases its process, and is replayed when the wait ends.

    The process is kept while other threads or coroutines are active, and once attempts times calls
    exceeds 100,000. For thousands of iterations, use `continue_as_new` or a schedule.

    duration: how long to wait, such as 30 or "3d", or the datetime to wait until. A naive
        datetime is in local time.
    """
    sleep_until(_wake_time(duration, True)[0])


def sleep_until(end: float) -> None:
    """Waits until the given time, in epoch seconds."""
    if not _context.active():
        while (remaining := end - _context.clock().time()) > 0:
            time.sleep(remaining)
        return
    context = _context.execution()
    if not _context.in_event_loop() and can_resume():
        _suspend_until(end, _context.suspense_timeout_ms.get())
    while (remaining := end - context.process.clock.time()) > 0:
        if not _finish_timer(context.link, _start_timer(context.link, context.function, remaining)):
            break
    if context.function.cleanup is not None:
        context.function.cleanup.after_sleep(end)


async def asleep(duration: Duration | datetime) -> None:
    """Like sleep(), but does not block the event loop.

    The process is released only if all coroutines are sleeping.

    duration: same as in sleep().
    """
    import asyncio

    from coflux._durable import _event_order

    end, name = _wake_time(duration, False)
    if not _context.active():
        return await asyncio.sleep(max(end - _context.clock().time(), 0))
    context, suspense_ms = _context.execution(), _context.suspense_timeout_ms.get()
    with _event_order.waiting() as wait:
        if wait is not None:
            if can_resume():
                wait.wake_at, wait.suspend = end, lambda: _suspend_until(end, suspense_ms)
            wait.set_name(name)
            wait.set_end(end)
        while (remaining := end - _context.clock().time()) > 0:
            request_id = _start_timer(context.link, context.function, remaining)
            await context.link.reply_future(request_id)
            if not _finish_timer(context.link, request_id):
                break
        if context.function.cleanup is not None:
            await context.function.cleanup.after_async_sleep(end, wait)
        if wait is not None:
            await wait.turn()


def _wake_time(duration: Duration | datetime, blocking: bool) -> tuple[float, str]:
    """Returns when a sleep ends, in epoch seconds, and a name that is stable across replays."""
    _context.refuse_inline("sleep durably (time.sleep() and asyncio.sleep() work)")
    if isinstance(duration, datetime):
        return duration.timestamp(), "sleep until"
    if isinstance(duration, timedelta):
        duration = duration.total_seconds()
    if duration is None:
        raise TypeError("sleep() needs a duration, such as 30 or '3d', or a datetime")
    length = milliseconds(
        "duration", max(duration, 0) if isinstance(duration, (int, float)) else duration
    )
    history = _history("sleep()")
    if history is None:
        return _context.clock().time() + length / 1000, ""
    start = history.sleep(length, blocking)
    return start["value"] / 1e6 + length / 1000, f"sleep {start['id']}"


def _start_timer(link: Link, function: Function, seconds: float) -> int:
    # A drain may move a workflow to another node, but not a task, which would repeat its work.
    params = {
        "handles": [],
        "timeout_ms": int(seconds * 1000) + 1,
        "pinned": not function.is_workflow,
    }
    if function.cleanup is not None:
        params["interruptible"] = not function.cleanup.is_cleaning_up()
    return link.start("select", params)


def _finish_timer(link: Link, request_id: int) -> bool:
    """Waits for a timer. Returns False if it was interrupted."""
    try:
        link.finish(request_id)
    except _context.RequestInterrupted:
        return False
    return True


def can_resume() -> bool:
    """Reports whether a replay would return to this point, or to an equivalent one."""
    history = _context.history()
    return history is not None and (
        history.iterations is None or history.iterations.is_safe_to_replay()
    )


def _suspend_until(end: float, suspense_ms: int | None) -> None:
    """Suspends the execution until a time, unless it is better to keep the process."""
    context, remaining = _context.execution(), end - _context.clock().time()
    if (
        context.replay.history is None
        or context.streams.open_count
        or context.function.is_interrupted()
        or not context.replay.history.is_worth_replaying()
    ):
        return
    is_long = (
        context.function.is_workflow and remaining >= SUSPEND_THRESHOLD - 0.5
        if suspense_ms is None
        else remaining > suspense_ms / 1000
    )
    if is_long and context.process.is_only_thread():
        context.waits.suspend(None, int(remaining * 1000) + 1, replays=True)


def _history(caller: str) -> History | None:
    if not _context.active():
        return None
    context = _context.execution()
    if context.replay.no_history_reason:
        raise RuntimeError(f"{caller} cannot be replayed: {context.replay.no_history_reason}")
    return context.replay.history
