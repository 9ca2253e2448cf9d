"""The backend for django.tasks."""

from __future__ import annotations

import dataclasses
import warnings
from collections.abc import Mapping, Sequence
from typing import Any

from django.core import checks
from django.core.exceptions import ImproperlyConfigured

from coflux import _tenants
from coflux._client import _django_tests, _jobs
from coflux._execution import _context
from coflux.django import _api, _calls, _databases, _registry, _transactions
from coflux.django._config import Config

_OTHER_DATABASE = 'Add a backend with "outbox": "{}", and enqueue with task.using(backend=...)'


class Backend(_api.BaseTaskBackend):  # type: ignore[misc]
    """Runs each Django task as a workflow of a mesh.

    Its `OPTIONS` are:

    * `outbox`: True, or the alias of the outbox's database. The default is False.
    * `defaults`: `@options` for all tasks, such as `{"retries": 3}`. A task keeps those of the
      backend that it is declared with, also after `using()`.
    * `queue_tags`: the tags that each queue requires, instead of `queue:NAME`. With
      `{"video": {"gpu": True}, "mail": {}}`, `mail` runs anywhere.
    * `timeout`: the seconds that a request to the mesh may take; by default 5, or 1 with `outbox`.
    * `relay_every`: the seconds between polls of the outbox; by default 10.
    * `address`, `workspace`, `project`, `token`: as for Client.

    The priorities -100 to -1 become 0 to 4, in steps of 20. 0 becomes 5, and 1 to 100 become 6 to
    9, in steps of 25. Search for `label:queue=mail` to list a queue's runs.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        self.config = Config(alias, self.options)
        self._recorder = _api.DummyBackend(alias, params)

    @property
    def results(self) -> list[Any]:
        """The tasks that were enqueued in Django's tests without coflux_mesh, as in DummyBackend."""
        results: list[Any] = self._recorder.results
        return results

    def clear(self) -> None:
        """Empties results."""
        self._recorder.clear()

    def check(self, **kwargs: Any) -> list[Any]:
        try:
            _transactions.check_installed(self.config)
        except ImproperlyConfigured as exc:
            return [checks.Error(str(exc), id="coflux.E001")]
        if _api.is_backport_ignored():
            text = (
                "The project imports django_tasks, but the backend uses django.tasks. So receivers of"
                " its signals are not called, and its exceptions are not the ones raised."
            )
            hint = 'Add "django_tasks" to INSTALLED_APPS.'
            return [checks.Warning(text, hint=hint, id="coflux.W001")]
        return []

    def validate_task(self, task: Any) -> None:
        super().validate_task(task)
        try:
            _registry.register(task, self.config, type(self))
        except (TypeError, ValueError) as exc:
            raise _api.InvalidTask(f"{task.module_path}: {exc}") from None

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        self.validate_task(task)
        _jobs.check_not_forked(task.name)
        entry = _registry.register(task, self.config, type(self))
        if (backend := entry.foreign_backend()) is not None:
            raise _api.InvalidTask(
                f"{task.module_path} is declared with the backend {backend!r}, so nodes do not serve"
                f" it. Declare it with @task(backend={self.alias!r}), and select the other backend"
                " with using() instead"
            )
        if task.backend != entry.task.backend and (defaults := self.options.get("defaults")):
            if defaults != entry.task.get_backend().options.get("defaults"):
                warnings.warn(
                    f"the defaults of the backend {self.alias!r} do not apply to {task.module_path},"
                    f" which is declared with {entry.task.backend!r}: use @options on the task",
                    stacklevel=3,
                )
        args, kwargs = _jobs.as_json(task.name, _api.normalize_json([args, kwargs]))
        envelope = {**_calls.overrides(task, entry.task), "database": _databases.vendor()}
        call = _calls.Call(list(args), dict(kwargs), {**envelope, "enqueued_at": _jobs.now_ms()})
        job = entry.job(task, self.config, call)
        if _django_tests.lack_mesh():
            return self._recorder.enqueue(task, args, kwargs)
        is_durable = _context.active() and _context.execution().replay.durable_run
        if self.config.outbox is not None and (
            _transactions.in_transaction(self.config, _OTHER_DATABASE) or not is_durable
        ):
            return self._write_to_outbox(task, job, call)
        if is_durable:
            if tenant := _tenants.current():  # the step runs in another process
                envelope["tenant"] = tenant
            run_id = entry.enqueue_step(call.args, call.kwargs, envelope)
        elif _context.active():
            run_id = _jobs.start(job)
        else:
            run_id = _jobs.submit(self.config.client(), job)
        result = _calls.new_result(task, run_id, call)
        _api.signals.task_enqueued.send(type(self), task_result=result)
        return result

    def _write_to_outbox(self, task: Any, job: _jobs.Job, call: _calls.Call) -> Any:
        result = _calls.new_result(task, _jobs.new_id(), call)
        *arguments, envelope = job.arguments
        job = dataclasses.replace(job, arguments=[*arguments, {**envelope, "id": result.id}])

        def committed(run_id: str | None) -> None:
            from coflux.django import _results

            if run_id:
                _results.remember(result.id, run_id)
            _api.signals.task_enqueued.send_robust(type(self), task_result=result)

        _transactions.enqueue(self.config, job, result.id, committed)
        return result

    def get_result(self, result_id: str) -> Any:
        from coflux.django import _results

        if _django_tests.lack_mesh():
            return self._recorder.get_result(result_id)
        return _results.fetch(self.config, str(result_id))


def _system_checks() -> list[str]:
    """Returns the messages of our system checks, which otherwise only manage.py would show."""
    try:
        backends = _api.tasks.task_backends.all()
    except Exception:  # the settings are invalid, which fails the import or the backend's first use
        return []
    return [
        f"{message.id}: {message.msg} {message.hint or ''}".strip()
        for backend in backends
        if isinstance(backend, Backend)
        for message in backend.check()
        if not message.is_silenced()
    ]


_context.setup_checks.append(_system_checks)
