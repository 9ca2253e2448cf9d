"""Prepares an execution of a durable run for recording and replay."""

from __future__ import annotations

import os
import sys

from coflux._code._import_hooks import Watcher
from coflux._durable import _timers
from coflux._durable._history import History
from coflux._execution import _context
from coflux._parameters import unwrapped
from coflux._runtime._executing import _inline

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import ModuleType
    from typing import Any

    from coflux._base._messages import Value
    from coflux._runtime._executing._execution import Context
    from coflux._target import Target

_CHECKS_REPLAY = os.environ.get("COFLUX_REPLAY_CHECK") == "1"

_LOST_VARIABLE = (
    "{} has resumed after the iterations of a loop that its checkpoint had completed, so the"
    " variable {!r} is missing their results. Remove the checkpoint:"
    " a durable workflow reuses its calls without one."
)

_watcher: Watcher | None = None


def begin(context: Context, target: Target[..., Any], data: dict[str, Any]) -> None:
    """Attaches a History to the context. The dict is a protocol.History."""
    context.replay.history = history = History(
        context, data, getattr(unwrapped(target.fn), "__code__", None)
    )
    no_exemption = target.strict and not target.has_old_defaults
    is_declared = history.strict == target.strict and (data.get("no_exemption") or not no_exemption)
    if context.function.is_workflow and not is_declared:
        history.strict = target.strict
        history.flush({"strict": target.strict, "no_exemption": no_exemption})
    if import_values := sys.modules.get("coflux._runtime._importing._import_values"):
        import_values.record(history)
        if context.function.is_workflow:  # a task's values matter only once it makes a call
            history.flush()
    context.keys.reports_key_use = True
    history.watch_blocking()
    # A cache needs the inputs of each call, and sent code is declared with each call.
    if context.job.inline and context.inputs is None and context.calls.send is None:
        context.inline.submit = lambda callee, params: _inline.InlineCall(context, callee, params)
        context.inline.steps = set()
        _context.inline_step.set(None)  # marks the caller's variables, for thread_starter()
    for name in history.lost_variables():
        history.report_problem(_LOST_VARIABLE.format(target.name, name))
    _watch_asyncio()
    if (
        context.function.is_workflow
        and context.process.owns_process
        and not context.job.keeps_process
    ):
        from coflux._durable._release import Releaser

        context.replay.releaser = Releaser(context, history, target)
    if end := history.unfinished_sleep():
        from coflux import _time

        _time.sleep_until(end)


def end(context: Context, target: Target[..., Any], value: object, result: Value) -> None:
    """Handles the result of a function. Under 'coflux dev', it may end the attempt instead."""
    is_checked = _CHECKS_REPLAY and target.strict and context.process.owns_process
    if is_checked and context.replay.history is not None:
        from coflux._runtime._executing import _final_replay

        _final_replay.check(context, context.replay.history, target.name, value, result)


def _watch_asyncio() -> None:
    """Hooks into asyncio before its first timer is set, without importing it."""
    global _watcher
    if _watcher is None:
        _watcher = Watcher(["asyncio"], _hook_timers)


def _hook_timers(_: str, asyncio: ModuleType) -> None:
    """Routes the timers of event loops through _event_order."""
    call_at = _timers.call_at = asyncio.BaseEventLoop.call_at

    def ordered_call_at(
        loop: Any, when: float, callback: Any, *args: Any, context: Any = None
    ) -> Any:
        from coflux._durable import _event_order

        order = None if _context.inline_step.get() else _event_order.get_order(loop)
        return (
            call_at(loop, when, callback, *args, context=context)
            if order is None
            else order.timer(when, callback, args, context)
        )

    asyncio.BaseEventLoop.call_at = ordered_call_at
