"""Prepares an execution of a durable run for recording and replay."""

from __future__ import annotations

import sys

from coflux._history import History
from coflux._imported import Watcher

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._context import Context
    from coflux._target import Target

_watching = False


def begin(context: Context, target: Target[..., Any], given: dict[str, Any]) -> None:
    """Gives the context its history. given is pyexec.History."""
    if reason := given.get("unavailable"):
        context.no_history = reason
        if target.strict:
            raise RuntimeError(f"strict=True cannot be enforced: {reason}")
        return
    context.history = history = History(context, given)
    if context.is_workflow and history.strict != target.strict:
        history.strict = target.strict
        history.flush({"strict": target.strict})
    _watch_asyncio()
    if end := history.unfinished_sleep():
        from coflux import _time

        _time.sleep_until(end)


def _watch_asyncio() -> None:
    """Hooks into asyncio before its first timer is set, without importing it."""
    global _watching
    if not _watching:
        _watching = True
        _install() if "asyncio" in sys.modules else Watcher(["asyncio"], _install)


def _install(*_: object) -> None:
    from coflux import _event_order

    _event_order.install()
