"""Saves the runs that the mesh has recorded in the store of a beat scheduler."""

from __future__ import annotations

import dataclasses
import sys
import time
from collections.abc import Callable
from datetime import datetime, timezone
from typing import Any

from celery.utils.time import maybe_make_aware

_PRECISION = 0.001  # of a stored time, in seconds
_RETENTION = 600  # seconds after its run for which the record of a missing entry is kept


@dataclasses.dataclass
class LastRun:
    """The mesh's record of an entry. The trigger's state stores the fields in this order."""

    at: float  # last_run_at, as a Unix time
    count: int  # total_run_count; if it is 0, at is when the entry was first seen
    identity: str = ""  # distinguishes entries that have had the same name
    is_saved: bool = False
    keep_until: float = 0  # until then, an earlier run may overwrite the saved one


class Store:
    """Any scheduler's store. It may end with the process, so the mesh keeps every record.

    reserve: the scheduler's own method. started: when the scheduler was created.
    """

    is_durable = False

    def __init__(self, scheduler: Any, reserve: Callable[[Any], Any], started: float) -> None:
        self._scheduler, self._reserve, self._started = scheduler, reserve, started
        self._restored: set[str] = set()

    def save(self, runs: dict[str, LastRun]) -> bool:
        """Brings the entries up to date, and reports whether any has changed."""
        schedule, changed = self._scheduler.schedule if runs else {}, False
        for name, run in runs.items():
            entry = schedule.get(name)
            if entry is None and not run.is_saved:
                entry = self._load(name)
            if entry is not None and self.is_behind(entry, run):
                schedule[name], changed = self._advance(entry, run), True
            elif entry is not None and not run.count and self._counts_from_start(entry):
                changed = changed or abs(last_run_at(entry) - run.at) > _PRECISION
                _assign(entry, run)
            if entry is not None and not self.is_durable:
                self._restored.add(name)
            run.is_saved = True
        return changed

    def select_records(self, runs: dict[str, LastRun], is_new: bool) -> None:
        """Leaves in runs what another instance of the scheduler could not read from the store."""
        schedule, now = self._scheduler.schedule if runs or is_new else {}, time.time()
        for name, run in list(runs.items()):
            if not self.is_durable:
                is_needed = name in schedule or now - run.at < _RETENTION
            else:
                is_needed = run.keep_until > now if run.count else name in schedule
            if run.is_saved and not is_needed:
                del runs[name]
        for name, entry in schedule.items() if is_new else ():
            if self._counts_from_start(entry):  # each restart would postpone its first run
                runs.setdefault(name, LastRun(last_run_at(entry), 0, is_saved=True))

    def is_behind(self, entry: Any, run: LastRun) -> bool:
        """Reports whether an entry lacks a run that has been sent."""
        if not run.count or self.identity(entry) != run.identity:
            return False
        is_older = last_run_at(entry) < run.at - _PRECISION
        if not self.is_durable:
            return is_older or entry.name not in self._restored and self._counts_from_start(entry)
        # Unlike a late write, an application that reschedules an entry does not lower its count.
        return is_older and (not run.is_saved or 0 < entry.total_run_count < run.count)

    def identity(self, entry: Any) -> str:
        return ""

    def _counts_from_start(self, entry: Any) -> bool:
        return not entry.total_run_count and last_run_at(entry) >= self._started - _PRECISION

    def _load(self, name: str) -> Any:
        """Returns an entry that the scheduler has left out because it is not due soon, or None."""
        return None

    def _advance(self, entry: Any, run: LastRun) -> Any:
        """Returns the entry as it is after a run. A durable store raises unless it has saved it."""
        advanced = self._reserve(entry)
        _assign(advanced, run)
        return advanced


class _Database(Store):
    """django-celery-beat."""

    is_durable = True

    def identity(self, entry: Any) -> str:
        clocked = getattr(entry.schedule, "clocked_time", None)
        return f"{entry.model.pk} {clocked.timestamp() if clocked else ''}"

    def is_behind(self, entry: Any, run: LastRun) -> bool:
        if not run.is_saved and self.identity(entry) == run.identity:
            # Until its first run is saved, an entry's last_run_at is the time of its latest edit.
            if entry.total_run_count < run.count:
                return True
        return super().is_behind(entry, run)

    def _load(self, name: str) -> Any:
        model = self._scheduler.Model.objects.filter(name=name, enabled=True).first()
        return model and self._scheduler.Entry(model, app=self._scheduler.app)

    def _advance(self, entry: Any, run: LastRun) -> Any:
        advanced = super()._advance(entry, run)
        _assign(advanced.model, run)
        try:
            advanced.save()  # sync() would only log an error
        except advanced.model.DoesNotExist:
            pass
        return advanced


class _RedBeat(Store):
    is_durable = True

    def __init__(self, scheduler: Any, reserve: Callable[[Any], Any], started: float) -> None:
        super().__init__(scheduler, reserve, started)
        scheduler.lock_key = None  # the lock of a lost node would last 25 minutes by default

    def _counts_from_start(self, entry: Any) -> bool:
        return False

    def _load(self, name: str) -> Any:
        app = self._scheduler.app
        try:
            return self._scheduler.Entry.from_key(app.redbeat_conf.key_prefix + name, app=app)
        except KeyError:
            return None

    def _advance(self, entry: Any, run: LastRun) -> Any:
        # reserve() writes to Redis, from which each tick reads new entry objects.
        at = datetime.fromtimestamp(run.at, entry.default_now().tzinfo)
        entry.schedule.nowfun, entry.total_run_count = lambda: at, run.count - 1
        return self._reserve(entry)


def of(scheduler: Any) -> type[Store]:
    for module, name, store in (
        ("django_celery_beat.schedulers", "DatabaseScheduler", _Database),
        ("redbeat.schedulers", "RedBeatScheduler", _RedBeat),
    ):
        if isinstance(scheduler, getattr(sys.modules.get(module), name, ())):
            return store
    return Store


def last_run_at(entry: Any) -> float:
    """Returns a Unix time, or 0."""
    return maybe_make_aware(entry.last_run_at).timestamp() if entry.last_run_at else 0


def _assign(entry: Any, run: LastRun) -> None:
    zone = entry.last_run_at.tzinfo  # Celery reads a naive time as UTC
    entry.last_run_at = datetime.fromtimestamp(run.at, zone or timezone.utc).replace(tzinfo=zone)
    entry.total_run_count = run.count
