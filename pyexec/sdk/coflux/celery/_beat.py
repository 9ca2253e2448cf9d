"""Runs the application's own beat scheduler in the polls of a trigger.

The mesh commits a poll's events and state together, and only if no other poll has been committed
since it began. So a tick must change nothing by itself. Its messages become events, and the entries
that it has sent are recorded in the state. The next poll, on any node, first saves those records in
the scheduler's store.
"""

from __future__ import annotations

import dataclasses
import functools
import logging
import os
import socket
import tempfile
import time
from collections.abc import Callable
from typing import Any

from celery import beat, schedules, signals
from celery.exceptions import ImproperlyConfigured
from celery.utils.imports import load_extension_class_names, symbol_by_name

from coflux._client import _jobs
from coflux._current import current
from coflux._options import Retries
from coflux._triggers import trigger
from coflux.celery import _beat_stores, _internals, _messages, _process, _schedules, _transport
from coflux.celery._beat_stores import LastRun
from coflux.celery._options import Options

WORKFLOW = "celery", "beat-scheduler"  # as in scheduler/triggers/celerybeat.go

_MAX_EVENTS = 500  # of one poll

# In seconds.
_MAX_TICKING = 5  # then a poll leaves the remaining entries to the next one
_POLL_TIMEOUT = 120
_POLL_DELAY = 2  # how late polling can make an entry
_SOCKET_TIMEOUT = 30  # as in 'celery beat'
_LATE_WRITE_WINDOW = 24 * 3600

_DATABASE_LOGGER = logging.getLogger("django_celery_beat.schedulers")

Event = dict[str, Any]  # "entry", and either "job" or "error"


def define(app: Any, options: Options, define_workflow: Callable[..., object]) -> None:
    """Defines the trigger and its workflow, if the application has asked for them."""
    if not _schedules.runs_own_scheduler(app):
        return
    scheduler_class = _scheduler_class(app)
    running: _Beat | None = None

    def celery_beat(state: dict[str, Any]) -> list[Event]:
        nonlocal running
        previous, running = running, None  # it is not used again after an error
        if previous is not None and previous.revision != state.get("revision"):
            previous.close()
            previous = None
        instance = previous or _Beat(app, options, scheduler_class, state)
        events = instance.poll(state)
        running = instance
        _process.keep_state()
        return events

    def send(event: Any) -> str:
        """Starts a task that beat_scheduler has found due, and returns the ID of its run."""
        if not isinstance(event, dict) or "entry" not in event:
            raise beat.SchedulingError("only its trigger can start this workflow")
        if not isinstance(job := event.get("job"), _jobs.Job):
            raise beat.SchedulingError(f"cannot send {event['entry']!r}: {event.get('error')}")
        try:
            return _jobs.start(job, f"celery {current().idempotency_key}")
        except LookupError as exc:
            raise beat.SchedulingError(
                f"cannot send {event['entry']!r}: {exc}. Deploy its task, or correct the entry"
            ) from None

    source = trigger(celery_beat, every=1, timeout=_POLL_TIMEOUT)
    retries = Retries(100, backoff=(1, 60), exponential=True, when=_is_transient)
    define_workflow(WORKFLOW, send, on=source, retries=retries, priority=9)


def _is_transient(error: BaseException) -> bool:
    return not isinstance(error, beat.SchedulingError)


def _scheduler_class(app: Any) -> type:
    if not _schedules.has_own_scheduler(app):
        raise ImproperlyConfigured(
            'broker_transport_options has "beat", but beat_scheduler is not set. Set it to what'
            " follows 'celery beat --scheduler', or remove the option: beat_schedule runs without it"
        )
    name = app.conf.beat_scheduler
    try:
        found = symbol_by_name(name, dict(load_extension_class_names("celery.beat_schedulers")))
    except (ImportError, AttributeError, ValueError) as exc:
        raise ImproperlyConfigured(f"cannot import beat_scheduler {name}: {exc}") from exc
    if not isinstance(found, type) or not issubclass(found, beat.Scheduler):
        raise ImproperlyConfigured(
            f"beat_scheduler is {name}, which is not a subclass of celery.beat.Scheduler. Remove"
            " \"beat\" from broker_transport_options, and keep running 'celery beat'"
        )
    return found


class _AlreadySent(BaseException):
    """Ends a tick at an entry that is due only because its last run has not been saved."""


class _PollFull(BaseException):
    """Ends a tick that sends every due entry, as RedBeat's does, before the poll times out."""


def _deferring(base: Any, owner: _Beat) -> type:
    """Returns a subclass of a scheduler that reports to owner instead of advancing its entries."""

    class Scheduler(base):  # type: ignore[misc]
        def reserve(self, entry: Any) -> Any:
            owner.record(entry)
            return entry

        def apply_async(self, entry: Any, *args: Any, **kwargs: Any) -> Any:
            owner.check_room(entry)
            try:
                return super().apply_async(entry, *args, **kwargs)
            except Exception as exc:  # the scheduler only logs it
                owner.events.append({"entry": entry.name, "error": str(exc)})
                raise

        @functools.cached_property
        def producer(self) -> Any:
            return self.Producer(self.connection, auto_declare=False)  # without contacting a node

    return Scheduler


