"""new_rows: a trigger for the rows of a table, through any DB-API connection.

A database assigns ids and timestamps on insert, but a row is visible only on commit. A cursor alone
therefore skips rows that commit late. So the state has three parts:

* The window: all rows above `floor`. Each poll reads their keys and compares them with the digests
  in the state. A row is new if it has no digest, wherever it sorts.
* The floor (low watermark). It advances to a row once `lookback` has passed since the row was seen.
  All lower ids were already assigned, so their transactions have ended or have exceeded `lookback`.
* The buckets (key `bands`): row counts for ranges below the floor. A growing count reveals rows that
  committed too late. They can no longer be identified, but they are reported.
"""

from __future__ import annotations

import datetime
import decimal
import hashlib
import math
import re
import struct
import sys
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any, NamedTuple

from coflux._logs import log_warning
from coflux._options import milliseconds, names
from coflux._skipped import Skipped
from coflux._triggers import Trigger, trigger

if TYPE_CHECKING:
    from coflux._options import Duration, Names, Tags

# The window holds at least MIN_WINDOW rows regardless of their age, and at most about MAX_WINDOW.
MIN_WINDOW, MAX_WINDOW = 1_000, 100_000

# The rows below the window are counted in up to MAX_BUCKETS ranges of about BUCKET_ROWS each.
MAX_BUCKETS, BUCKET_ROWS = 4, 25_000

# Large rows and binary values are stored and replicated individually, as blobs. A poll stops early
# at this many blobs or bytes. Otherwise it could time out and never get through a backlog.
MAX_BLOBS, MAX_BYTES = 1_000, 100_000_000
_BLOB_SIZE = 2_000
_INLINE = (
    type(None),
    int,
    float,
    str,
    list,
    dict,
    decimal.Decimal,
    uuid.UUID,
    datetime.date,
    datetime.time,
    datetime.timedelta,
)

# SQLite before 3.32 allows 999 parameters in a statement, and Oracle 1,000 items in a list.
_MAX_PARAMETERS = 500

_PLACEHOLDERS = {"qmark": "?", "format": "%s", "pyformat": "%s", "numeric": ":{}", "named": ":p{}"}

# The drivers of SQL Server, Oracle and Db2, which have FETCH instead of LIMIT.
_FETCH_DRIVERS = ("pyodbc", "pymssql", "mssql_python", "oracledb", "cx_Oracle", "ibm_db_dbi")

_NAME = r'(?:[\w$]+|"[^"]+"|`[^`]+`|\[[^\]]+\])'
_TABLE = rf"{_NAME}(?:\.{_NAME})*"


