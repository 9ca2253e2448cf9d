"""The workflows of the Django tasks that have been imported. Names are only ever looked up here."""

from __future__ import annotations

import dataclasses
import functools
import math
import os
import sys
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.utils import timezone
from django.utils.module_loading import autodiscover_modules

from coflux import _target
from coflux._base import _package
from coflux._client import _jobs
from coflux._current import current
from coflux._decorators import task as coflux_task
from coflux._decorators import workflow
from coflux._definitions import _registry
from coflux._definitions._table import OPTIONS
from coflux._options import Cache, Defer, tags
from coflux.django import _calls, _options
from coflux.django._config import Config
from coflux.django._runner import Runner


def _reuses_process_by_default(runner: Runner, options: dict[str, Any]) -> bool:
    if any(options.get(name) for name, option in OPTIONS.items() if option.needs_own_process):
        return False
    if _package.OLD_DEFAULTS not in os.environ:
        return True
    from coflux._legacy import defaults

    return not defaults.apply_to_function(runner)


class Entry:
    """A Django task, and the targets that stand for it."""

    def __init__(self, task: Any, config: Config, sender: type) -> None:
        self.task = task
        runner = Runner(task, sender)
        self.signature = runner.signature
        options = {**config.defaults, **_options.declared(task.func)}
        if options.get("schedule") is not None:
            options.setdefault("timezone", settings.TIME_ZONE)
        self._own_tags = tags(options.get("requires"))
        options.update(requires=self._tags(task, config), priority=_priority(task.priority))
        if _reuses_process_by_default(runner, options):
            options.setdefault("reuse_process", True)
        name = task.func.__qualname__.replace(".", "-")
        self.workflow: _target.Target[..., Any] = workflow(name=name, **options)(runner)
        self.workflow.wrapped_task = "django", task.func, int(task.takes_context)
        self._ignore_envelope()
        self.signature.needs_names = bool(
            options.get("cache")
            or options.get("defer")
            or self.workflow.once
            or any("{" in name for name, _ in self.workflow.shared)
        )

        def enqueue(args: list[Any], kwargs: dict[str, Any], envelope: dict[str, Any]) -> str:
            used = _calls.with_overrides(task, envelope)
            call = _calls.Call(args, kwargs, {**envelope, "enqueued_at": _jobs.now_ms()})
            job = self.job(used, used.get_backend().config, call)
            job = dataclasses.replace(job, tenant=envelope.get("tenant", ""))
            return _jobs.start(job, f"enqueue {current().idempotency_key}")

        # A durable run enqueues through this step, so that a replay does not enqueue again.
        enqueue.__module__ = self.workflow.module
        self.enqueue_step = coflux_task(name=f"enqueue-{name}")(enqueue)

    def foreign_backend(self) -> str | None:
        """Returns the backend of a task that only using() has registered, after its import."""
        func = self.task.func
        declared = getattr(sys.modules.get(func.__module__), func.__name__, None)
        if getattr(declared, "func", None) is not func or declared is None:
            return None
        is_served = _registry.find(self.workflow.module, self.workflow.name) is self.workflow
        return None if is_served or declared.backend == self.task.backend else str(declared.backend)

    def _ignore_envelope(self) -> None:
        """Makes cache= and defer= compare only the task's own arguments."""
        options, names = self.workflow.options, self.signature.names
        if (cache := options.cache) is not None and cache.params is None:
            options.cache = Cache(
                cache.max_age,
                params=names,
                namespace=cache.namespace,
                version=cache.version,
                code=cache.code and not self.workflow.has_old_defaults,
            )
        if options.defer is not None and options.defer.params is None:
            options.defer = Defer(params=names)

    def _tags(self, task: Any, config: Config) -> dict[str, list[str]]:
        return {**config.queue_tags(task.queue_name), **self._own_tags}

    def job(self, task: Any, config: Config, call: _calls.Call) -> _jobs.Job:
        """Returns the job for a call of the task, or of a copy that task.using() has made."""
        job = _jobs.Job(self.workflow.module, self.workflow.name, self.signature.pack(call))
        changes: dict[str, Any] = {}
        if task.priority != self.task.priority:
            changes["priority"] = _priority(task.priority)
        if task.queue_name != self.task.queue_name or task.backend != self.task.backend:
            changes["requires"] = self._tags(task, config)
        if task.queue_name != "default":
            changes["labels"] = {"queue": task.queue_name}
        if (start := task.run_after) is not None:
            start = start if timezone.is_aware(start) else timezone.make_aware(start)
            changes["at"] = max(math.ceil(start.timestamp() * 1000), 0)
        return dataclasses.replace(job, **changes)


_by_function: dict[Callable[..., Any], Entry] = {}
_by_name: dict[tuple[str, str], Entry] = {}


def register(task: Any, config: Config, sender: type) -> Entry:
    """Returns the entry of a task's function. The first call, by @task, creates it."""
    if task.func not in _by_function:
        entry = _by_function[task.func] = Entry(task, config, sender)
        _by_name[entry.workflow.module, entry.workflow.name] = entry
    return _by_function[task.func]


def find(module: str, name: str) -> Entry | None:
    if (module, name) not in _by_name:
        _import_tasks()
    return _by_name.get((module, name))


@functools.cache
def _import_tasks() -> None:
    """Imports the modules that setup() does, which a web process may not have needed yet."""
    autodiscover_modules("tasks")


def _priority(priority: int) -> int:
    """Maps -100..100 to 0..9. Only the default maps to the default."""
    return 5 + math.ceil(priority / 25) if priority >= 0 else 5 - math.ceil(-priority / 20)
