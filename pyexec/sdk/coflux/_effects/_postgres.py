"""Asks PostgreSQL whether the transactions of an attempt have written, before psycopg commits them.

It wraps the generators that the synchronous and asynchronous classes of psycopg 3 share. A
statement that passes by these wrappers, or that they cannot ask about, may have written.
"""

from __future__ import annotations

import functools
import os
import re
import sys
from collections.abc import Callable, Generator
from typing import Any, TypeAlias
from weakref import WeakKeyDictionary, WeakSet

from coflux._effects import _sockets
from coflux._effects._protocols import Request

_Exchange: TypeAlias = Generator[Any, Any, Any]

_HAS_WRITTEN = b"SELECT pg_catalog.txid_current_if_assigned()"  # PostgreSQL 10 and newer

# The values of PQtransactionStatus.
_IDLE = 0
_IN_TRANSACTION = 2
_IN_ERROR = 3

# The commands that psycopg sends by itself, and that keep nothing.
_OWN_COMMANDS = (b"BEGIN", b"ROLLBACK", b"SAVEPOINT", b"RELEASE", b"DEALLOCATE")

# The next three only spare the question, or overrule its answer. None makes a statement a read.
# A query does the same inside a transaction, unlike VACUUM or CALL.
_QUERY = re.compile(
    rb"(?:[\s(]|--[^\n]*\n|/\*(?:[^*]|\*(?!/))*\*/)*(select|with|show|set)\b", re.IGNORECASE
)
# Notifications and changes on other servers leave the transaction without an ID.
_READ_TAGS = (b"SELECT", b"SHOW", b"SET", b"SAVEPOINT", b"RELEASE", b"ROLLBACK", b"LOCK")
_WRITES_WITHOUT_ID = re.compile(rb"pg_notify|dblink", re.IGNORECASE)

_can_ask: WeakKeyDictionary[Any, bool] = WeakKeyDictionary()
_exec_command: Any = None  # psycopg's own, once the wrappers are in place


class Statements:
    """What an attempt has done with psycopg."""

    def __init__(
        self, requests: list[Request], sockets: set[int], before_action: Callable[[], None]
    ) -> None:
        self._requests = requests
        self._sockets = sockets
        self._before_action = before_action
        self._may_have_committed = False
        self._unjudged = 0  # operations of cursors that have not reached run_statement
        self._started: WeakSet[Any] = WeakSet()  # the connections of those that still may
        # The connections with a transaction of this attempt, and whether it is known to write.
        self._open: WeakKeyDictionary[Any, bool] = WeakKeyDictionary()

    def may_have_written(self) -> bool:
        """Also asks about open transactions, which an exit handler or a later call could commit."""
        if self._may_have_committed or self._unjudged:
            return True
        still_open = [(c, writes) for c, writes in list(self._open.items()) if not c.closed]
        return any(writes or _ask_blocking(connection) for connection, writes in still_open)

    def note_connection(self, connection: Any) -> None:
        self._before_action()
        if not connection.closed:
            self._sockets.add(_sockets.inode(connection.fileno()))

    def note_error(self, connection: Any) -> None:
        """Records a lost response, unless the server has sent the error."""
        if _status(connection) not in (_IDLE, _IN_TRANSACTION, _IN_ERROR):
            self._requests.append(Request("an SQL statement"))

    def start_operation(self, start: Callable[[Any], _Exchange], connection: Any) -> _Exchange:
        """Precedes each use of a cursor, including COPY, streams and cursors on the server."""
        self.note_connection(connection)
        yield from start(connection)
        self._unjudged += 1
        self._started.add(connection)

    def run_statement(
        self, run: Callable[..., _Exchange], cursor: Any, query: Any, **options: Any
    ) -> _Exchange:
        connection = cursor.connection
        statement = self._noting_errors(connection, run(cursor, query, **options))
        if connection in self._started:
            self._started.discard(connection)
            self._unjudged -= 1
        # A pipeline runs the statement later, and one of several statements could be a COMMIT.
        if connection._pipeline or b";" in query.query.rstrip(b"; \t\r\n"):
            self._may_have_committed = True
        is_empty = not query.query.strip(b"; \t\r\n")  # a pool tests its connections with that
        if self._may_have_committed or is_empty:
            yield from statement
        elif _status(connection) != _IDLE:
            yield from self._run_in_transaction(cursor, query.query, statement)
        elif _QUERY.match(query.query) and (yield from _probe(connection)):
            yield from self._run_in_new_transaction(cursor, query.query, statement)
        else:
            self._may_have_committed = True
            yield from statement

    def _run_in_transaction(self, cursor: Any, text: bytes, statement: _Exchange) -> _Exchange:
        connection = cursor.connection
        self._open.setdefault(connection, False)
        try:
            yield from statement
        finally:
            if _status(connection) == _IDLE:  # the statement has ended the transaction
                self._may_have_committed = True
        tag = cursor.pgresult.command_status or b""
        if tag == b"COMMIT":  # AND CHAIN
            self._may_have_committed = True
        if not tag.startswith(_READ_TAGS) or _WRITES_WITHOUT_ID.search(text):
            self._open[connection] = True

    def _run_in_new_transaction(self, cursor: Any, text: bytes, statement: _Exchange) -> _Exchange:
        connection = cursor.connection
        try:
            yield from _exec_command(connection, b"BEGIN")
            yield from self._run_in_transaction(cursor, text, statement)
        except GeneratorExit:
            raise
        except BaseException:
            # After an error of the server, this rolls back. The connection must not stay in a
            # transaction that its user does not know of.
            if _status(connection) in (_IN_TRANSACTION, _IN_ERROR):
                yield from self._commit(connection)
            raise
        yield from self._commit(connection)

    def run_command(
        self, run: Callable[..., _Exchange], connection: Any, command: Any, *args: Any, **kw: Any
    ) -> _Exchange:
        """Runs one of the commands that psycopg sends by itself."""
        self.note_connection(connection)
        text = command if isinstance(command, bytes) else b""
        if connection._pipeline or not (text == b"COMMIT" or text.startswith(_OWN_COMMANDS)):
            self._may_have_committed = True
        elif text.startswith(b"BEGIN") and not self._may_have_committed:
            yield from _probe(connection)
        elif text == b"COMMIT":
            return (yield from self._commit(connection))
        result = yield from run(connection, command, *args, **kw)
        if _status(connection) == _IDLE:
            self._open.pop(connection, None)
        return result

    def _commit(self, connection: Any) -> _Exchange:
        writes = self._open.pop(connection, False)
        if _status(connection) == _IN_TRANSACTION and not self._may_have_committed:
            if writes or not _can_ask.get(connection) or (yield from _ask(connection)):
                self._may_have_committed = True
        return (yield from self._noting_errors(connection, _exec_command(connection, b"COMMIT")))

    def _noting_errors(self, connection: Any, exchange: _Exchange) -> _Exchange:
        try:
            return (yield from exchange)
        except BaseException:
            self.note_error(connection)
            raise


