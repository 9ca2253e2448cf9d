"""Keeps the Django database connections of executions from breaking the isolation of tests.

Django opens a connection for each thread, so an execution is never inside the test's transaction.
Sharing that connection would hide what matters on a node: commits, on_commit() and failed queries.
"""

from __future__ import annotations

import importlib
import sys
import threading
from typing import Any

from coflux._execution import _context
from coflux._testing._errors import IsolationError
from coflux._testing._worker import Worker

_ADVICE = "Mark the test with @pytest.mark.django_db(transaction=True), or use TransactionTestCase"


class DjangoConnections:
    """The connections that the executions of one test have opened. Create it in the test's thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._opened: dict[Any, threading.Thread] = {}
        self._test_connections: dict[str, Any] = {}  # by alias
        self._signal: Any = None
        conf = sys.modules.get("django.conf")
        if conf is not None and conf.settings.configured:
            connections = importlib.import_module("django.db").connections
            self._test_connections = {alias: connections[alias] for alias in connections}
            self._signal = importlib.import_module("django.db.backends.signals").connection_created
            self._signal.connect(self._on_connect)
            self._inserted = importlib.import_module("coflux.django._transactions").row_inserted
            self._inserted.connect(self._on_outbox_row)

    def _in_test_transaction(self, alias: str) -> bool:
        # Django marks the transactions that it rolls back after a test.
        blocks = getattr(self._test_connections.get(alias), "atomic_blocks", ())
        return any(block._from_testcase for block in blocks)

    def _on_outbox_row(self, sender: str, **_: object) -> None:
        if self._in_test_transaction(sender):
            raise IsolationError(
                "a job was written to the outbox, but this test runs in a transaction that never"
                f" commits, so the job would never start. {_ADVICE}"
            )

    def _on_connect(self, connection: Any, **_: object) -> None:
        worker = _context.entered()
        if not isinstance(worker, Worker):
            return
        if self._in_test_transaction(connection.alias):
            _close(connection)
            worker.abort(
                IsolationError(
                    f"{worker.job.target} uses the database {connection.alias!r}, but this test"
                    " runs in a transaction. Tasks have their own connections, so they would not"
                    f" see its rows, and theirs would not be rolled back. {_ADVICE}"
                )
            )
        with self._lock:
            self._opened[connection] = threading.current_thread()

    def close_unused(self) -> None:
        """Closes the connections of the calling thread, and of threads that have ended."""
        current = threading.current_thread()
        with self._lock:
            unused = [
                connection
                for connection, thread in self._opened.items()
                if thread is current or not thread.is_alive()
            ]
            for connection in unused:
                del self._opened[connection]
        for connection in unused:
            _close(connection)

    def close(self) -> None:
        """Closes all connections, including those of thread pools that outlive the test."""
        if self._signal is not None:
            self._signal.disconnect(self._on_connect)
            self._inserted.disconnect(self._on_outbox_row)
        with self._lock:
            opened, self._opened = self._opened, {}
        for connection in opened:
            _close(connection)


def _close(connection: Any) -> None:
    connection.inc_thread_sharing()
    try:
        # SQLite's own close() ignores in-memory databases. The test's connection keeps those alive.
        base = importlib.import_module("django.db.backends.base.base")
        base.BaseDatabaseWrapper.close(connection)
    finally:
        connection.dec_thread_sharing()
