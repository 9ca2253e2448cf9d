"""Turns the entries of beat_schedule into scheduled workflows that send their tasks."""

from __future__ import annotations

import contextlib
import sys
import traceback
from collections.abc import Callable, Iterator
from datetime import timedelta, timezone
from typing import Any

from celery import beat, schedules
from celery.app import defaults
from celery.exceptions import ImproperlyConfigured

from coflux._current import current
from coflux._options import Retries
from coflux._schedules import peek_scheduled_time
from coflux.celery import _internals, _messages

# The message property that holds the idempotency key.
KEY = "coflux_key"

_SCHEDULER = "celery.beat:PersistentScheduler"
_CLEANUP = "celery.backend_cleanup"
_ENTRY_KEYS = ("task", "schedule", "args", "kwargs", "options", "relative")
_HOUR, _DAY = 3600, 86400
_OPTION = 'add "beat": True to broker_transport_options'


class MeshService(beat.Service):  # type: ignore[misc]
    """The sender of beat_init when the mesh runs the application's scheduler."""


def define(app: Any, define_workflow: Callable[..., object]) -> None:
    """Defines the workflows that replace beat."""
    for name, entry in entries(app).items():
        options = {"retries": Retries(5, backoff=(1, 30)), **timing(app, name, entry)}
        target = "celery.beat", _messages.target_name(name)
        define_workflow(target, sender(app, name, entry), priority=9, **options)


def warnings(app: Any) -> Iterator[str]:
    if not has_own_scheduler(app):
        for library, scheduler in _unused_schedulers(app):
            yield (
                f"{library} is set up, but beat_scheduler does not name it, so the mesh does not run"
                f' its entries. Set beat_scheduler = "{scheduler}", and {_OPTION}'
            )
    elif not runs_own_scheduler(app):
        yield (
            f"beat_scheduler is {app.conf.beat_scheduler}, so keep running 'celery beat'. To run it"
            f" on the mesh instead, {_OPTION}"
        )
    for name, entry in entries(app).items():
        for key in entry:
            if key not in _ENTRY_KEYS and key != "name":  # beat replaces the name too
                yield (
                    f"beat_schedule[{name!r}] has {key!r}, which has no effect. An entry takes"
                    f" {', '.join(_ENTRY_KEYS)}"
                )
        every = timing(app, name, entry).get("every", 0)
        if every >= _HOUR and _schedule(app, entry).relative and _zone(app) != "UTC":
            yield (
                f"beat_schedule[{name!r}] is relative, but its interval counts from midnight UTC."
                " For local times, use a crontab"
            )


def _unused_schedulers(app: Any) -> Iterator[tuple[str, str]]:
    """Yields the libraries that 'celery beat --scheduler' may have selected, with their classes."""
    if "django_celery_beat.models" in sys.modules:
        yield "django-celery-beat", "django_celery_beat.schedulers:DatabaseScheduler"
    if any("redbeat_" in name for name in _explicit_settings(app)):
        yield "RedBeat", "redbeat.RedBeatScheduler"


def _explicit_settings(app: Any) -> list[str]:
    """Returns their names in lower case, with any prefix."""
    return [str(name).lower() for name in app.conf.without_defaults()]


def applied(app: Any) -> set[str]:
    """Returns the settings and signals that take effect because of the application's scheduler."""
    if not has_own_scheduler(app):
        return set()
    if runs_own_scheduler(app):
        return {"beat_init", "beat_max_loop_interval"}
    return {"beat_init", *(name for name in defaults.DEFAULTS if name.startswith("beat_"))}


def has_own_scheduler(app: Any) -> bool:
    given = app.conf.beat_scheduler
    is_default = str(given).replace("beat.", "beat:") == _SCHEDULER
    return not is_default and given is not beat.PersistentScheduler


def runs_own_scheduler(app: Any) -> bool:
    """Reports whether the mesh runs beat_scheduler."""
    value = (app.conf.broker_transport_options or {}).get("beat", False)
    if not isinstance(value, bool):
        raise ImproperlyConfigured(
            f"broker_transport_options: beat must be True or False, not {value!r}"
        )
    return value


def second_beat(app: Any) -> str:
    """Returns why 'celery beat' must not run, or "" if it may."""
    if runs_own_scheduler(app):
        return (
            "The mesh runs beat_scheduler, so 'celery beat' would send each task twice. Stop it, or"
            ' remove "beat" from broker_transport_options and deploy.'
        )
    if app.conf.beat_schedule and not has_own_scheduler(app):
        return (
            "The mesh runs beat_schedule, so 'celery beat' would send each task twice. To keep"
            " another scheduler, such as django-celery-beat, name it in the setting beat_scheduler."
        )
    return ""


def calling_service() -> Any:
    """Returns the service of the 'celery beat' that has led to this call, or None."""
    for frame, _ in traceback.walk_stack(None):
        if frame.f_globals is vars(beat) and isinstance(frame.f_locals.get("self"), beat.Service):
            return frame.f_locals["self"]
    return None