class _Beat:
    """One instance of the scheduler. It is valid while the trigger's state has its revision."""

    def __init__(
        self, app: Any, options: Options, scheduler_class: Any, state: dict[str, Any]
    ) -> None:
        self.revision = state.get("revision")
        self.events: list[Event] = []
        self._app, self._options, self._class = app, options, scheduler_class
        self._runs = {name: LastRun(*fields) for name, fields in state.get("runs", {}).items()}
        self._directory = tempfile.TemporaryDirectory()
        self._entry = ""  # the name of the entry that is being sent
        self._sent: set[str] = set()  # the names of the entries that this poll has sent
        self._next_tick = 0.0
        self._is_new = True
        self._is_heap_stale = False
        for run in self._runs.values():
            if not run.is_saved:  # a frozen predecessor may save it after a later run
                run.keep_until = time.time() + _LATE_WRITE_WINDOW

    def poll(self, state: dict[str, Any]) -> list[Event]:
        if time.monotonic() < self._next_tick:
            return []
        self.events, self._entry, self._sent = [], "", set()
        token = _transport.take_retry.set(self._take)
        _DATABASE_LOGGER.addFilter(self._report_disabled)
        try:
            if self._is_new:
                self._start()
            self._save()
            self._tick()
            self._store.select_records(self._runs, self._is_new)
        finally:
            _DATABASE_LOGGER.removeFilter(self._report_disabled)
            _transport.take_retry.reset(token)
        self._is_new = False
        runs = {name: [*dataclasses.astuple(run)] for name, run in self._runs.items()}
        if self.events or runs != state.get("runs", {}):
            self.revision = _jobs.new_id()
            state.update(revision=self.revision, runs=runs)
        return self.events

    def _start(self) -> None:
        _process.prepare_beat(self._app)
        socket.setdefaulttimeout(_SOCKET_TIMEOUT)
        started = time.time()
        service = _schedules.MeshService(
            self._app,
            scheduler_cls=_deferring(self._class, self),
            schedule_filename=os.path.join(self._directory.name, "schedule"),
        )
        self._scheduler = service.scheduler
        reserve = functools.partial(self._class.reserve, self._scheduler)
        self._store = _beat_stores.of(self._scheduler)(self._scheduler, reserve, started)
        signals.beat_init.send(sender=service)

    def _save(self) -> None:
        if self._store.save(self._runs) or self._is_heap_stale:
            self._scheduler.sync()
            self._scheduler.populate_heap()
        elif self._scheduler.should_sync():  # some schedulers reload their entries there
            _internals.sync_scheduler(self._scheduler)
        self._is_heap_stale = False

    def _tick(self) -> None:
        deadline, delay = time.monotonic() + _MAX_TICKING, 0.0
        try:
            while delay <= 0 and time.monotonic() < deadline:
                delay = self._scheduler.tick() or 0
        except _PollFull:
            pass
        except _AlreadySent as sent:
            if problem := self._why_unsavable(str(sent)):
                raise beat.SchedulingError(
                    f"cannot save the last run of {str(sent)!r}, because {problem}. Remove"
                    " \"beat\" from broker_transport_options, and run 'celery beat'"
                ) from None
        self._next_tick = 0 if self._is_heap_stale or self._is_new else time.monotonic() + delay

    def _why_unsavable(self, name: str) -> str:
        """Returns why an entry that has been sent is still due, or "" if the next poll saves it."""
        if name in self._sent:
            return ""
        if not self._runs[name].is_saved and self._store.is_durable:
            return f"the store of {self._class.__name__} still has the previous one"
        if name not in _beat_stores.keys_by_name(self._scheduler.schedule):
            return f"it is not in {self._class.__name__}.schedule"
        return ""

    def check_room(self, entry: Any) -> None:
        if self._entry and entry.name not in self._sent and len(self.events) >= _MAX_EVENTS:
            raise _PollFull

    def record(self, entry: Any) -> None:
        """Records the run of an entry that the scheduler is about to send."""
        self._is_heap_stale, last = True, self._runs.get(entry.name)
        if entry.name in self._sent or last is not None and self._store.is_behind(entry, last):
            raise _AlreadySent(entry.name)
        self._entry = entry.name
        self._sent.add(entry.name)
        run = LastRun(
            at=_run_time(entry),
            count=(entry.total_run_count or 0) + 1,
            identity=self._store.identity(entry),
            keep_until=last.keep_until if last else 0,
        )
        self._store.add_record(self._runs, entry.name, run)

    def _report_disabled(self, record: logging.LogRecord) -> bool:
        """Fails a run for an invalid entry, which django-celery-beat only logs and disables."""
        is_disabled = str(record.msg).startswith(("Removing schedule", "Disabling schedule"))
        if is_disabled and isinstance(record.args, tuple) and record.args:
            self.events.append({"entry": str(record.args[0]), "error": record.getMessage()})
        return True

    def _take(self, message: _messages.Message) -> bool:
        name = self._entry or message.headers["task"]
        self.events.append({"entry": name, "job": self._options.job(message)})
        return True

    def close(self) -> None:
        try:
            self._scheduler.close()
        except Exception:
            logging.getLogger("coflux").exception("cannot close the previous scheduler")
        self._directory.cleanup()


def _run_time(entry: Any) -> float:
    """Returns an entry's new last_run_at. The delay of a poll must not lengthen its interval."""
    now, when = time.time(), entry.schedule
    if type(when) is schedules.schedule and not when.relative:
        due: float = _beat_stores.last_run_at(entry) + when.seconds
        if 0 <= now - due <= _POLL_DELAY:
            return due
    return now
