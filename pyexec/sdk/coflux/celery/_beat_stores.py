"""Saves the runs that the mesh has recorded in the store of a beat scheduler."""

from __future__ import annotations

import dataclasses
import sys
import time
from collections.abc import Callable
from datetime import datetime, timezone
from typing import Any

from celery.beat import SchedulingError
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
        self._missing: set[str] = set()  # the names of unsaved runs whose entries were not found

    def save(self, runs: dict[str, LastRun]) -> bool:
        """Brings the entries up to date, and reports whether any has changed.

        A run counts as saved only once the store shows it.
        """
        schedule, changed = self._scheduler.schedule if runs else {}, False
        keys = keys_by_name(schedule)
        for name, run in runs.items():
            key, entry = self._find(schedule, keys.get(name, []), name, run)
            if entry is None:
                if not run.is_saved:
                    self._missing.add(name)
                continue
            self._missing.discard(name)
            if self.is_behind(entry, run):
                schedule[key], changed = self._advance(entry, run), True
                if key != name and schedule.get(name) is schedule[key]:
                    del schedule[name]  # Celery's reserve() has stored it under its name too
            elif not run.count and self._counts_from_start(entry):
                changed = changed or abs(last_run_at(entry) - run.at) > _PRECISION
                _assign(entry, run)
            if not self.is_durable:
                self._restored.add(name)
            if not run.is_saved:
                run.is_saved = self.identity(entry) != run.identity or self._has_saved(entry, run)
        return changed

    def _find(
        self, schedule: dict[Any, Any], keys: list[Any], name: str, run: LastRun
    ) -> tuple[Any, Any]:
        """Returns the key and the entry of a record. keys are those of the entries with its name."""
        if len(keys) > 1:
            keys = [key for key in keys if self.identity(schedule[key]) == run.identity]
        if len(keys) > 1:
            raise SchedulingError(
                f"cannot save the last run of {name!r}, because {len(keys)} entries of the scheduler"
                " have that name. Give each entry its own name"
            )
        if keys:
            return keys[0], schedule[keys[0]]
        return (name, None) if run.is_saved or name in self._missing else self._load(name, run)

    def select_records(self, runs: dict[str, LastRun], is_new: bool) -> None:
        """Leaves in runs what another instance of the scheduler could not read from the store."""
        schedule, now = self._scheduler.schedule if runs or is_new else {}, time.time()
        names = keys_by_name(schedule)
        for name, run in list(runs.items()):
            is_recent = now - run.at < _RETENTION
            if not run.is_saved:
                is_needed = name not in self._missing or is_recent
            elif not self.is_durable:
                is_needed = name in names or is_recent
            else:
                is_needed = run.keep_until > now if run.count else name in names
            if not is_needed:
                del runs[name]
                self._missing.discard(name)
        for entry in schedule.values() if is_new else ():
            if self._counts_from_start(entry):  # each restart would postpone its first run
                runs.setdefault(entry.name, LastRun(last_run_at(entry), 0, is_saved=True))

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

    def add_record(self, runs: dict[str, LastRun], name: str, run: LastRun) -> None:
        runs[name] = run
        self._missing.discard(name)

    def _counts_from_start(self, entry: Any) -> bool:
        return not entry.total_run_count and last_run_at(entry) >= self._started - _PRECISION

    def _load(self, name: str, run: LastRun) -> tuple[Any, Any]:
        """Returns the key and the entry, or None, that is left out because it is not due soon."""
        return name, None

    def _has_saved(self, entry: Any, run: LastRun) -> bool:
        """Reads an entry from the store again, and reports whether it has the run or is gone."""
        return True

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

    def _load(self, name: str, run: LastRun) -> tuple[Any, Any]:
        if model := self._row(run):
            entry = self._scheduler.Entry(model, app=self._scheduler.app)
            if entry.name == name:
                return model.name, entry
        return name, None

    def _has_saved(self, entry: Any, run: LastRun) -> bool:
        model = self._row(run, name=entry.model.name)
        return model is None or last_run_at(model) >= run.at - _PRECISION

    def _row(self, run: LastRun, **fields: str) -> Any:
        pk = run.identity.rpartition(" ")[0]
        return self._scheduler.Model.objects.filter(pk=pk or None, enabled=True, **fields).first()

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

    def _load(self, name: str, run: LastRun) -> tuple[Any, Any]:
        return name, self._read(self._scheduler.app.redbeat_conf.key_prefix + name)

    def _has_saved(self, entry: Any, run: LastRun) -> bool:
        stored = self._read(entry.key)
        return stored is None or not self.is_behind(stored, run)

    def _read(self, key: str) -> Any:
        try:
            return self._scheduler.Entry.from_key(key, app=self._scheduler.app)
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


def keys_by_name(schedule: dict[Any, Any]) -> dict[str, list[Any]]:
    """Returns the keys of the entries with each name. A scheduler may choose any keys."""
    keys: dict[str, list[Any]] = {}
    for key, entry in schedule.items():
        keys.setdefault(entry.name, []).append(key)
    return keys


def last_run_at(entry: Any) -> float:
    """Returns a Unix time, or 0."""
    return maybe_make_aware(entry.last_run_at).timestamp() if entry.last_run_at else 0


def _assign(entry: Any, run: LastRun) -> None:
    zone = entry.last_run_at.tzinfo  # Celery reads a naive time as UTC
    entry.last_run_at = datetime.fromtimestamp(run.at, zone or timezone.utc).replace(tzinfo=zone)
    entry.total_run_count = run.count
