"""Every use of Celery's private API. .ci/celery tests it with each supported version."""

from __future__ import annotations

import functools
import multiprocessing.util
import weakref
from collections.abc import Iterator
from typing import Any

from celery import Task, _state, signals
from celery.app import backends, trace
from celery.app.utils import find_app as find_app
from celery.worker import control, state
from celery.worker.request import Request
from kombu.utils.imports import symbol_by_name

_find_class = functools.cache(symbol_by_name)


def prepare_worker(app: Any, hostname: str) -> None:
    """Does what a worker does before it forks its pool."""
    trace.setup_worker_optimizations(app, hostname)


def prepare_process() -> None:
    """Drops inherited connections and makes result.get() raise, as in Celery's own pool."""
    multiprocessing.util._run_after_forkers()  # type: ignore[attr-defined]
    _state._set_task_join_will_block(True)


def backend_class(app: Any) -> Any:
    """Returns the class of the result backend. An instance might connect."""
    return backends.by_url(app.backend_cls or app.conf.result_backend, app.loader)[0]


def receivers(signal: Any) -> Iterator[Any]:
    for _, receiver in signal.receivers:
        function = receiver() if isinstance(receiver, weakref.ReferenceType) else receiver
        if function is not None:
            yield function


def named_senders(signal: Any) -> list[str]:
    """Returns the strings that receivers have been connected with as sender=."""
    return sorted({sender for (_, sender), _ in signal.receivers if isinstance(sender, str)})


def control_commands() -> dict[str, Any]:
    """Returns the function of each remote control command, including Celery's own."""
    return {name: control.Panel.data[name] for name in control.Panel.meta}


def has_own_strategy(task: Any) -> bool:
    overrides = type(task).start_strategy is not Task.start_strategy
    return overrides or task.Strategy != "celery.worker.strategy:default"


def applications() -> list[Any]:
    return list(_state._get_active_apps())


def has_tasks(app: Any) -> bool:
    """Reports whether an application has tasks besides Celery's own. It does not finalize it."""
    if app.main == "default" and not app.set_as_current:  # Celery's fallback for current_app
        return False
    return bool(app._pending) or any(not name.startswith("celery.") for name in app._tasks)


def redis_chord(backend: Any, group: str) -> tuple[list[Any], bool]:
    """Returns the [ID, state, result] of each part that Redis has counted, and whether that is all."""
    parts, added, size = (backend.get_key_for_group(group, end) for end in (".j", ".t", ".s"))
    with backend.client.pipeline() as pipe:
        read = pipe.zrange if backend._chord_zset else pipe.lrange
        parts, added, size = read(parts, 0, -1).get(added).get(size).execute()
    is_complete = size is not None and len(parts) == int(size) + int(added or 0)
    return [backend.decode(part)[1:] for part in parts], is_complete


def new_request(task: Any, message: Any, hostname: str, on_reject: Any) -> Any:
    """Returns the worker's side of a call, which decides what each outcome means."""
    if task.__trace__ is None:
        task.__trace__ = trace.build_tracer(
            task.name, task, task.app.loader, hostname, app=task.app
        )
    request_class = _find_class(task.Request) or Request
    return request_class(
        message,
        app=task.app,
        task=task,
        hostname=hostname,
        on_reject=on_reject,
        utc=task.app.uses_utc_timezone(),
    )


def context(request: Any) -> Any:
    """Returns what the task sees as self.request, for the methods of a result backend."""
    return request._context


def has_chain(request: Any) -> bool:
    """Reports whether other tasks follow. That is much cheaper than context()."""
    return bool(request._payload[2].get("chain") or request.request_dict.get("chain"))


def drop_errbacks(request: Any) -> None:
    """Keeps a second report of a failure from calling errbacks, or from counting in a chord."""
    request._context.errbacks = request._context.chord = request._context.chain = None


def announce_revoked(request: Any, terminated: bool) -> None:
    """Stores the state REVOKED, tells the task's chord, and sends task_revoked."""
    reason, signum = ("terminated", 15) if terminated else ("revoked", None)
    request._announce_revoked(reason, terminated, signum, False)


def is_expired(request: Any) -> bool:
    """Reports whether a task has expired, and then announces that."""
    try:
        return bool(request.expires and request.revoked())
    finally:
        state.revoked.discard(request.id)  # only the mesh remembers revocations


def sync_scheduler(scheduler: Any) -> None:
    """Calls sync(), and restarts the period after which should_sync() is true."""
    scheduler._do_sync()


def all_signals() -> dict[str, Any]:
    return {name: getattr(signals, name) for name in signals.__all__}
