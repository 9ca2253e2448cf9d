"""Finds out which of Kombu's public methods has called the transport.

Kombu connects and declares queues in the same way for a health check as for sending a task. The
former needs a request, and the latter must work without one. Only the stack tells them apart.
"""

from __future__ import annotations

import inspect
from types import FrameType
from typing import Any

_MAX_DEPTH = 12


def _find(module: str, *functions: str) -> FrameType | None:
    frame = inspect.currentframe()
    for _ in range(_MAX_DEPTH):
        if frame is None:
            break
        if frame.f_code.co_name in functions and frame.f_globals.get("__name__") == module:
            return frame
        frame = frame.f_back
    return None


def checks_connection() -> bool:
    """Reports whether the application itself has asked to connect."""
    return _find("kombu.connection", "ensure_connection", "connect") is not None


def opens_channel() -> bool:
    """Reports whether the application itself has called channel() or read default_channel."""
    frame = _find("kombu.connection", "channel", "_establish_connection")
    if frame is None or frame.f_code.co_name != "channel":  # connecting creates a spare channel
        return False
    caller = frame.f_back
    if caller is not None and caller.f_code.co_name == "default_channel":
        caller = caller.f_back
    module = "" if caller is None else caller.f_globals.get("__name__", "")
    return module.partition(".")[0] not in ("kombu", "celery", "coflux")


def ignores_length() -> bool:
    """Reports whether the result of queue_declare() will be discarded."""
    frame = _find("kombu.entity", "declare")
    return frame is not None and not frame.f_locals["self"].on_declared


def retry_policy() -> dict[str, Any]:
    """Returns the retry policy of the message that is being published."""
    frame = _find("kombu.messaging", "publish")
    if frame is None or not frame.f_locals.get("retry"):
        return {"max_retries": 0}
    return frame.f_locals.get("retry_policy") or {}


def producer() -> Any:
    """Returns the producer of the message that is being published, or None."""
    frame = _find("kombu.messaging", "publish")
    return None if frame is None else frame.f_locals["self"]


def is_released_by_group(producer: Any) -> bool:
    """Reports whether a group that is being sent has itself taken this producer from a pool."""
    frame = inspect.currentframe()
    while frame is not None and (caller := frame.f_back) is not None:
        if (
            (frame.f_code.co_name, caller.f_code.co_name) == ("_apply_tasks", "apply_async")
            and frame.f_globals.get("__name__") == "celery.canvas"
            and frame.f_locals.get("producer") is producer
            and caller.f_locals.get("producer", producer) is None
        ):
            return "release" in getattr(producer, "__dict__", ())
        frame = caller
    return False