def new_rows(
    connect: Callable[[], Any],
    source: str,
    *,
    order_by: str = "id",
    key: Names = (),
    lookback: Duration = "1h",
    max_per_poll: int = 10_000,
    every: Duration = "1m",
    timeout: Duration = "5m",
    batch: bool | int = False,
    existing: bool = True,
    requires: Tags | None = None,
    secrets: Names = (),
    name: str | None = None,
    expect: str | None = None,
) -> Trigger:
    """Starts a workflow for each new row of a table: `@workflow(on=new_rows(connect, "orders"))`.

    The workflow's first parameter receives the row as a dict. Rows are found even if their
    transactions commit out of order, within `lookback` and 100,000 later rows.

    connect: a function that returns a new DB-API connection. Each poll calls it, only reads, and
        closes the connection.
    source: the name of a table or view, or a `SELECT` without parameters, `ORDER BY` and `LIMIT`.
    order_by: an indexed column that grows with each insert: a number or a timestamp.
    key: additional columns that identify a row, if `order_by` alone does not. They must not change.
    lookback: how long a transaction may take from the insert to the commit.
    max_per_poll: the maximum number of rows that one poll delivers. Later polls deliver the
        rest.
    every: the polling interval.
    timeout: the time after which a poll fails.
    batch: True passes all rows of a poll to one run, as a list; a number limits the list's length.
    existing: whether rows that already exist at the first poll also start runs.
    requires: tags of the nodes that can reach the database; by default, the workflow's tags.
    secrets: names of secrets to provide to `connect` in os.environ.
    name: same as in `new_files`.
    expect: same as in `new_files`.
    """
    if not callable(connect) or hasattr(connect, "cursor"):
        raise TypeError(
            "new_rows() takes a connection factory, such as lambda: sqlite3.connect(path)"
        )
    query = source.strip().rstrip(";").rstrip() if isinstance(source, str) else ""
    if not re.fullmatch(_TABLE, query) and not re.search(r"\bselect\b", query, re.IGNORECASE):
        raise ValueError(
            f"source must be the name of a table or a SELECT statement, not {source!r}"
        )
    for column in (order_by, *names(key)):
        if not isinstance(column, str) or not re.fullmatch(_NAME, column):
            raise ValueError(f"order_by and key take plain column names, not {column!r}")
    if not isinstance(max_per_poll, int) or not 1 <= max_per_poll <= 50_000:
        raise ValueError(f"max_per_poll must be a number from 1 to 50,000, not {max_per_poll!r}")
    spec = _Spec(
        query,
        order_by,
        names(key),
        milliseconds("lookback", lookback) / 1000,
        max_per_poll,
        existing,
    )

    def poll(state: dict[str, Any]) -> list[Any]:
        with closing(connect()) as connection, closing(connection.cursor()) as cursor:
            return _poll(spec, _Table(cursor, spec), state)

    poll.__name__ = f"new_rows({spec.table})"
    return trigger(
        poll,
        every=every,
        timeout=timeout,
        batch=batch,
        requires=requires,
        secrets=secrets,
        name=name,
        expect=expect,
    )


class _Spec(NamedTuple):
    source: str
    order_by: str
    key: tuple[str, ...]
    lookback: float
    max_per_poll: int
    existing: bool

    @property
    def table(self) -> str:
        """The table's name. For a query, this is the first table that it reads from."""
        if re.fullmatch(_TABLE, self.source):
            return self.source
        # Ignore comments, string literals and the FROM in calls such as extract(year from day).
        text = re.sub(
            r"(?is)--[^\n]*|/\*.*?\*/|'[^']*'|\b(extract|substring|trim)\s*\([^()]*\)",
            " ",
            self.source,
        )
        found = re.search(rf"\bfrom\s+({_TABLE})", text, re.IGNORECASE)
        return found[1] if found else "query"

    @property
    def columns(self) -> list[str]:
        """The columns that identify a row."""
        return list(dict.fromkeys([self.order_by, *self.key]))


class _Entry(NamedTuple):
    """The stored record of a delivered row in the window."""

    content: bytes  # a digest of all its columns at the time of delivery
    since: int  # when it was found, or when it was first missing
    missing: bool = False


_PACKED = struct.Struct(">8s4sI?")  # the digest of a row's key, and its _Entry


