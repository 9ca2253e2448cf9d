"""Refuses a call's changes to an SQLite database beside the deployed code, which would be lost.

File modes cannot do that for root. Reads, temporary tables, and a database that the import builds
for itself keep working.
"""

from __future__ import annotations

import os
from functools import cache, wraps
from typing import Any
from urllib.parse import unquote, urlsplit

from coflux._base import _package
from coflux._execution import _context

# SQLite's codes for an authorizer.
_ROW_CHANGES = (9, 18, 23)  # DELETE, INSERT and UPDATE
_OK = 0
_DENY = 1

# SQLite prepares writes to these tables even to read a virtual table, or for CREATE IF NOT EXISTS.
_INTERNAL_TABLES = ("sqlite_master", "sqlite_schema", "_node", "_rowid", "_parent")
_FACTORY_POSITION = 4  # among the arguments of connect() after the database

_PROBLEM = (
    "{} cannot be changed, because it is beside the deployed code: other nodes have their own copy,"
    " and the next deploy would drop its rows. Keep the database in a directory outside of the"
    " project, such as /var/lib/myapp, and use its absolute path"
)


def patch(dbapi: Any) -> None:
    """Wraps connect in sqlite3.dbapi2, before sqlite3 imports it from there."""
    original = dbapi.connect

    @wraps(original)
    def connect(database: Any, *args: Any, **kwargs: Any) -> Any:
        name = _deployed_name(database)
        if not name or len(args) > _FACTORY_POSITION:
            return original(database, *args, **kwargs)
        kwargs["factory"] = _guarded_connection(
            kwargs.get("factory", dbapi.Connection), dbapi.Cursor
        )
        connection = original(database, *args, **kwargs)
        connection._coflux_guard = _Guard(name)
        connection.set_authorizer(connection._coflux_guard.authorize)
        return connection

    dbapi.connect = connect


def _deployed_name(database: Any) -> str:
    """Returns the path of a database within the deployed code, or "" if it is elsewhere."""
    try:
        path = os.fsdecode(database)
        if path.startswith("file:"):
            uri = urlsplit(path)
            path = "" if "mode=memory" in uri.query else unquote(uri.path)
        if path in ("", ":memory:"):
            return ""
        root = os.path.join(os.path.realpath(os.environ["COFLUX_DEPLOYED"]), "")
        path = os.path.realpath(path)
    except (KeyError, OSError, TypeError, ValueError):  # connect() reports an invalid name
        return ""
    return path.removeprefix(root) if path.startswith(root) else ""


class _Guard:
    def __init__(self, name: str) -> None:
        self.name = name
        self.has_refused = False

    def authorize(self, action: int, table: str, column: str, database: str, source: str) -> int:
        if action not in _ROW_CHANGES or database != "main" or table.endswith(_INTERNAL_TABLES):
            return _OK
        job = getattr(_context.entered(), "job", None)
        if job is None or job.old_run or _package.OLD_DEFAULTS in os.environ:
            return _OK
        self.has_refused = True
        return _DENY


def _explaining(method: Any) -> Any:
    """Wraps a method of a connection or a cursor, to replace SQLite's "not authorized"."""

    @wraps(method)
    def run(self: Any, /, *args: Any, **kwargs: Any) -> Any:
        try:
            return method(self, *args, **kwargs)
        except Exception as exc:
            guard = getattr(getattr(self, "connection", self), "_coflux_guard", None)
            if guard is not None and guard.has_refused:
                guard.has_refused = False
                exc.args = (_PROBLEM.format(guard.name),)
            raise

    return run


@cache
def _guarded(base: Any) -> Any:
    if not isinstance(base, type):
        return base
    names = ("execute", "executemany", "executescript")
    return type(base.__name__, (base,), {name: _explaining(getattr(base, name)) for name in names})


@cache
def _guarded_connection(base: Any, default_cursor: type) -> Any:
    def cursor(self: Any, factory: Any = default_cursor) -> Any:
        return base.cursor(self, _guarded(factory))

    has_own_cursor = type(getattr(base, "cursor", None)).__name__ != "method_descriptor"
    if has_own_cursor:
        return _guarded(base)
    return type(base.__name__, (_guarded(base),), {"cursor": cursor})
