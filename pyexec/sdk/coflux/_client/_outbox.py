"""The transactional outbox, independent of any database library.

A job is inserted as a Row in the caller's transaction. After the commit, the caller sends its rows
and deletes them (Sender). Rows that remain are sent by a workflow in the mesh (make_relay). Everyone
sends a row with the same idempotency key, so it becomes one run however many of them race.

A key expires after 24 hours. So each row records when its run may first have been created, and a
row that is older than its key is held for an operator (resolve) instead of being sent again.
"""

from __future__ import annotations

import dataclasses
import hashlib
import itertools
import logging
import re
import time
import urllib.parse
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from coflux._client import _jobs
from coflux._client._errors import OutcomeUnknown
from coflux._client._jobs import Job, new_id, now_ms
from coflux._decorators import workflow
from coflux._execution import _context
from coflux._triggers import trigger

if TYPE_CHECKING:
    from coflux._client._client import Client
    from coflux._options import Duration
    from coflux._target import Target

# The label by which the run of a row is found.
LABEL = "job"

# All in milliseconds.
GRACE = 5_000  # how long the relay leaves a new row to the process that inserted it
MAX_BACKOFF = 600_000  # between attempts of the relay
KEY_LIFETIME = 23 * 3_600_000  # the mesh's 24 hours, less a margin for clock skew
RELAY_TIMEOUT = 60_000  # after which a relay run that has changed nothing is replaced

# Seconds for which a process leaves new rows to the relay after the mesh did not respond.
PAUSE = 5.0

BATCH_SIZE = 200

# A condition for PostgreSQL that is always true. Its transaction then commits without waiting for
# the disk, which suits the deletion of sent rows: one that a crash restores still has its key.
WITHOUT_SYNC = "set_config('synchronous_commit', 'off', true) IS NOT NULL"

HELD = (
    "held, because an attempt more than 23 hours ago may have started its run, and the mesh no"
    " longer deduplicates it"
)

_log = logging.getLogger("coflux")


@dataclasses.dataclass(frozen=True)
class Row:
    """A job that waits for its run. Times are epoch milliseconds."""

    id: str  # the primary key, from new_id()
    workspace: str  # only this workspace may run it
    job: str  # Job.dumps()
    due_at: int  # when the relay may take it; needs an index
    sent_at: int | None  # its run was not created before this time; None if it has no run
    attempts: int = 0  # by the relay
    error: str = ""  # of the last attempt


class Writer(Protocol):
    """What a delivery needs of a table of rows."""

    def update(self, row: Row, **changes: Any) -> bool:
        """Changes the row with this id and these attempts, and reports whether there was one."""

    def delete_sent(self, ids: Sequence[str]) -> None:
        """Deletes at most BATCH_SIZE rows that have runs. This need not survive a crash."""


class Store(Writer, Protocol):
    """A table of rows. Each method commits on its own."""

    def due(self, now: int, limit: int, workspace: str | None) -> list[Row]:
        """Returns the rows with due_at <= now, lowest first. A workspace of None matches all."""

    def claim(self, ids: Sequence[str], now: int) -> int:
        """Records the first attempt of those rows that have had none, and returns their number.

        It sets attempts to 1, and sent_at to now unless it has a value.
        """


def is_id(text: str) -> bool:
    return re.fullmatch("0[1-9a-f][0-9a-f]{30}", text) is not None


def created_at(row_id: str) -> int:
    return int(row_id[:12], 16)


