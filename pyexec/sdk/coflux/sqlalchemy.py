"""A transactional outbox for SQLAlchemy 2: a job is enqueued if and only if its transaction commits."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import sqlalchemy as sql
from sqlalchemy import event, orm
from sqlalchemy.util import await_only

from coflux._base._generic import P
from coflux._client import _jobs, _outbox
from coflux._client._client import Client
from coflux._client._outbox import Row
from coflux._client._runs import Run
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
        self._statements = _Statements(self._table)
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
        insert = self._statements.insert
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
        _Pending.of(session).add(self, connection, row)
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

    def _deliver(self, connection: sql.Connection, rows: list[Row]) -> None:
        """Sends rows after their session has committed. Whatever it skips is left to the relay."""
        rows = [row for row in rows if row.sent_at is not None]
        if not rows or connection.in_transaction():  # the session has joined that one
            return
        store = _Store(connection.engine, self._statements)
        try:
            committed = store.existing([row.id for row in rows])  # a savepoint may be rolled back
            rows = [row for row in rows if row.id in committed]
            if not store.engine.dialect.is_async:
                self._sender.deliver(store, rows)
                return
            # A request blocks, so it needs a thread, but the engine works only in the event loop.
            deferred = _DeferredStore()
            await_only(asyncio.to_thread(self._sender.deliver, deferred, rows))
            deferred.apply(store)
        except Exception:  # the caller's work is committed, so commit() must succeed
            _log.exception("job %s stays in the outbox", ", ".join(row.id for row in rows))

    def _synchronous_store(self, engine: sql.Engine) -> _Store:
        if not isinstance(engine, sql.Engine) or engine.dialect.is_async:
            raise TypeError(
                f"expected a synchronous Engine, not {engine!r}: use sqlalchemy.create_engine()"
                " with a driver such as psycopg"
            )
        return _Store(engine, self._statements)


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
    """The batches of rows that wait for the commit of a session's current transaction."""

    def __init__(self) -> None:
        self._batches: list[tuple[Outbox, sql.Connection, list[Row]]] = []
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

    def add(self, outbox: Outbox, connection: sql.Connection, row: Row) -> None:
        last = self._batches[-1] if self._batches else None
        if last and last[:2] == (outbox, connection) and len(last[2]) < _outbox.BATCH_SIZE:
            last[2].append(row)
        else:
            self._batches.append((outbox, connection, [row]))

    def _on_commit(self, session: orm.Session) -> None:
        self._has_committed = not session.in_nested_transaction()

    def _on_transaction_end(self, session: orm.Session, transaction: Any) -> None:
        if transaction.parent is not None:
            return
        batches = self._batches if self._has_committed else []
        self._batches, self._has_committed = [], False
        for outbox, connection, rows in batches:
            outbox._deliver(connection, rows)


class _Statements:
    """The statements that every job needs, which take longer to build than to run."""

    def __init__(self, table: sql.Table) -> None:
        has_id = table.c.id.in_(sql.bindparam("ids", expanding=True))
        self.table = table
        self.insert = table.insert()
        self.select_ids = sql.select(table.c.id).where(has_id)
        self.delete_ids = table.delete().where(has_id)
        self.delete_ids_without_sync = self.delete_ids.where(sql.text(_outbox.WITHOUT_SYNC))


class _Store:
    """Implements _outbox.Store."""

    def __init__(self, engine: sql.Engine, statements: _Statements) -> None:
        self.engine, self._statements, self._table = engine, statements, statements.table

    def _select(self, statement: Any) -> list[Row]:
        with self.engine.connect() as connection:
            return [Row(**values) for values in connection.execute(statement).mappings()]

    def _change(self, statement: Any, **parameters: object) -> int:
        with self.engine.begin() as connection:
            return int(connection.execute(statement, parameters).rowcount)

    def existing(self, ids: Sequence[str]) -> set[str]:
        """Returns those of the ids that have a row."""
        with self.engine.connect() as connection:
            return set(connection.scalars(self._statements.select_ids, {"ids": ids}))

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

    def claim(self, ids: Sequence[str], now: int) -> int:
        columns = self._table.c
        statement = self._table.update().where(columns.id.in_(ids), columns.attempts == 0)
        sent_at = sql.func.coalesce(columns.sent_at, sql.literal(now, sql.BigInteger))
        return self._change(statement.values(attempts=1, sent_at=sent_at))

    def delete_sent(self, ids: Sequence[str]) -> None:
        if self.engine.dialect.name == "postgresql":
            self._change(self._statements.delete_ids_without_sync, ids=ids)
        else:
            self._change(self._statements.delete_ids, ids=ids)


class _DeferredStore:
    """Records what a delivery does to its rows, for another thread to apply."""

    def __init__(self) -> None:
        self._updates: list[tuple[Row, dict[str, Any]]] = []
        self._sent: list[str] = []

    def update(self, row: Row, **changes: Any) -> bool:
        self._updates.append((row, changes))
        return True

    def delete_sent(self, ids: Sequence[str]) -> None:
        self._sent += ids

    def apply(self, store: _Store) -> None:
        if self._sent:
            store.delete_sent(self._sent)
        for row, changes in self._updates:
            store.update(row, **changes)
