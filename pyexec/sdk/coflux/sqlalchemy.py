"""A transactional outbox for SQLAlchemy 2: a job is enqueued if and only if its transaction commits."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import sqlalchemy as sql
from sqlalchemy import event, orm
from sqlalchemy.util import await_only

from coflux import _jobs, _outbox
from coflux._client._client import Client
from coflux._client._runs import Run
from coflux._generic import P
from coflux._outbox import Row
from coflux._target import Target

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session

    from coflux._options import Duration

__all__ = ["Outbox"]

_log = logging.getLogger("coflux")

# In Connection.info: whether releasing the outermost savepoint commits.
_SAVEPOINT_COMMITS = "coflux_savepoint_commits"


class Outbox:
    """Starts workflows when a session's transaction commits. Import it from `coflux.sqlalchemy`.

    A job is a row of the table `coflux_outbox`, which is sent and deleted after the commit. The
    workflow that relay() returns sends the rows that remain after a crash or an outage.

    If a job cannot be started, its row's `error` column has the reason. If a row remains for 23
    hours after an attempt that may have succeeded, the mesh no longer deduplicates it, and the
    relay holds it until you call `outbox.send(engine, job_id)`.

    The job's ID becomes the run's label `job`, and a delay counts from `enqueue`. The outbox needs
    SQLAlchemy 2, and is tested on PostgreSQL and SQLite. A session with `binds` needs
    `outbox.table` among them, on the same engine as your data, because two engines commit
    separately. On SQLite, `enqueue` is refused in a savepoint that `sqlite3` would commit on its
    own.

    metadata: the MetaData to which the table is added, so that migrations create it.
    client: by default, a client with a timeout of one second.
    """

    def __init__(self, metadata: sql.MetaData, client: Client | None = None) -> None:
        from sqlalchemy.dialects.mysql import LONGTEXT

        long_text = sql.Text().with_variant(LONGTEXT(), "mysql", "mariadb")  # their TEXT has 64 kB
        self._table = sql.Table(
            "coflux_outbox",
            metadata,
            sql.Column("id", sql.String(32), primary_key=True),
            sql.Column("workspace", sql.String(200), nullable=False),
            sql.Column("job", long_text, nullable=False),
            sql.Column("due_at", sql.BigInteger, nullable=False, index=True),
            sql.Column("sent_at", sql.BigInteger),
            sql.Column("attempts", sql.Integer, nullable=False),
            sql.Column("error", sql.Text, nullable=False),
        )
        if not event.contains(sql.Engine, "savepoint", _on_savepoint):
            event.listen(sql.Engine, "savepoint", _on_savepoint)
        self._client = client or Client(timeout=1, patience=1)
        self._sender = _outbox.Sender(lambda: self._client)

    @property
    def table(self) -> sql.Table:
        """The table. A session with several engines needs it in `binds`."""
        return self._table

    def enqueue(
        self,
        session: orm.Session | orm.scoped_session[Any],
        workflow: Target[P, Any],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> str:
        """Adds a job to the session's transaction, and returns the job's id.

        session: the session whose commit starts the run.
        workflow: a workflow or its stub, optionally with_delay() or with_requires(). The other
            arguments are passed to it, and must be JSON.
        """
        if isinstance(session, orm.scoped_session):
            session = session()
        if not isinstance(session, orm.Session):
            raise TypeError(
                f"enqueue() takes a Session, not {type(session).__name__}. For an AsyncSession, use"
                " 'await outbox.aenqueue(...)'"
            )
        row = self._sender.new_row(_job(workflow, args, kwargs))
        insert = self._table.insert()
        try:
            connection = session.connection(bind_arguments={"clause": insert})
        except sql.exc.UnboundExecutionError:
            raise sql.exc.UnboundExecutionError(
                "the session has no engine for the table coflux_outbox: add it to the session's"
                " binds, as in Session(binds={Base: engine, outbox.table: engine})"
            ) from None
        if connection.in_nested_transaction() and connection.info.get(_SAVEPOINT_COMMITS):
            raise RuntimeError(
                "sqlite3 has sent no BEGIN before this savepoint, so the job would run even if the"
                " transaction is rolled back. Create the engine with connect_args={'autocommit':"
                " False}, or before Python 3.12, emit BEGIN as described in SQLAlchemy's"
                ' documentation of SQLite, under "Enabling Non-Legacy SQLite Transactional Modes"'
            )
        connection.execute(insert, vars(row))
        _Pending.of(session).deliveries.append(partial(self._deliver, connection, row))
        return row.id

    async def aenqueue(
        self,
        session: AsyncSession | async_scoped_session[Any],
        workflow: Target[P, Any],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> str:
        """Like enqueue(), for an AsyncSession. Its commit does not block the event loop.

        session: as for enqueue().
        workflow: as for enqueue().
        """
        actual: Any = session() if callable(session) else session
        job_id: str = await actual.run_sync(
            lambda inner: self.enqueue(inner, workflow, *args, **kwargs)
        )
        return job_id

    def relay(self, engine: sql.Engine, *, every: Duration = "10s") -> Target[[], int]:
        """Defines the workflow that sends remaining jobs. Call it at the top level of a served module.

        engine: a synchronous engine for the database that has the table.
        every: how often the table is polled.
        """
        store = self._synchronous_store(engine)
        return _outbox.make_relay(lambda: [store], sys._getframe(1).f_globals["__name__"], every)

    def find_run(self, job_id: str) -> Run[Any] | None:
        """Returns the run of a job, or None if the mesh has none.

        job_id: what enqueue() has returned.
        """
        run_id = _outbox.find_run(self._client, job_id) if _outbox.is_id(job_id) else None
        return None if run_id is None else self._client.run(run_id)

    def send(self, engine: sql.Engine, job_id: str) -> Run[Any]:
        """Sends a job that is still in the table, unless the mesh has its run. Returns the run.

        Use it for a job that the relay holds. It raises LookupError if there is no such row.

        engine: as for relay().
        job_id: the id of its row.
        """
        store = self._synchronous_store(engine)
        if (row := store.get(job_id)) is None:
            raise LookupError(f"the outbox has no job {job_id}")
        return self._client.run(_outbox.resolve(self._client, store, row))

    def _deliver(self, connection: sql.Connection, row: Row) -> None:
        """Sends a row after its session has committed. Whatever it skips is left to the relay."""
        if row.sent_at is None or connection.in_transaction():  # the session has joined that one
            return
        store = _Store(connection.engine, self._table)
        try:
            if store.get(row.id) is None:  # its savepoint was rolled back
                return
            if not store.engine.dialect.is_async:
                self._sender.deliver(store, row)
                return
            # The request blocks, so it needs a thread, but the engine works only in the event loop.
            deferred = _DeferredStore()
            await_only(asyncio.to_thread(self._sender.deliver, deferred, row))
            deferred.apply(store, row)
        except Exception:  # the caller's work is committed, so commit() must succeed
            _log.exception("job %s stays in the outbox", row.id)

    def _synchronous_store(self, engine: sql.Engine) -> _Store:
        if not isinstance(engine, sql.Engine) or engine.dialect.is_async:
            raise TypeError(
                f"expected a synchronous Engine, not {engine!r}: use sqlalchemy.create_engine()"
                " with a driver such as psycopg"
            )
        return _Store(engine, self._table)


def _on_savepoint(connection: sql.Connection, name: str | None) -> None:
    """Records whether SQLite takes the savepoint for the transaction. Later, that cannot be seen."""
    if connection.dialect.name == "sqlite" and not connection.in_nested_transaction():
        driver = connection.connection.driver_connection
        connection.info[_SAVEPOINT_COMMITS] = not getattr(driver, "in_transaction", True)


def _job(workflow: Target[..., Any], args: Any, kwargs: Any) -> _jobs.Job:
    if not isinstance(workflow, Target):
        raise TypeError(f"expected a workflow or its stub, not {workflow!r}")
    if workflow.module == "__main__":
        raise TypeError(f"{workflow.name} is defined in this script: move it to a served module")
    options: dict[str, Any] = workflow.wire()
    overridden = set(options) if workflow.stub else set()
    overridden.update(workflow.changed)
    supported = {"requires"}
    if workflow.options.delay_ms >= (workflow.original or workflow).options.delay_ms:
        supported.add("delay")  # a start time cannot shorten the declared delay
    if unsupported := sorted(overridden - supported):
        raise TypeError(
            f"a job cannot override {' or '.join(unsupported)}: set it in the decorator of the"
            f" workflow {workflow.name}"
        )
    job = _jobs.Job.of(workflow, args, kwargs)
    if "delay" in overridden:
        job = dataclasses.replace(job, at=_jobs.now_ms() + options.get("delay", 0))
    if "requires" in overridden:
        job = dataclasses.replace(job, requires=options.get("requires", {}))
    return job


class _Pending:
    """The deliveries that wait for the commit of a session's current transaction."""

    def __init__(self) -> None:
        self.deliveries: list[Callable[[], None]] = []
        self._has_committed = False

    @classmethod
    def of(cls, session: orm.Session) -> _Pending:
        if cls not in session.info:
            session.info[cls] = new = cls()
            event.listen(session, "after_commit", new._on_commit)
            # Later than after_commit, whose session still holds a connection that the pool may need.
            event.listen(session, "after_transaction_end", new._on_transaction_end)
        pending: _Pending = session.info[cls]
        return pending

    def _on_commit(self, session: orm.Session) -> None:
        self._has_committed = not session.in_nested_transaction()

    def _on_transaction_end(self, session: orm.Session, transaction: Any) -> None:
        if transaction.parent is not None:
            return
        deliveries = self.deliveries if self._has_committed else []
        self.deliveries, self._has_committed = [], False
        for deliver in deliveries:
            deliver()


