"""The only module that reads asyncio's private attributes and the variables of its frames.

Any version of Python may change them. The functions that replay uses then return defaults, and
missing() reports the change.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Coroutine
from types import FrameType
from typing import Any

_SLEEP = "asyncio.tasks", "sleep"


def has_ready_callbacks(loop: asyncio.AbstractEventLoop) -> bool:
    return bool(getattr(loop, "_ready", None))


def is_stopping(loop: asyncio.AbstractEventLoop) -> bool:
    """Reports whether the loop's main coroutine has returned."""
    return bool(getattr(loop, "_stopping", False))


def has_sockets(loop: asyncio.AbstractEventLoop) -> bool:
    """Reports whether the loop may be waiting for I/O. It is true if the loop is closed."""
    return _socket_count(loop) != 1  # one socket is the loop's own


def own_sockets(loop: asyncio.AbstractEventLoop) -> list[int]:
    """Returns the descriptors through which other threads wake the loop."""
    return [end.fileno() for name in ("_ssock", "_csock") if (end := getattr(loop, name, None))]


def _socket_count(loop: asyncio.AbstractEventLoop) -> int:
    selector = getattr(loop, "_selector", None)  # None, or without a map, once the loop is closed
    return len(selector and selector.get_map() or ())


def awaited_by(task: asyncio.Future[Any] | None) -> set[int]:
    """Returns the ids of a task and the futures it awaits, also via gather, wait or wait_for."""
    found: set[int] = set()  # hashing a future would change its order (_event_loop.py)
    pending: list[Any] = [task]
    while pending:
        if not asyncio.isfuture(future := pending.pop()) or id(future) in found:
            continue
        found.add(id(future))
        pending += [getattr(future, "_fut_waiter", None), *getattr(future, "_children", ())]
        if isinstance(future, asyncio.Task):
            pending += _wait_arguments(future.get_coro())
    return found


def _wait_arguments(coroutine: Any) -> list[Any]:
    """Returns what a suspended coroutine has passed to asyncio.wait or asyncio.wait_for."""
    arguments: list[Any] = []
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        if _module(frame) == "asyncio.tasks":
            arguments += [frame.f_locals.get("fut"), *frame.f_locals.get("fs", ())]
        coroutine = coroutine.cr_await
    return arguments


def caller_name(frame: FrameType | None) -> str:
    """Returns the name of the function that has called asyncio, or "-" for asyncio's own tasks."""
    while frame is not None and (module := _module(frame)) != "asyncio.events":
        if not module.startswith("asyncio."):
            return frame.f_code.co_name
        frame = frame.f_back
    return "-"


def is_sleep(frame: FrameType | None) -> bool:
    """Reports whether asyncio.sleep has set a timer, given the frame that has called call_at."""
    caller = frame and frame.f_back
    return caller is not None and (_module(caller), caller.f_code.co_name) == _SLEEP


# Only the pytest plugin uses the next two functions.


def selecting_loop(frame: FrameType) -> Any:
    """Returns the event loop that waits for events in this frame, or None."""
    caller = frame.f_back
    if caller is None or (_module(frame), frame.f_code.co_name) != ("selectors", "select"):
        return None
    is_loop = (_module(caller), caller.f_code.co_name) == ("asyncio.base_events", "_run_once")
    return caller.f_locals["self"] if is_loop else None


def timer_deadlines(loop: Any) -> list[float]:
    """Returns when the timers of a loop expire. Any thread may call it."""
    return [timer.when() for timer in list(loop._scheduled) if not timer.cancelled()]


def cancel_timers(loop: asyncio.AbstractEventLoop) -> None:
    for timer in getattr(loop, "_scheduled", ()):
        timer.cancel()


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", ""))


def missing() -> list[str]:
    """Returns the internals that replay needs and cannot read. It must be called in a task."""
    loop = asyncio.get_running_loop()
    checks: dict[str, Callable[[], bool]] = {
        "BaseEventLoop._ready": lambda: _shows_callbacks(loop),
        "BaseEventLoop._stopping": lambda: isinstance(getattr(loop, "_stopping", None), bool),
        "SelectorEventLoop._selector": lambda: (
            not isinstance(loop, asyncio.SelectorEventLoop) or _socket_count(loop) > 0
        ),
        "Task._fut_waiter": lambda: getattr(asyncio.current_task(), "_fut_waiter", False) is None,
        "gather()._children": _shows_children,
        "the variable fs of wait()": lambda: _shows_argument(lambda f: asyncio.tasks.wait([f])),
        "the variable fut of wait_for()": lambda: _shows_argument(
            lambda f: asyncio.tasks.wait_for(f, None)
        ),
        "the frames of asyncio.events": _has_callback_frame,
    }
    return [name for name, check in checks.items() if not _passes(check)]


def _passes(check: Callable[[], bool]) -> bool:
    try:
        return check()
    except Exception:
        return False


def _shows_callbacks(loop: asyncio.AbstractEventLoop) -> bool:
    handle = loop.call_soon(int)
    handle.cancel()
    return any(each is handle for each in reversed(getattr(loop, "_ready", ())))


def _shows_children() -> bool:
    future: asyncio.Future[None] = asyncio.Future()
    return id(future) in awaited_by(asyncio.tasks.gather(future))


def _shows_argument(wait: Callable[[asyncio.Future[None]], Coroutine[Any, Any, object]]) -> bool:
    future: asyncio.Future[None] = asyncio.Future()
    coroutine = wait(future)
    try:
        coroutine.send(None)
        return future in _wait_arguments(coroutine)
    finally:
        coroutine.close()


def _has_callback_frame() -> bool:
    frame: FrameType | None = sys._getframe()
    while frame is not None and _module(frame) != "asyncio.events":
        frame = frame.f_back
    return frame is not None