def _status(connection: Any) -> int:
    return int(connection.pgconn.transaction_status)


def _probe(connection: Any) -> _Exchange:
    """Returns whether the server understands the question. An error would abort a transaction."""
    if connection not in _can_ask and _status(connection) == _IDLE:
        try:
            yield from _exec_command(connection, _HAS_WRITTEN)
            _can_ask[connection] = True
        except Exception:
            if _status(connection) != _IDLE:
                raise
            _can_ask[connection] = False
    return _can_ask.get(connection, False)


def _ask(connection: Any) -> _Exchange:
    """Returns whether the open transaction has written. It fails as the commit would have."""
    try:
        result = yield from _exec_command(connection, _HAS_WRITTEN)
    except Exception:
        if _status(connection) == _IN_ERROR:
            yield from _exec_command(connection, b"ROLLBACK")
        raise
    return result.get_value(0, 0) is not None


def _ask_blocking(connection: Any) -> bool:
    if _status(connection) != _IN_TRANSACTION or not _can_ask.get(connection):
        return _status(connection) != _IDLE
    result = connection.pgconn.exec_(_HAS_WRITTEN)
    return result.ntuples != 1 or result.get_value(0, 0) is not None


def is_observed_library(path: str) -> bool:
    """Reports whether a native library is the one through which the wrapped psycopg sends."""
    if _exec_command is None:
        return False
    implementation = sys.modules["psycopg"].pq.__impl__
    if implementation == "python":
        return os.path.basename(path).startswith("libpq.")
    return os.path.basename(os.path.dirname(path)) == f"psycopg_{implementation}"


def patch(psycopg: Any, current: Callable[[], Statements | None]) -> bool:
    """Installs the wrappers, and returns False if this version of psycopg lacks one of the methods."""
    global _exec_command
    connection = getattr(psycopg, "BaseConnection", None)
    bases = getattr(psycopg, "Cursor", object).__mro__
    cursor = next((base for base in bases if base.__name__ == "BaseCursor"), None)
    wrappers = (
        (connection, "_start_query", Statements.start_operation),
        (connection, "_exec_command", Statements.run_command),
        (cursor, "_maybe_prepare_gen", Statements.run_statement),
    )
    if connection is None or not all(hasattr(cls, name) for cls, name, _ in wrappers):
        return False
    _exec_command = connection._exec_command
    for cls, name, wrapper in wrappers:
        setattr(cls, name, _wrap(getattr(cls, name), wrapper, current))
    return True


def _wrap(
    method: Callable[..., _Exchange],
    wrapper: Callable[..., _Exchange],
    current: Callable[[], Statements | None],
) -> Callable[..., _Exchange]:
    @functools.wraps(method)
    def observed(*args: Any, **kwargs: Any) -> _Exchange:
        if (statements := current()) is None:
            return method(*args, **kwargs)
        return wrapper(statements, method, *args, **kwargs)

    return observed