def _poll(spec: _Spec, table: _Table, state: dict[str, Any]) -> list[Any]:
    """Returns the new rows. It changes the state only after the last query has succeeded."""
    _check_state(spec, state)
    table.check_id_reuse()
    if state and "window" not in state:  # a hand-written trigger that kept the last id
        floor = top = state["last"]
    else:
        floor, top = state.get("floor"), state.get("top")
    entries = {row[0]: _Entry(*row[1:]) for row in _PACKED.iter_unpack(state.get("window", b""))}
    buckets: list[list[Any]] = [list(bucket) for bucket in state.get("bands", ())]
    cutoff = time.time() - spec.lookback  # take this before reading the keys, and `now` after
    skip = not state and not spec.existing
    if skip:
        keys = table.keys(None, MIN_WINDOW + BUCKET_ROWS, descending=True)[::-1]
        if len(keys) == MIN_WINDOW + BUCKET_ROWS:
            floor = keys[0][0]
            keys = [key for key in keys if key[0] != floor]
        complete = True
    else:
        limit = len(entries) + spec.max_per_poll
        keys = table.keys(floor, limit)
        complete = len(keys) < limit or top is None or keys[-1][0] > top
    now = math.ceil(time.time())
    window = _by_digest(spec, keys)

    if complete:
        _mark_missing(entries, window, now, cutoff)
    unknown = [digest for digest in window if digest not in entries or entries[digest].missing]
    if skip:
        entries.update(dict.fromkeys(unknown, _Entry(b"", 0)))
    to_fetch = unknown[-MIN_WINDOW:] if skip else unknown[: spec.max_per_poll]
    rows = table.rows({digest: window[digest] for digest in to_fetch})
    found: list[Any] = []
    blobs = size = 0
    for digest, row in rows:
        content = _digest(row.values())[:4]
        # A row that reappears unchanged was hidden by a reload or a lagging replica. If its content
        # differs, it is a new row with a reused id.
        if not skip and (digest not in entries or entries[digest].content != content):
            found.append(row)
        entries[digest] = _Entry(content, now)
        top = window[digest][0] if top is None else max(top, window[digest][0])
        row_size = sum(len(cell if isinstance(cell, bytes) else str(cell)) for cell in row.values())
        blobs += (row_size > _BLOB_SIZE) + sum(
            not isinstance(cell, _INLINE) for cell in row.values()
        )
        size += row_size
        if not skip and (blobs >= MAX_BLOBS or size >= MAX_BYTES):
            break

    found += _recount(spec, table, buckets)
    lowest = buckets[0][0] if buckets else floor
    if not window and lowest is not None:  # the ids may have restarted below all buckets
        buckets.insert(0, [None, lowest, table.count(None, lowest)])
    for value, count in _retire(entries, window, cutoff):
        if not buckets or buckets[-1][2] >= BUCKET_ROWS:
            buckets = [*buckets[1 - MAX_BUCKETS :], [floor, value, 0]]
        floor = buckets[-1][1] = value
        buckets[-1][2] += count

    if state.get("source", spec.source) != spec.source:
        log_warning(
            "the query has changed: recent rows that now match start runs, but older ones do not"
        )
    packed = b"".join(_PACKED.pack(digest, *entry) for digest, entry in entries.items())
    state.clear()
    state.update(
        reads=_describe(spec),
        source=spec.source,
        floor=floor,
        top=top,
        window=packed,
        bands=buckets,
    )
    return found


def _describe(spec: _Spec) -> str:
    return re.sub(r'["`\[\]]', "", f"{spec.table} by {', '.join(spec.columns)}").lower()


def _check_state(spec: _Spec, state: dict[str, Any]) -> None:
    """Rejects state that was saved for a different table, key or function."""
    if not state or state.get("reads") == _describe(spec) or list(state) == ["last"]:
        return
    previous = (
        f"was reading {state['reads']}" if "reads" in state else "has the state of another function"
    )
    raise ValueError(
        f"this trigger {previous}, and cannot continue with {_describe(spec)}. Undo the change, or"
        " start over with 'coflux triggers forget', after which the existing rows start"
        f" {'runs' if spec.existing else 'no runs'}"
    )


def _by_digest(spec: _Spec, keys: list[tuple[Any, ...]]) -> dict[bytes, tuple[Any, ...]]:
    """Returns the keys by their digests, in order, and refuses keys that cannot be tracked."""
    window = {}
    for key in keys:
        value, digest = key[0], _digest(key)
        is_timestamp = isinstance(value, str) and re.match(r"\d{4}-\d\d-\d\d", value)
        if not is_timestamp and not isinstance(value, (int, float, decimal.Decimal, datetime.date)):
            raise TypeError(
                "order_by needs a number or a timestamp that grows with each insert, and"
                f" {spec.order_by} is {value!r}. "
                f'For example, use order_by="created_at", key="{spec.order_by}"'
            )
        if digest in window:
            raise ValueError(
                f"several rows of {spec.table} have {', '.join(spec.columns)} ="
                f" {', '.join(map(str, key))}. Specify columns that distinguish them, such as"
                ' key="id"'
            )
        window[digest] = key
    for value, count in Counter(key[0] for key in keys).most_common(1):
        if count > MAX_WINDOW:
            raise ValueError(
                f"more than {MAX_WINDOW:,} rows of {spec.table} have {spec.order_by} = {value},"
                " which is too many to track. Order by another column, or leave them out with a"
                " WHERE clause"
            )
    return window