def entries(app: Any) -> dict[str, dict[str, Any]]:
    """Returns the entries that the mesh runs. Another scheduler runs all of them itself."""
    if has_own_scheduler(app):
        return {}
    found = dict(app.conf.beat_schedule or {})
    backend = _internals.backend_class(app)
    stores_results = backend.__name__ != "DisabledBackend"
    if app.conf.result_expires and stores_results and not backend.supports_autoexpire:
        # Without either, the application has probably never run beat, and so keeps its results.
        if found or any(name.endswith("result_expires") for name in _explicit_settings(app)):
            found.setdefault(_CLEANUP, {"task": _CLEANUP, "schedule": schedules.crontab("0", "4")})
    return found


def _schedule(app: Any, entry: dict[str, Any]) -> Any:
    return schedules.maybe_schedule(entry["schedule"], entry.get("relative", False), app=app)


def timing(app: Any, name: str, entry: dict[str, Any]) -> dict[str, Any]:
    """Returns the options of an entry's workflow."""

    def refusal(problem: str) -> Exception:
        error: Exception = ImproperlyConfigured(f"beat_schedule[{name!r}] {problem}")
        return error

    if entry.get("task") not in app.tasks:
        raise refusal(f"names the task {entry.get('task')!r}, which the application does not have")
    when = _schedule(app, entry)
    options = {"overlap": "allow", "catch_up": "366d"}  # beat always makes up for the last start
    if type(when) not in (schedules.schedule, schedules.crontab):
        raise refusal(f"has a {type(when).__name__} schedule: use an interval or a crontab")
    if when.nowfun is not None:
        raise refusal("has its own clock: remove nowfun, and set timezone")
    if type(when) is schedules.schedule:
        seconds = when.run_every.total_seconds()
        if seconds < 1 or seconds % 1:
            raise refusal(f"runs every {seconds:g} seconds: use a whole number of seconds")
        return {
            **options,
            **(_relative(app, int(seconds)) if when.relative else {"every": seconds}),
        }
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


def _relative(app: Any, seconds: int) -> dict[str, Any]:
    """Returns the timing of an interval that beat rounds down to a local day, hour or minute."""
    unit = next(unit for unit in (_DAY, _HOUR, 60, 1) if seconds >= unit)
    seconds -= seconds % unit
    if unit == _HOUR and _DAY % seconds == 0:
        cron = f"0 */{seconds // _HOUR} * * *"
    elif seconds == _DAY:
        cron = "0 0 * * *"
    else:
        return {"every": seconds}
    return {"schedule": cron, "timezone": _zone(app)}


def _zone(app: Any) -> str:
    if not app.conf.timezone and not app.conf.enable_utc:
        raise ImproperlyConfigured("beat_schedule would follow each node's time zone: set timezone")
    return str(app.conf.timezone or "UTC")


class _Sender(beat.Scheduler):  # type: ignore[misc]
    """Sends an entry through apply_entry(), which monitoring libraries instrument."""

    _error: BaseException | None = None

    def send(self, entry: Any) -> None:
        # Sentry marks its current scope as that of beat, but this process also runs tasks.
        with getattr(sys.modules.get("sentry_sdk"), "isolation_scope", contextlib.nullcontext)():
            self.apply_entry(entry)
        if self._error is not None:
            raise self._error

    def apply_async(self, *args: Any, **kwargs: Any) -> None:
        try:
            super().apply_async(*args, **kwargs)
        except Exception as exc:  # apply_entry() would only log it
            self._error = exc.__context__ or exc


def _times(task: Any, options: dict[str, Any]) -> dict[str, Any]:
    """Returns the options that count from the scheduled time, because the sender may be late."""
    times: dict[str, Any] = {}
    if (start := peek_scheduled_time()) is not None:
        start = start.astimezone(timezone.utc)
        if isinstance(expires := options.get("expires", task.expires), (int, float)):
            times.update(expires=start + timedelta(seconds=expires))
        if countdown := options.get("countdown"):
            times.update(countdown=None, eta=start + timedelta(seconds=countdown))
    return times


def sender(app: Any, name: str, entry: dict[str, Any]) -> Callable[[], str]:
    """Returns the function of an entry's workflow. All its attempts send the same task."""

    def send() -> str:
        options = {"task_id": str(current().uuid4()), **(entry.get("options") or {})}
        options["headers"] = {**options.get("headers", {}), "celery_beat_task": True}
        options[KEY] = current().idempotency_key
        options.update(_times(app.tasks[entry["task"]], options))
        fields = {field: entry.get(field) for field in ("task", "schedule", "args", "kwargs")}
        _Sender(app, lazy=True).send(beat.ScheduleEntry(name, options=options, app=app, **fields))
        return str(options["task_id"])

    send.__doc__ = f"Sends the Celery task {entry['task']}, and returns its ID."
    return send
