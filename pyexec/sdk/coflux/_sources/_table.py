"""The SQL behind new_rows, for any DB-API driver.

It relies on as little of a driver as it can:

* Drivers with `%s` placeholders disagree on how to escape a `%`, but none changes a statement
  that has no parameters. So a query with a `%` gets its values as literals.
* A timestamp may be rounded when it is read, and again when it is bound. So SQL only narrows a
  range of timestamps to whole seconds, and Python compares the values as they were read.
* A result may be truncated without an error. So each scan is checked against its last row.
"""

from __future__ import annotations

import contextlib
import datetime
import decimal
import functools
import hashlib
import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

NAME = r'(?:[\w$]+|"[^"]+"|`[^`]+`|\[[^\]]+\])'
TABLE = rf"{NAME}(?:\.{NAME})*"

# A row takes up to two parameters. SQLite before 3.32 allows 999 in a statement.
_FETCH_ROWS = 499

_PLACEHOLDERS = {"qmark": "?", "format": "%s", "pyformat": "%s", "numeric": ":{}", "named": ":p{}"}

# The drivers of SQL Server, Oracle and Db2, which have FETCH instead of LIMIT.
_FETCH_DRIVERS = ("pyodbc", "pymssql", "mssql_python", "oracledb", "cx_Oracle", "ibm_db_dbi")

# ODBC serves any database. These get LIMIT, and the others the standard's FETCH.
_LIMIT_DATABASES = "sqlite|mysql|mariadb|redshift|vertica|clickhouse|hive|impala|spark|bigquery"
_SQL_DBMS_NAME = 17

_Row = tuple[Any, ...]


class Spec(NamedTuple):
    source: str
    order_by: str
    key: tuple[str, ...]
    lookback: float
    max_per_poll: int

    @property
    def table(self) -> str:
        """The table's name. For a query, this is the first table that it reads from."""
        if re.fullmatch(TABLE, self.source):
            return self.source
        # Ignore comments, string literals and the FROM in calls such as extract(year from day).
        text = re.sub(
            r"(?is)--[^\n]*|/\*.*?\*/|'[^']*'|\b(extract|substring|trim)\s*\([^()]*\)",
            " ",
            self.source,
        )
        found = re.search(rf"\bfrom\s+({TABLE})", text, re.IGNORECASE)
        return found[1] if found else "query"

    @property
    def columns(self) -> list[str]:
        """The columns that identify a row."""
        return list(dict.fromkeys([self.order_by, *self.key]))


def digest_of(values: Iterable[Any]) -> bytes:
    """Hashes values independently of the session's time zone and the driver's types."""
    strings = []
    for value in values:
        if isinstance(value, datetime.datetime) and value.tzinfo:
            value = value.timestamp()
        strings.append(
            bytes(value).hex() if isinstance(value, (bytes, bytearray, memoryview)) else str(value)
        )
    return hashlib.sha256(ascii(strings).encode()).digest()[:8]


def comparable(value: Any) -> Any:
    """Converts an aware timestamp to UTC. Python misorders the hour that repeats each fall."""
    if isinstance(value, datetime.datetime) and value.tzinfo:
        with contextlib.suppress(OverflowError):
            return value.astimezone(datetime.timezone.utc)
    return value


