"""What a target's options add to its calls. An ordinary task has no stages, and tests for none."""

from __future__ import annotations

import sys

from coflux import _target
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._local import _invoke
from coflux._runtime._executing import _preload
from coflux._runtime._executing._execution import OTEL_SDK

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, TypeAlias

    from coflux._runtime._executing._execution import Context

    Target: TypeAlias = _target.Target[..., Any]
    # Runs just before the function, and receives its arguments.
    Stage: TypeAlias = Callable[[Context, Target, list[Any]], None]

composed: dict[Target, tuple[Stage, ...]] = {}


def compose_all() -> None:
    """Composes the stages of the imported targets. A fork server does this before it forks."""
    if OTEL_SDK in sys.modules:
        from coflux._runtime._monitoring import _spans  # noqa: F401
    composed.update((target, compose(target)) for target in _registry.importable())
    if any(target.cleanup_ms for target in composed):
        _preload.import_isolated(lambda: __import__("coflux._runtime._stopping._cleanup_watcher"))
    if any(target.once and target.kind == "task" for target in composed):
        _preload.import_isolated(_prepare_once)


def _prepare_once() -> None:
    from coflux._effects import _traffic

    _traffic.prepare()


def compose(target: Target) -> tuple[Stage, ...]:
    is_workflow = target.kind == "workflow"
    stages: list[tuple[object, Stage]] = [
        (OTEL_SDK in sys.modules, _start_span),
        (target.options.streams is not None, _set_streams),
        (is_workflow, _mark_workflow),
        (target.once, _claim_key),
        (target.keep_limits is not None, _keep_limits),
        (is_workflow, _begin_cleanup),
        (target.shared_calls, _warn_if_sent),
    ]
    return tuple(stage for applies, stage in stages if applies)


def _start_span(context: Context, target: Target, arguments: list[Any]) -> None:
    context.start_span(target)


def _set_streams(context: Context, target: Target, arguments: list[Any]) -> None:
    assert target.options.streams is not None
    context.streams.settings = context.job.streams or target.options.streams.wire()


def _mark_workflow(context: Context, target: Target, arguments: list[Any]) -> None:
    context.function.is_workflow = True
    context.function.workflow = None if context.job.look else target


def _claim_key(context: Context, target: Target, arguments: list[Any]) -> None:
    if not context.job.look and not context.job.items:
        from coflux import _once

        _once.claim(context, target, arguments)


def _keep_limits(context: Context, target: Target, arguments: list[Any]) -> None:
    if not context.job.look:
        context.link.request("keep_limits", {"keep": target.keep_limits})


def _begin_cleanup(context: Context, target: Target, arguments: list[Any]) -> None:
    if (cleanup_ms := target.cleanup_ms or context.job.cleanup_ms) and not context.job.look:
        from coflux._runtime._stopping import _cleanup_watcher

        _cleanup_watcher.begin(context, cleanup_ms, context.job, target.has_default_cleanup)


def _warn_if_sent(context: Context, target: Target, arguments: list[Any]) -> None:
    if context.job.program is not None:
        context.logs.warn_once(
            f"share_process does not apply to {target.name}, because its code was sent with the"
            " call. Each call uses a slot. To share processes, deploy it"
        )


def check_isolation(context: Context, target: Target, arguments: list[Any]) -> None:
    try:
        from coflux._runtime._isolation._check import Check

        job = context.job
        reports = job.isolation_reports
        if reports is None and job.isolation_dir:
            from coflux._runtime._isolation._reports import Directory

            reports = Directory(job.isolation_dir)
        context.isolation = Check(
            target,
            not job.outside,
            context.logs.warn_about_isolation,
            reports,
            job.execution_id,
        )
    except Exception:  # for example, the task's limits allow no import
        return
    if not context.job.items:
        context.isolation.watch_arguments(arguments)


def wrap(context: Context, target: Target, arguments: list[Any]) -> tuple[Any, ...]:
    """Returns a function and its arguments that make a call, a batch of calls or a trigger poll."""
    if context.job.look:
        from coflux._runtime._executing import _poll

        return _poll.run, context, target
    if context.job.items:
        from coflux._runtime._executing import _batch

        return _batch.run, context, target, *arguments
    call = (_invoke.run, target.fn, *target._unpack(arguments))
    hooked: tuple[Any, ...] = (_context.with_hooks, *call) if _context.call_hooks else call
    return hooked if context.function.cleanup is None else (context.function.cleanup.run, *hooked)