class Sender:
    """Creates rows, and sends them after their commit. Keep one for each client.

    client: returns the client for use outside of a run. Give it a short timeout.
    """

    def __init__(self, client: Callable[[], Client]) -> None:
        self._client = client
        self._paused_until = 0.0

    def new_row(self, job: Job, row_id: str | None = None) -> Row:
        """Returns the row to insert in the caller's transaction."""
        row_id, now = row_id or new_id(), now_ms()
        text = dataclasses.replace(job, labels={**job.labels, LABEL: row_id}).dumps()
        if _context.active():
            return Row(row_id, _jobs.current_workspace(), text, now + GRACE, now)
        if time.monotonic() < self._paused_until:
            return Row(row_id, self._client()._workspace, text, now, None)
        return Row(row_id, self._client()._workspace, text, now + GRACE, now)

    def deliver_earlier(self, store: Writer, rows: Sequence[Row]) -> bool:
        """Sends the rows that a new one must not overtake, and reports whether all have a run."""
        for row in rows:
            if _is_expired(row) or time.monotonic() < self._paused_until and not _context.active():
                return False
            # As in the relay, the attempt is committed first, unless another sender just has.
            store.update(row, attempts=row.attempts + 1, sent_at=row.sent_at or now_ms())
            try:
                _jobs.send(self._client, Job.loads(row.job), _key(row))
            except Exception as exc:  # the relay reports it
                if isinstance(exc, ConnectionError):
                    self._paused_until = time.monotonic() + PAUSE
                return False
            store.delete_sent([row.id])
        return True

    def deliver(self, store: Writer, rows: Sequence[Row]) -> dict[str, str]:
        """Sends at most BATCH_SIZE new rows after their commit, and deletes them together.

        It returns the run IDs by row id. The other rows remain. It logs errors instead of raising
        them, because the caller's work is already committed.
        """
        runs = {row.id: run_id for row in rows if (run_id := self._send(store, row))}
        try:
            if runs:
                store.delete_sent([*runs])
        except Exception:
            _log.exception("the jobs %s cannot be deleted from the outbox", ", ".join(runs))
        return runs

    def _send(self, store: Writer, row: Row) -> str | None:
        if row.sent_at is None or _is_expired(row):
            return None
        job, run_id = Job.loads(row.job), None
        try:
            if time.monotonic() < self._paused_until and not _context.active():
                store.update(row, sent_at=None)  # an earlier job of its transaction has waited
                return None
            try:
                run_id = _jobs.send(self._client, job, _key(row))
            except Exception as exc:
                if isinstance(exc, ConnectionError):
                    self._paused_until = time.monotonic() + PAUSE
                _log.warning(
                    "job %s (%s) stays in the outbox, and the relay will retry it: %s",
                    row.id,
                    job.name,
                    _describe(exc),
                )
                unknown = isinstance(exc, OutcomeUnknown) or _context.active()
                # This changes nothing if the relay has made an attempt too.
                store.update(row, sent_at=row.sent_at if unknown else None, error=_describe(exc))
        except Exception:
            _log.exception("job %s (%s) cannot be updated in the outbox", row.id, job.name)
        return run_id


def make_relay(
    stores: Callable[[], Sequence[Store]],
    module: str,
    every: Duration = "10s",
    name: str = "relay_outbox",
    **options: Any,
) -> Target[..., Any]:
    """Returns the workflow that sends remaining rows. Call this while module is being imported.

    A trigger starts it only if there are such rows.

    options: further options of the workflow. Its trigger gets the same secrets and tags.
    """

    def outbox_rows(state: dict[str, Any]) -> list[int]:
        now = now_ms()
        due = [(r.id, r.attempts) for store in stores() for r in store.due(now, BATCH_SIZE, None)]
        digest = hashlib.sha256(repr(due).encode()).hexdigest()
        if not due or digest == state.get("digest") and now - state["at"] < RELAY_TIMEOUT:
            return []
        state.update(digest=digest, at=now)
        return [now]

    def relay_outbox() -> int:
        """Starts the jobs that are still in the outbox, and returns their number.

        It fails if a job cannot be started. That job is tried again later.
        """
        return relay(stores())

    relay_outbox.__module__ = module
    source = trigger(outbox_rows, every=every, secrets=options.get("secrets", ()))
    return workflow(name=name, on=source, defer=True, priority=9, **options)(relay_outbox)


def relay(stores: Sequence[Store]) -> int:
    """Sends the due rows of the current run's workspace, and returns the number that it sent."""
    workspace, started, sent = _jobs.current_workspace(), now_ms(), 0
    problems: list[str] = []
    for store in stores:
        while rows := store.due(started, BATCH_SIZE, workspace):
            for batch in _batches(rows):
                if not (claimed := _claim(store, batch)):
                    break  # the rows are read again, so that later ones do not overtake these
                sent += _relay_rows(store, claimed, problems)
        for other in sorted({row.workspace for row in store.due(started, BATCH_SIZE, None)}):
            _log.warning("the outbox has jobs that only workspace %s can start", other)
    if problems:
        count = "1 job remains" if len(problems) == 1 else f"{len(problems)} jobs remain"
        raise RuntimeError(f"{count} in the outbox: {problems[0]}")
    return sent