class Table:
    """Queries the source. Conditions use NUL characters as parameter placeholders."""

    def __init__(self, cursor: Any, spec: Spec) -> None:
        self._cursor, self._spec = cursor, spec
        self._driver = _driver(cursor)
        package = self._driver.__name__.partition(".")[0]
        database = cursor.connection.getinfo(_SQL_DBMS_NAME) if package == "pyodbc" else package
        self._sqlite = database in ("sqlite3", "SQLite")
        self._limit = (
            "OFFSET 0 ROWS FETCH NEXT {} ROWS ONLY"
            if package in _FETCH_DRIVERS and not re.search(_LIMIT_DATABASES, database.lower())
            else "LIMIT {}"
        )
        source = spec.source
        if database == "SQLite":  # its ODBC driver looks for quotes and placeholders in comments
            source = re.sub(
                rf"(?s)('[^']*'|{NAME})|--[^\n]*|/\*.*?\*/", lambda found: found[1] or " ", source
            )
        # The line break ends a comment in the last line of the query.
        self._from = f"FROM {source} q" if source == spec.table else f"FROM ({source}\n) q"
        self._order_by = f"q.{spec.order_by}"
        self._key = ", ".join(
            f"q.{column} AS coflux_key_{index}" for index, column in enumerate(spec.columns)
        )

    def keys(self, above: Any, limit: int, descending: bool = False) -> list[_Row]:
        """Returns the keys of the first rows above a value, in order."""
        self._last_scan_args = above, limit, descending
        where, values = self._range(_around(above)[0], None)
        size = limit
        while True:
            scanned = self._checked_scan(where, values, size, descending)
            keys = [key for key in scanned if _within(key[0], above, None)]
            if len(scanned) < size or len(keys) >= limit:
                return keys[:limit]
            size = limit + 2 * (len(scanned) - len(keys))

    def _checked_scan(
        self, where: str, values: list[Any], limit: int, descending: bool
    ) -> list[_Row]:
        """Returns a scan that has reached either its limit or the last row."""
        for _ in range(3):  # the last row may be deleted between the two queries
            last = self._scan(where, values, 1, not descending)
            keys = self._scan(where, values, limit, descending)
            for value, *_ in (*last, *keys):
                if self._is_invalid_date(value):
                    raise ValueError(
                        f"a row of {self._spec.table} has an invalid date in {self._spec.order_by},"
                        f" which the driver reads as {value!r}. Correct it, or leave it out with a"
                        " WHERE clause"
                    )
            if len(keys) == limit or not last or digest_of(last[0]) in map(digest_of, keys[::-1]):
                return keys
            if keys and (keys[-1][0] < last[0][0] if descending else keys[-1][0] > last[0][0]):
                return keys
        raise RuntimeError(
            f"the database returned only {len(keys):,} rows of {self._spec.table}, but has more."
            " Remove the limit on the size of results from the connection or its user"
        )

    def _scan(self, where: str, values: list[Any], limit: int, descending: bool) -> list[_Row]:
        order = ", ".join(
            f"q.{column}{' DESC' if descending else ''}" for column in self._spec.columns
        )
        keys = self._select(
            self._key, f"{where} ORDER BY {order} {self._limit.format(limit)}", values
        )
        return [(comparable(key[0]), *key[1:]) for key in keys]

    def count(self, above: Any, up_to: Any) -> int:
        """Returns the number of rows in a range of values."""
        lower, upper = _around(above), _around(up_to)
        count = int(self._select("count(*)", *self._range(lower[1], upper[0]))[0][0])
        if edges := [edge for edge in (lower, upper) if edge[0] != edge[1]]:
            where, values = self._ranges(edges)
            groups = self._select(
                f"{self._order_by}, count(*)", f"{where} GROUP BY {self._order_by}", values
            )
            count += sum(int(rows) for value, rows in groups if _within(value, above, up_to))
        return count

    def rows(self, keys: dict[bytes, _Row]) -> Iterator[tuple[bytes, dict[str, Any]]]:
        """Yields the rows with these keys in the same order, skipping any that were deleted."""
        digests, missing_digests = list(keys), []
        for start in range(0, len(digests), _FETCH_ROWS):
            chunk = digests[start : start + _FETCH_ROWS]
            values = list(dict.fromkeys(keys[digest][0] for digest in chunk))
            placeholders = ", ".join("\0" * len(values))
            found = self._fetch(f"{self._order_by} IN ({placeholders})", values)
            ranges = {_around(keys[digest][0]) for digest in chunk if digest not in found}
            if rounded := [(low, high) for low, high in ranges if low != high]:
                found.update(self._fetch(*self._ranges(rounded)))
            for digest in chunk:
                if digest in found:
                    yield digest, found[digest]
                else:
                    missing_digests.append(digest)
        if missing_digests:
            self._check_deleted(missing_digests)

    def _fetch(self, where: str, values: list[Any]) -> dict[bytes, dict[str, Any]]:
        """Returns whole rows by the digests of their keys."""
        width = len(self._spec.columns)
        rows = self._select(f"{self._key}, q.*", where, values)
        columns = [column[0] for column in self._cursor.description][width:]
        if len(set(columns)) < len(columns):
            raise ValueError(
                f"the query has several columns with the same name: {', '.join(columns)}."
                " Rename them with AS"
            )
        return {
            digest_of(row[:width]): {
                column: bytes(cell) if isinstance(cell, memoryview) else cell
                for column, cell in zip(columns, row[width:])
            }
            for row in rows
        }

    def _check_deleted(self, missing_digests: list[bytes]) -> None:
        """Rejects a column whose values do not round-trip, such as MySQL's FLOAT."""
        rescanned = {digest_of(key): key for key in self.keys(*self._last_scan_args)}
        for digest in missing_digests:
            if digest in rescanned:
                raise ValueError(
                    f"the row with {self._spec.order_by} = {rescanned[digest][0]!r} cannot be"
                    " selected by that value. If the driver rounds or reformats it, order by"
                    " another column. If the connection limits the size of results, remove the limit"
                )

    def check_id_reuse(self) -> None:
        """Rejects an id column whose values SQLite may reuse between polls."""
        spec = self._spec
        if not self._sqlite or spec.key:
            return
        table, column = (
            name.rpartition(".")[2].strip('"`[]').lower() for name in (spec.table, spec.order_by)
        )
        definitions = self._run(
            "SELECT sql FROM sqlite_master WHERE type = 'table' AND lower(name) = ?", [table]
        )
        if not definitions or "autoincrement" in definitions[0][0].lower():
            return
        primary = self._run(
            "SELECT lower(name), lower(type) FROM pragma_table_info(?) WHERE pk", [table]
        )
        if column in ("rowid", "oid", "_rowid_") or primary == [(column, "integer")]:
            raise ValueError(
                f"{spec.table} has no AUTOINCREMENT, so SQLite reuses the {column} of a deleted"
                " last row for the next row. "
                "Specify a column that distinguishes them and never changes, such as"
                ' key="created_at". '
                f'If rows are never deleted, use key="{spec.order_by}"'
            )

    @functools.cached_property
    def _has_value(self) -> str:
        """The condition that excludes NULL, and the zero date that stands for it in MySQL."""
        not_null = f"{self._order_by} IS NOT NULL"
        lowest = [] if self._sqlite else self._scan(not_null, [], 1, descending=False)
        if lowest and self._is_invalid_date(lowest[0][0]):
            return f"{self._order_by} >= '0001-01-01'"
        return not_null

    def _is_invalid_date(self, value: Any) -> bool:
        """Reports whether a value of the last scan is a date that Python cannot represent."""
        if not isinstance(value, str):
            return value is None
        return bool(re.match(r"0000-|\d{4}-(00|\d\d-00)", value)) and any(
            getattr(self._driver, name) == self._cursor.description[0][1]
            for name in ("DATE", "DATETIME")
            if hasattr(self._driver, name)
        )

    def _range(self, above: Any, up_to: Any) -> tuple[str, list[Any]]:
        where, values = (
            (self._has_value, []) if above is None else (f"{self._order_by} > \0", [above])
        )
        if up_to is None:
            return where, values
        return f"{where} AND {self._order_by} <= \0", [*values, up_to]

    def _ranges(self, ranges: list[tuple[Any, Any]]) -> tuple[str, list[Any]]:
        conditions = [self._range(*bounds) for bounds in ranges]
        return (
            " OR ".join(f"({where})" for where, _ in conditions),
            [value for _, values in conditions for value in values],
        )

    def _select(self, columns: str, where: str, values: Sequence[Any]) -> list[_Row]:
        sql, style = f"SELECT {columns} {self._from} WHERE {where}", self._driver.paramstyle
        if _PLACEHOLDERS[style] == "%s" and "%" in sql:
            fillers, values = [_literal(value) for value in values], []
        else:
            fillers = [_PLACEHOLDERS[style].format(index + 1) for index in range(len(values))]
        sql = "".join(part + filler for part, filler in zip(sql.split("\0"), [*fillers, ""]))
        named = {f"p{number}": value for number, value in enumerate(values, 1)}
        return self._run(sql, named if style == "named" else tuple(values))

    def _run(self, sql: str, parameters: Any) -> list[_Row]:
        if parameters:
            self._cursor.execute(sql, parameters)
        else:
            self._cursor.execute(sql)
        return [
            tuple(row.values() if isinstance(row, Mapping) else row)
            for row in self._cursor.fetchall()
        ]