def _mark_missing(
    entries: dict[bytes, _Entry], window: Mapping[bytes, object], now: int, cutoff: float
) -> None:
    """Marks the entries whose rows are gone, and drops them after the lookback."""
    missing = [digest for digest in entries if digest not in window]
    for index, digest in enumerate(missing):
        entry = entries[digest]
        if entry.missing and entry.since <= cutoff or index < len(missing) - MAX_WINDOW:
            del entries[digest]
        elif not entry.missing:
            entries[digest] = _Entry(entry.content, now, missing=True)


def _retire(
    entries: dict[bytes, _Entry], window: dict[bytes, tuple[Any, ...]], cutoff: float
) -> list[tuple[Any, int]]:
    """Drops the lowest entries that no longer need tracking.

    Returns their values, with row counts.
    """
    digests, values = list(window), [key[0] for key in window.values()]
    tracked = sum(not entry.missing for entry in entries.values())
    end = 0
    for index, digest in enumerate(digests[:-MIN_WINDOW]):
        entry = entries.get(digest)
        if entry is None or entry.missing or tracked - end <= MIN_WINDOW:
            break
        if entry.since > cutoff and tracked - end <= MAX_WINDOW:
            break
        if values[index] != values[index + 1]:  # the floor cannot separate equal values
            end = index + 1
    for digest in digests[:end]:
        del entries[digest]
    return list(Counter(values[:end]).items())


def _recount(spec: _Spec, table: _Table, buckets: list[list[Any]]) -> list[Skipped]:
    """Updates the bucket counts, and reports the buckets that have grown."""
    reports = []
    for bucket in buckets:
        low, high, previous = bucket
        bucket[2] = table.count(low, high)
        if (late_count := bucket[2] - previous) > 0:
            where = (
                f"{spec.order_by} <= {high}"
                if low is None
                else f"{low} < {spec.order_by} <= {high}"
            )
            reports.append(
                Skipped(
                    f"{late_count} {'row' if late_count == 1 else 'rows'} of {spec.table} with {where} appeared"
                    " after the trigger had moved past that range, and started no runs. Start the"
                    " workflow for them manually. If their transaction was slow, raise lookback=."
                    " If the ids have restarted, run 'coflux triggers forget'"
                )
            )
    return reports


def _digest(values: Iterable[Any]) -> bytes:
    """Hashes values independently of the session's time zone and the driver's types."""
    strings = []
    for value in values:
        if isinstance(value, datetime.datetime) and value.tzinfo:
            value = value.timestamp()
        strings.append(
            bytes(value).hex() if isinstance(value, (bytes, bytearray, memoryview)) else str(value)
        )
    return hashlib.sha256(ascii(strings).encode()).digest()[:8]


