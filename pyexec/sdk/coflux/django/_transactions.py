"""Enqueues jobs in Django's transactions, for the tasks of Django and of Celery."""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from django.apps import apps
from django.conf import settings
from django.db import Error, connections, transaction
from django.dispatch import Signal

from coflux._client import _jobs, _outbox
from coflux._client._job_options import JobOptions

if TYPE_CHECKING:
    from coflux.django._store import Store

_MAX_EARLIER = 20  # jobs that one sender delivers before its own; the relay takes the rest

_log = logging.getLogger("coflux")

row_inserted = Signal()  # its sender is the alias of the database


def check_database(options: JobOptions) -> None:
    if options.outbox is not None and options.outbox not in [*settings.DATABASES]:
        raise options.error(f"outbox must be True or an alias in DATABASES, not {options.outbox!r}")


def check_installed(options: JobOptions) -> None:
    if options.outbox is not None and not apps.is_installed("coflux.django"):
        raise options.error('outbox needs "coflux.django" in INSTALLED_APPS. Add it, and migrate')


def in_transaction(options: JobOptions, advice: str) -> bool:
    """Reports whether the outbox's database has a transaction. It raises if only others do.

    advice: what to do about that, with {} for the alias of the other database.
    """
    if connections[options.outbox].in_atomic_block:
        return True
    if not connections[options.outbox].get_autocommit():
        raise options.error("outbox needs transaction.atomic() while autocommit is off")
    for other in connections.all(initialized_only=True):
        if other.in_atomic_block:
            raise options.error(
                f"the outbox is in the database {options.outbox!r}, but the transaction is in"
                f" {other.alias!r}. {advice.format(other.alias)}"
            )
    return False


def enqueue(
    options: JobOptions,
    job: _jobs.Job,
    row_id: str,
    committed: Callable[[str | None], object],
    is_ordered: bool = False,
) -> None:
    """Inserts a job in the outbox, and sends it after the commit.

    committed: called then with the run's ID, or with None if the job is left to the relay.
    is_ordered: it must not overtake the earlier jobs of its queue.
    """
    check_installed(options)
    from coflux.django import _store

    assert options.outbox is not None
    store, sender = _store.Store(options.outbox), options.sender()
    row = sender.new_row(job, row_id)
    if is_ordered:  # the relay goes by this time
        row = dataclasses.replace(row, due_at=_outbox.created_at(row.id) + _outbox.GRACE)
    store.insert(row)
    row_inserted.send(store.alias)
    connection = connections[store.alias]
    batch = None if is_ordered else _open_batch(connection, sender)
    if batch is None:
        serial_queue = job.labels["queue"] if is_ordered else None
        batch = _Batch(store, sender, serial_queue, may_roll_back=connection.in_atomic_block)
    batch.add(row, committed)
    transaction.on_commit(batch, using=store.alias)


def _open_batch(connection: Any, sender: _outbox.Sender) -> _Batch | None:
    """Returns the transaction's last commit hook if it can take a row. So hooks keep their order."""
    hook = connection.run_on_commit[-1][1] if connection.run_on_commit else None
    return hook if isinstance(hook, _Batch) and hook.has_room_for(sender) else None


class _Batch:
    """The commit hook of consecutive jobs. One statement checks their rows, and one deletes them.

    Each job registers it, so that tests can capture a hook for each. The first call sends them all.

    serial_queue: the queue whose earlier jobs it must not overtake. It then has only one job.
    """

    def __init__(
        self, store: Store, sender: _outbox.Sender, serial_queue: str | None, may_roll_back: bool
    ) -> None:
        self._store, self._sender = store, sender
        self._serial_queue, self._may_roll_back = serial_queue, may_roll_back
        self._rows: list[_outbox.Row] = []
        self._callbacks: dict[str, Callable[[str | None], object]] = {}  # by row id

    def has_room_for(self, sender: _outbox.Sender) -> bool:
        is_compatible = sender is self._sender and self._serial_queue is None
        return is_compatible and len(self._rows) < _outbox.BATCH_SIZE

    def add(self, row: _outbox.Row, committed: Callable[[str | None], object]) -> None:
        self._rows.append(row)
        self._callbacks[row.id] = committed

    def __call__(self) -> None:
        rows, self._rows = self._rows, []
        runs: dict[str, str] = {}
        try:
            rows = self._committed(rows)
            if rows and self._deliver_earlier(rows[0]):
                runs = self._sender.deliver(self._store, rows)
        except Error:  # the caller's work may be committed, so this must not raise
            _log.exception("job %s is left to the relay", ", ".join(row.id for row in rows))
        for row in rows:
            self._callbacks[row.id](runs.get(row.id))

    def _committed(self, rows: list[_outbox.Row]) -> list[_outbox.Row]:
        # Django also calls a hook after savepoint_rollback(), and after a COMMIT that PostgreSQL has
        # turned into a ROLLBACK. Only the row shows whether a job was committed.
        if not rows or not self._may_roll_back:
            return rows
        ids = self._store.existing([row.id for row in rows])
        return [row for row in rows if row.id in ids]

    def _deliver_earlier(self, row: _outbox.Row) -> bool:
        """Sends the jobs that a row must not overtake, or else leaves it to the relay."""
        if self._serial_queue is None:
            return True
        earlier = self._store.earlier_in_queue(row, self._serial_queue, _MAX_EARLIER)
        if self._sender.deliver_earlier(self._store, earlier) and len(earlier) < _MAX_EARLIER:
            return True
        self._store.update(row, sent_at=None)
        return False
