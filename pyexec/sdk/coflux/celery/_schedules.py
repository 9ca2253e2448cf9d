"""Turns the entries of beat_schedule into scheduled workflows that send their tasks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from celery import schedules
from celery.beat import BeatLazyFunc
from celery.exceptions import ImproperlyConfigured

from coflux._current import current
from coflux._options import Retries
from coflux.celery import _internals, _messages

# The message property that holds the idempotency key.
KEY = "coflux_key"

_SCHEDULER = "celery.beat:PersistentScheduler"
_CLEANUP = "celery.backend_cleanup"


def define(app: Any, define_workflow: Callable[..., object]) -> None:
    """Defines the workflows that replace beat."""
    for name, entry in entries(app).items():
        options = {"retries": Retries(5, backoff=(1, 30)), **timing(app, name, entry)}
        target = "celery.beat", _messages.target_name(name)
        define_workflow(target, sender(app, entry), priority=9, **options)


def warnings(app: Any) -> Iterator[str]:
    if has_own_scheduler(app):
        yield f"beat_scheduler is {app.conf.beat_scheduler}, so keep running 'celery beat'"


def has_own_scheduler(app: Any) -> bool:
    return bool(app.conf.beat_scheduler.replace("beat.", "beat:") != _SCHEDULER)


def entries(app: Any) -> dict[str, dict[str, Any]]:
    """Returns the entries that the mesh runs. Another scheduler runs all of them itself."""
    if has_own_scheduler(app):
        return {}
    found = dict(app.conf.beat_schedule or {})
    backend = _internals.backend_class(app)
    stores_results = backend.__name__ != "DisabledBackend"
    if found and app.conf.result_expires and stores_results and not backend.supports_autoexpire:
        found.setdefault(_CLEANUP, {"task": _CLEANUP, "schedule": schedules.crontab("0", "4")})
    return found


def timing(app: Any, name: str, entry: dict[str, Any]) -> dict[str, Any]:
    """Returns the options of an entry's workflow."""

    def refusal(problem: str) -> Exception:
        error: Exception = ImproperlyConfigured(f"beat_schedule[{name!r}] {problem}")
        return error

    if entry.get("task") not in app.tasks:
        raise refusal(f"names the task {entry.get('task')!r}, which the application does not have")
    when = schedules.maybe_schedule(entry["schedule"], entry.get("relative", False), app=app)
    options = {"overlap": "allow", "catch_up": "366d"}  # beat always makes up for the last start
    if type(when) not in (schedules.schedule, schedules.crontab):
        raise refusal(f"has a {type(when).__name__} schedule: use an interval or a crontab")
    if when.nowfun is not None:
        raise refusal("has its own clock: remove nowfun, and set timezone")
    if type(when) is schedules.schedule:
        seconds = when.run_every.total_seconds()
        if seconds < 1 or seconds % 1:
            raise refusal(f"runs every {seconds:g} seconds: use a whole number of seconds")
        return {**options, "every": seconds}
    if len(when.day_of_month) < 31 and len(when.day_of_week) < 7:
        raise refusal(
            "restricts both day_of_month and day_of_week, and the mesh would run it if either"
            " matches. Keep one of them, and check the other in the task"
        )
    fields = when.minute, when.hour, when.day_of_month, when.month_of_year, when.day_of_week
    cron = [
        "*" if len(values) == size else ",".join(map(str, sorted(values)))
        for values, size in zip(fields, (60, 24, 31, 12, 7))
    ]
    if deadline := app.conf.get("beat_cron_starting_deadline"):
        options["catch_up"] = deadline
    return {**options, "schedule": " ".join(cron), "timezone": _zone(app)}


def _zone(app: Any) -> str:
    if not app.conf.timezone and not app.conf.enable_utc:
        raise ImproperlyConfigured("beat_schedule would follow each node's time zone: set timezone")
    return str(app.conf.timezone or "UTC")


def sender(app: Any, entry: dict[str, Any]) -> Callable[[], str]:
    """Returns the function of an entry's workflow. All its attempts send the same task."""

    def send() -> str:
        def evaluate(value: object) -> object:
            return value() if isinstance(value, BeatLazyFunc) else value

        args = [*map(evaluate, entry.get("args") or ())]
        kwargs = {name: evaluate(value) for name, value in (entry.get("kwargs") or {}).items()}
        options = {"task_id": str(current().uuid4()), **(entry.get("options") or {})}
        options["headers"] = {**options.get("headers", {}), "celery_beat_task": True}
        options[KEY] = current().idempotency_key
        app.tasks[entry["task"]].apply_async(args, kwargs, **options)
        return str(options["task_id"])

    send.__doc__ = f"Sends the Celery task {entry['task']}, and returns its ID."
    return send