def _around(value: Any) -> tuple[Any, Any]:
    """Returns whole seconds that enclose a timestamp, however it was rounded.

    Any other value is exact, and is returned twice.
    """
    if not isinstance(value, datetime.datetime):
        return value, value
    whole, second = value.replace(microsecond=0), datetime.timedelta(seconds=1)
    try:
        return whole - second, whole + 2 * second
    except OverflowError:  # the first or last timestamp, which is a placeholder
        return value, value


def _within(value: Any, above: Any, up_to: Any) -> bool:
    """Applies the bounds of a range that SQL has applied only approximately."""
    value = comparable(value)
    if isinstance(above, datetime.datetime) and value <= above:
        return False
    return not (isinstance(up_to, datetime.datetime) and value > up_to)


def _literal(value: Any) -> str:
    """Returns a value of the order_by column as SQL."""
    if isinstance(value, (int, float, decimal.Decimal)) and decimal.Decimal(value).is_finite():
        return format(value, "f") if isinstance(value, decimal.Decimal) else str(value)
    text = str(value)
    if isinstance(value, datetime.datetime):  # SQL Server's datetime takes three digits at most
        text = value.isoformat(timespec="auto" if value.microsecond % 1000 else "milliseconds")
    if re.search(r"[^ -~]|['\\]", text):  # databases disagree on how to escape these
        raise ValueError(f"order_by needs a number or a timestamp, and one row has {value!r}")
    return f"'{text}'"


def _driver(cursor: object) -> Any:
    """Returns the DB-API module that a cursor belongs to."""
    for base in type(cursor).__mro__:
        name = base.__module__
        while name:
            if getattr(sys.modules.get(name), "paramstyle", None) in _PLACEHOLDERS:
                return sys.modules[name]
            name = name.rpartition(".")[0]
    raise TypeError(
        f"connect must return a DB-API connection, but the module of {type(cursor)} has no"
        " paramstyle"
    )
