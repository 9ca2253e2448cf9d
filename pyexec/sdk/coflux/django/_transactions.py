"""Enqueues jobs in Django's transactions, for the tasks of Django and of Celery."""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Callable

from django.apps import apps
from django.conf import settings
from django.db import Error, connections, transaction

from coflux import _jobs, _outbox
from coflux._job_options import JobOptions

_MAX_EARLIER = 20  # jobs that one sender delivers before its own; the relay takes the rest

_log = logging.getLogger("coflux")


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
    may_roll_back = connections[store.alias].in_atomic_block

    def deliver_earlier() -> bool:
        earlier = store.earlier_in_queue(row, job.labels["queue"], _MAX_EARLIER)
        return sender.deliver_earlier(store, earlier) and len(earlier) < _MAX_EARLIER

    def deliver() -> None:
        # Django also calls this after savepoint_rollback(), and after a COMMIT that PostgreSQL has
        # turned into a ROLLBACK. Only the row shows whether the job was committed.
        try:
            if may_roll_back and store.get(row.id) is None:
                return
            if is_ordered and not deliver_earlier():
                store.update(row, sent_at=None)
                committed(None)
                return
        except Error:  # the caller's work may be committed, so this must not raise
            _log.exception("job %s is left to the relay", row.id)
            committed(None)
        else:
            committed(sender.deliver(store, row))

    transaction.on_commit(deliver, using=store.alias)