class _Table:
    """Queries the source in the dialect of its driver."""

    def __init__(self, cursor: Any, spec: _Spec) -> None:
        self._cursor, self._spec = cursor, spec
        self._driver, self._paramstyle = _driver(cursor)
        # The line break ends a comment in the last line of the query.
        self._from = (
            f"FROM {spec.source} q" if spec.source == spec.table else f"FROM ({spec.source}\n) q"
        )
        self._order_by = f"q.{spec.order_by}"
        self._key = ", ".join(
            f"q.{column} AS coflux_key_{index}" for index, column in enumerate(spec.columns)
        )

    def keys(self, above: Any, limit: int, descending: bool = False) -> list[tuple[Any, ...]]:
        """Returns the keys of the first rows above a value, in order."""
        self._last_scan_args = above, limit, descending
        where, values = self._range(above, None)
        order = ", ".join(
            f"q.{column}{' DESC' if descending else ''}" for column in self._spec.columns
        )
        limit_clause = (
            f"OFFSET 0 ROWS FETCH NEXT {limit} ROWS ONLY"
            if self._driver in _FETCH_DRIVERS
            else f"LIMIT {limit}"
        )
        return self._select(self._key, f"{where} ORDER BY {order} {limit_clause}", values)

    def count(self, above: Any, up_to: Any) -> int:
        return int(self._select("count(*)", *self._range(above, up_to))[0][0])

    def rows(self, keys: dict[bytes, tuple[Any, ...]]) -> Iterator[tuple[bytes, dict[str, Any]]]:
        """Yields the rows with these keys in the same order, skipping any that were deleted."""
        width, digests, missing_digests = len(self._spec.columns), list(keys), []
        for start in range(0, len(digests), _MAX_PARAMETERS):
            chunk = digests[start : start + _MAX_PARAMETERS]
            values = list(dict.fromkeys(keys[digest][0] for digest in chunk))
            placeholders = ", ".join("\0" * len(values))
            rows = self._select(
                f"{self._key}, q.*", f"{self._order_by} IN ({placeholders})", values
            )
            columns = [column[0] for column in self._cursor.description][width:]
            if len(set(columns)) < len(columns):
                raise ValueError(
                    f"the query has several columns with the same name: {', '.join(columns)}."
                    " Rename them with AS"
                )
            found = {_digest(row[:width]): row[width:] for row in rows}
            for digest in chunk:
                if digest in found:
                    cells = (
                        bytes(cell) if isinstance(cell, memoryview) else cell
                        for cell in found[digest]
                    )
                    yield digest, dict(zip(columns, cells))
                else:
                    missing_digests.append(digest)
        if missing_digests:
            self._check_deleted(missing_digests)

    def _check_deleted(self, missing_digests: list[bytes]) -> None:
        """Rejects a column whose values do not round-trip, such as MySQL's FLOAT."""
        rescanned = {_digest(key): key for key in self.keys(*self._last_scan_args)}
        for digest in missing_digests:
            if digest in rescanned:
                raise ValueError(
                    f"the row with {self._spec.order_by} = {rescanned[digest][0]!r} cannot be selected"
                    " by that value, probably because the driver rounds or reformats it. Order by"
                    " another column"
                )

    def check_id_reuse(self) -> None:
        """Rejects an id column whose values SQLite may reuse between polls."""
        spec = self._spec
        if self._driver != "sqlite3" or spec.key:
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

    def _range(self, above: Any, up_to: Any) -> tuple[str, list[Any]]:
        bounds = {
            operator: value
            for operator, value in ((">", above), ("<=", up_to))
            if value is not None
        }
        conditions = " AND ".join(f"{self._order_by} {operator} \0" for operator in bounds)
        return conditions or f"{self._order_by} IS NOT NULL", list(bounds.values())

    def _select(self, columns: str, where: str, values: Sequence[Any]) -> list[tuple[Any, ...]]:
        """Runs a query whose WHERE clause uses NUL characters as parameter placeholders."""
        sql, placeholder = (
            f"SELECT {columns} {self._from} WHERE {where}",
            _PLACEHOLDERS[self._paramstyle],
        )
        if values and placeholder == "%s":
            sql = sql.replace("%", "%%")
        first, *parts = sql.split("\0")
        sql = first + "".join(
            placeholder.format(number) + part for number, part in enumerate(parts, 1)
        )
        named = {f"p{number}": value for number, value in enumerate(values, 1)}
        return self._run(sql, named if self._paramstyle == "named" else tuple(values))

    def _run(self, sql: str, parameters: Any) -> list[tuple[Any, ...]]:
        if parameters:
            self._cursor.execute(sql, parameters)
        else:
            self._cursor.execute(sql)
        return [
            tuple(row.values() if isinstance(row, Mapping) else row)
            for row in self._cursor.fetchall()
        ]


def _driver(cursor: object) -> tuple[str, str]:
    """Returns the top-level package and the paramstyle of the driver that a cursor belongs to."""
    for base in type(cursor).__mro__:
        module = base.__module__
        while module:
            paramstyle = getattr(sys.modules.get(module), "paramstyle", None)
            if paramstyle in _PLACEHOLDERS:
                return module.partition(".")[0], paramstyle
            module = module.rpartition(".")[0]
    raise TypeError(
        f"connect must return a DB-API connection, but the module of {type(cursor)} has no"
        " paramstyle"
    )
