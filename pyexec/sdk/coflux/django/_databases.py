"""Manages database connections around calls, and refuses databases that would lose data."""

from __future__ import annotations

import atexit
import os
import sys
import urllib.parse
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django import db
from django.core.exceptions import ImproperlyConfigured

from coflux._execution import _context

_ADVICE = (
    "If the settings fall back to SQLite when a variable is missing, set it with 'coflux env set',"
    " or list it under secrets in [tool.coflux] of pyproject.toml"
)

_inherited: list[object] = []  # connections of the parent process, which must never be closed here
_shared_calls = 0  # the calls that are running in this process, with share_process


def manage() -> None:
    """Closes what the setup has opened, and treats each later call like a request."""
    _close_all()
    if _request not in _context.call_hooks:
        _context.call_hooks.append(_request)
        atexit.register(_close_all)
        os.register_at_fork(after_in_child=_forget_inherited)


@contextmanager
def _request() -> Iterator[None]:
    # Not request_started and request_finished, whose other receivers expect an HTTP request.
    global _shared_calls
    if not _context.active() or not _context.execution().job.shared_calls:
        _clean_up()
        pool_threads = _pool_threads()
        try:
            yield
        finally:
            _clean_up()
            _keep_threads(_pool_threads() - pool_threads)
        return
    _clean_up_shared()
    _shared_calls += 1
    try:
        yield
    finally:
        _shared_calls -= 1
        _clean_up_shared()


def _pool_threads() -> int:
    """Returns the number of threads in Django's psycopg pools: their workers and schedulers."""
    backend = sys.modules.get("django.db.backends.postgresql.base")
    pools = getattr(getattr(backend, "DatabaseWrapper", None), "_connection_pools", {})
    return sum(pool.num_workers + 1 for pool in pools.values() if not pool.closed)


def _keep_threads(count: int) -> None:
    if process := getattr(sys.modules.get("coflux._runtime._executing._execute"), "_process", None):
        process.keep_threads(count)


def _clean_up() -> None:
    _clean_up_thread()
    if executor := _query_executor():
        executor.submit(_clean_up_thread).result()


def _clean_up_shared() -> None:
    """Cleans up before the next query. Calls that are running keep their connection if it works."""
    if executor := _query_executor():
        executor.submit(_close_broken if _shared_calls else _clean_up_thread)


def _query_executor() -> Any:
    """Returns the executor in which a coroutine's queries run, if it has been used."""
    sync_to_async = getattr(sys.modules.get("asgiref.sync"), "SyncToAsync", None)
    executor = getattr(sync_to_async, "single_thread_executor", None)
    is_used = executor is not None and any(thread.is_alive() for thread in executor._threads)
    return executor if is_used else None


def _close_broken() -> None:
    for connection in db.connections.all(initialized_only=True):
        if connection.errors_occurred and connection.connection is not None:
            connection.errors_occurred = False
            if not connection.is_usable():
                connection.close()


def _clean_up_thread() -> None:
    db.reset_queries()
    for connection in db.connections.all(initialized_only=True):
        if _has_transaction(connection):
            # The next call must not join it. Inside of an atomic block, Django would not reconnect.
            connection.in_atomic_block = connection.closed_in_transaction = False
            connection.close()
    db.close_old_connections()
    if (cache := sys.modules.get("django.core.cache")) is not None:
        cache.close_caches()


def _has_transaction(connection: Any) -> bool:
    """Also asks the drivers of PostgreSQL and SQLite, because Django does not notice a raw BEGIN."""
    driver = connection.connection
    if connection.in_atomic_block or driver is None:
        return bool(connection.in_atomic_block)
    if connection.vendor == "postgresql":
        return bool(driver.info.transaction_status)  # 0 is idle
    return connection.vendor == "sqlite" and bool(driver.in_transaction)


def _close_all() -> None:
    db.connections.close_all()
    for connection in db.connections.all(initialized_only=True):
        if connection.alias in getattr(connection, "_connection_pools", ()):
            connection.close_pool()


def _forget_inherited() -> None:
    """Makes a forked process open its own connections."""
    for connection in db.connections.all(initialized_only=True):
        if connection.connection is not None:
            _inherited.append(connection)
            del db.connections[connection.alias]
        if pools := getattr(connection, "_connection_pools", None):
            _inherited.append(dict(pools))
            pools.clear()


def vendor() -> str:
    return str(db.connections[db.DEFAULT_DB_ALIAS].vendor)


def check_same_vendor(enqueued_with: str | None) -> None:
    """Refuses to use SQLite for a job of an application that has a database server."""
    if enqueued_with not in (None, "sqlite", "unknown") and vendor() == "sqlite":
        name = db.connections[db.DEFAULT_DB_ALIAS].settings_dict["NAME"]
        raise ImproperlyConfigured(
            f"this task was enqueued by an application that uses {enqueued_with}, but on this node"
            f' DATABASES["default"] is the SQLite file {name}. {_ADVICE}'
        )


def check_sqlite_files() -> None:
    """Refuses writable SQLite files that the web application cannot be using."""
    deployed = os.environ.get("COFLUX_DEPLOYED")
    for connection in db.connections.all():
        path = str(connection.settings_dict["NAME"])
        if connection.vendor != "sqlite" or connection.creation.is_in_memory_db(path):
            continue
        if path.startswith("file:"):
            url = urllib.parse.urlsplit(path)
            if {"mode=ro", "immutable=1"} & {*url.query.split("&")}:
                continue
            path = urllib.parse.unquote(url.path)
        if not os.path.isabs(path):
            problem = "a relative path, but each call has its own working directory"
        elif deployed and os.path.realpath(path).startswith(
            os.path.join(os.path.realpath(deployed), "")
        ):
            path = os.path.relpath(os.path.realpath(path), os.path.realpath(deployed))
            problem = (
                "inside the deployed code. The web application would not see its rows, and the next"
                " deploy would drop them"
            )
        else:
            continue
        raise ImproperlyConfigured(
            f'DATABASES["{connection.alias}"] is the SQLite file {path}, which is {problem}.'
            f" {_ADVICE}. To use SQLite, give it an absolute path outside of the deployed code"
        )