def _batches(rows: list[Row]) -> Iterator[list[Row]]:
    """Groups new rows. A retried row is alone, because it may have killed the relay."""
    for is_new, group in itertools.groupby(rows, lambda row: row.attempts == 0):
        batch = [*group]
        yield from [batch] if is_new else ([row] for row in batch)


def _claim(store: Store, rows: list[Row]) -> list[Row]:
    """Commits an attempt and returns the changed rows, or none if someone else has taken any."""
    now = now_ms()
    claimed = [
        dataclasses.replace(
            row,
            attempts=row.attempts + 1,
            due_at=now + min(GRACE << min(row.attempts, 10), MAX_BACKOFF),
            sent_at=row.sent_at or now,
        )
        for row in rows
    ]
    if rows[0].attempts == 0:  # due_at is not stored yet, so the rows keep their order in a crash
        return claimed if store.claim([row.id for row in rows], now) == len(rows) else []
    # A retried row is postponed first, so that one that kills the relay does not block the others.
    changes = {name: getattr(claimed[0], name) for name in ("attempts", "due_at", "sent_at")}
    return claimed if store.update(rows[0], **changes) else []


def _relay_rows(store: Store, rows: list[Row], problems: list[str]) -> int:
    """Sends claimed rows and returns the number that have a run. It adds the others to problems."""

    def keep(row: Row, error: str, **changes: int) -> None:
        store.update(row, due_at=row.due_at, error=error, **changes)
        problems.append(f"job {row.id}: {error}")
        _log.error("%s", problems[-1])

    now, jobs, sent = now_ms(), {}, []
    for row in rows:
        if _is_expired(row):
            keep(row, HELD)
            continue
        try:
            jobs[row] = Job.loads(row.job), _key(row)
        except Exception as exc:
            keep(row, _describe(exc))
    try:
        errors = _jobs.start_many([*jobs.values()])
    except Exception as exc:
        if len(jobs) > 1:
            return 0  # they are still due, and are now retried one by one
        errors = [exc]
    for row, error in zip(jobs, errors):
        if error is None:
            sent.append(row.id)
        elif type(error) is LookupError:  # this proves that the row had no run until now
            keep(row, _describe(error), sent_at=now)
        else:
            keep(row, _describe(error))
    if sent:
        store.delete_sent(sent)
    return len(sent)


def resolve(client: Client, store: Store, row: Row) -> str:
    """Sends a row unless the mesh has its run, however old it is. Returns the run ID."""
    if row.workspace != client._workspace:
        raise LookupError(f"the job belongs to workspace {row.workspace}, not {client._workspace}")
    run_id = find_run(client, row.id) or _jobs.submit(client, Job.loads(row.job), _key(row))
    store.delete_sent([row.id])
    return run_id


def find_run(client: Client, row_id: str) -> str | None:
    """Returns the ID of the run that a row has become, or None if the mesh has none."""
    created = created_at(row_id)
    # A search reads every run in its period, and most rows are sent at once.
    for period in ({"since": created - 2_000, "until": created + 10_000}, {}):
        query: dict[str, object] = {
            "workspaceId": client._find_workspace(),
            "search": f"label:{LABEL}={row_id}",
            "limit": 500,
            **period,
        }
        while True:
            page = client._request("GET", f"/api/runs?{urllib.parse.urlencode(query)}")
            for run in page["runs"]:
                if not run.get("parent"):  # the workflows that it calls inherit the label
                    return str(run["runId"])
            if not page.get("cursor"):
                break
            query["before"] = page["cursor"]
    return None


def _key(row: Row) -> str:
    return f"outbox {row.id}"


def _is_expired(row: Row) -> bool:
    return row.sent_at is not None and now_ms() - row.sent_at > KEY_LIFETIME


def _describe(exc: Exception) -> str:
    # The retry key of an OutcomeUnknown does not apply to a row.
    return f"{type(exc).__name__}: {exc.args[0] if exc.args else ''}"[:2000]