class _Store:
    """Implements _outbox.Store."""

    def __init__(self, engine: sql.Engine, table: sql.Table) -> None:
        self.engine, self._table = engine, table

    def _select(self, statement: Any) -> list[Row]:
        with self.engine.connect() as connection:
            return [Row(**values) for values in connection.execute(statement).mappings()]

    def _change(self, statement: Any) -> int:
        with self.engine.begin() as connection:
            return int(connection.execute(statement).rowcount)

    def get(self, row_id: str) -> Row | None:
        return next(iter(self._select(self._table.select().filter_by(id=row_id))), None)

    def due(self, now: int, limit: int, workspace: str | None) -> list[Row]:
        columns = self._table.c
        rows = self._table.select().where(columns.due_at <= now)
        if workspace is not None:
            rows = rows.filter_by(workspace=workspace)
        return self._select(rows.order_by(columns.due_at, columns.id).limit(limit))

    def update(self, row: Row, **changes: Any) -> bool:
        statement = self._table.update().filter_by(id=row.id, attempts=row.attempts)
        return bool(self._change(statement.values(**changes)))

    def delete(self, row: Row) -> None:
        self._change(self._table.delete().filter_by(id=row.id))

    def claim(self, ids: Sequence[str], now: int) -> int:
        columns = self._table.c
        statement = self._table.update().where(columns.id.in_(ids), columns.attempts == 0)
        sent_at = sql.func.coalesce(columns.sent_at, sql.literal(now, sql.BigInteger))
        return self._change(statement.values(attempts=1, sent_at=sent_at))

    def delete_all(self, ids: Sequence[str]) -> None:
        self._change(self._table.delete().where(self._table.c.id.in_(ids)))


class _DeferredStore:
    """Records what a delivery does to its row, for another thread to apply."""

    def __init__(self) -> None:
        self._changes: dict[str, Any] = {}
        self._is_deleted = False

    def update(self, row: Row, **changes: Any) -> bool:
        self._changes.update(changes)
        return True

    def delete(self, row: Row) -> None:
        self._is_deleted = True

    def apply(self, store: _Store, row: Row) -> None:
        if self._is_deleted:
            store.delete(row)
        elif self._changes:
            store.update(row, **self._changes)
