"""Loads a Celery application as a worker would, and defines a workflow for each of its tasks."""

from __future__ import annotations

import dataclasses
import functools
import inspect
import math
import os
import sys
from collections.abc import Callable
from typing import Any

from celery import Celery, Task, signals
from celery.exceptions import ImproperlyConfigured
from celery.utils.time import rate

from coflux import _target
from coflux._current import current
from coflux._decorators import workflow
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._options import Retries
from coflux.celery import (
    _attempts,
    _beat,
    _bootsteps,
    _checks,
    _chords,
    _internals,
    _messages,
    _pool,
    _process,
    _queues,
    _schedules,
    _transport,
)
from coflux.celery._options import Options


@dataclasses.dataclass(eq=False)
class Worker:
    """What the receivers of its signals get in place of Celery's worker."""

    app: Any
    hostname: str
    pool_cls: str = "prefork"


def run() -> None:
    app = _load()
    options = _checks.options(app)
    _allow_fork(app, options)
    _pool.observe_outcomes()
    _chords.install()
    app.amqp.router, app.producer_pool  # noqa: B018  # so that no fork has to import them
    for name, task in list(app.tasks.items()):
        _define_task(name, task, options)
    _schedules.define(app, functools.partial(_define, app))
    _beat.define(app, options, functools.partial(_define, app))

    def record_cancellation(was_running: bool, args: Any, kwargs: Any, celery: Any) -> None:
        """Stores the state REVOKED for a Celery task whose run was cancelled."""
        _attempts.record_cancellation(app, was_running, [args, kwargs, celery])

    retries = Retries(20, backoff=(1, 600), exponential=True)
    recorder = _define(
        app, ("celery", "record-cancellation"), record_cancellation, retries=retries, priority=9
    )
    recorder._manifest_fields = {"celery_queues": _queues.limits(app, options)}
    _context.setup_warnings += [*_checks.warnings(app), *_queues.warnings(app, options)]


def _load() -> Any:
    if not (name := os.environ.get("CELERY_APP")):
        raise ImproperlyConfigured(
            "CELERY_APP is not set. Set it to what follows 'celery -A', with 'coflux env set"
            " CELERY_APP shop', or in the environment of a node with --repo"
        )
    try:
        app = _internals.find_app(name)
    except ModuleNotFoundError as exc:
        if not f"{name.replace(':', '.')}.".startswith(f"{exc.name}."):
            raise
        raise ImproperlyConfigured(
            f"CELERY_APP is {name}, but the project has no module {exc.name}"
        ) from None
    if not isinstance(app, Celery):
        raise ImproperlyConfigured(f"CELERY_APP is {name}, which is not a Celery application")
    app.set_current()
    django = sys.modules.get("django.conf")
    if (
        os.environ.get("DJANGO_SETTINGS_MODULE")
        or django is not None
        and django.settings.configured
    ):
        from coflux.django import _setup

        _setup.run()
    app.loader.init_worker()
    host = _process.hostname()
    worker = Worker(app, host)
    signals.celeryd_init.send(sender=host, instance=worker, conf=app.conf, options={})
    signals.worker_init.send(sender=worker)
    _context.setup_warnings += _bootsteps.construct(worker)
    _internals.prepare_worker(app, host)
    _process.announce_setup(worker)
    return app


def _allow_fork(app: Any, options: Options) -> None:
    force = (app.conf.broker_transport_options or {}).get("force_fork", False)
    if not isinstance(force, bool):
        raise options.error(f"force_fork must be True or False, not {force!r}")
    _context.force_fork = force
    _context.fork_advice = (
        '. Move that to worker_process_init, or set "force_fork": True in broker_transport_options'
        " to fork anyway, as Celery does"
    )


def _define_task(name: str, task: Any, options: Options) -> None:
    """name is the task's key in the registry: its own name, or an alias."""
    queue = _queues.default_queue(task)
    task.on_replace = functools.partial(_send_replacement, task.on_replace)

    def envelope(task_id: str) -> dict[str, Any]:
        headers = {"id": task_id, "task": task.name}
        return {"headers": headers, "properties": {"priority": task.priority}, "queue": queue}

    def run_task(args: Any = [], kwargs: Any = {}, celery: Any = None) -> object:
        if not _context.active():
            return _attempts.call_directly(task, [args, kwargs, celery or envelope("")])
        celery = envelope(str(current().uuid4())) if celery is None else celery
        return _attempts.Attempt(task, options, [args, kwargs, celery]).run()

    run_task.__doc__, run_task.__annotations__ = inspect.getdoc(task.run), {}
    target = _define(
        task.app,
        _messages.workflow_name(name),
        run_task,
        # Celery counts the retries. The mesh adds an attempt after a loss, a timeout or Retrying.
        retries=Retries(None, backoff=(0.05, 60), exponential=True, when=lambda error: False),
        rate=_rate(task),
        requires=options.requires(queue),
        priority=options.priority(task.priority),
        lease=options.lease,
    )
    target._manifest_fields = {"celery_queue": _messages.label(queue)}
    if task.acks_late:
        target._manifest_fields["acks_late"] = True
    if type(task).__call__ is Task.__call__:  # its own may supply or remove arguments
        target.wrapped_task = "celery", getattr(task, "_orig_run", task.run), 0  # for autoretry_for


def _send_replacement(on_replace: Callable[[Any], object], signature: Any) -> object:
    token = _transport.is_replacement.set(True)
    try:
        return on_replace(signature)
    finally:
        _transport.is_replacement.reset(token)


def _rate(task: Any) -> dict[str, str] | None:
    """Returns a task's rate limit. Its period is short, because Celery spaces the starts evenly."""
    if task.app.conf.worker_disable_rate_limits or not (per_second := rate(task.rate_limit)):
        return None
    # Periods are whole seconds. Use the shortest one that loses at most 5% of the rate.
    seconds = math.ceil(1 / per_second - 1e-6)
    while (count := int(seconds * per_second + 1e-6)) < 0.95 * seconds * per_second:
        seconds += 1
    return {"celery:" + _messages.target_name(task.name): f"{count}/{seconds}s"}


def _define(
    app: Any, name: tuple[str, str], function: Callable[..., Any], **options: Any
) -> _target.Target[..., Any]:
    if _registry.find(*name) is not None:
        raise ImproperlyConfigured(
            f"two tasks, workflows or schedules would have the name {'/'.join(name)}: rename one"
        )
    function.__module__ = name[0]
    max_tasks = app.conf.worker_max_tasks_per_child
    reuse = True if not max_tasks else max_tasks > 1 and max_tasks
    target = workflow(name=name[1], reuse_process=reuse, **options)(function)
    target.process_group = "celery"
    target.has_free_retries = False  # Celery counts its own retries
    _registry.declare(target, name[0])
    return target
