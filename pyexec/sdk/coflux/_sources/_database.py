"""new_rows: a trigger for the rows of a table, through any DB-API connection.

A database assigns ids and timestamps on insert, but a row is visible only on commit. A cursor alone
therefore skips rows that commit late. So the state has three parts:

* The window: all rows above `floor`. Each poll reads their keys and compares them with the digests
  in the state. A row is new if it has no digest, wherever it sorts.
* The floor (low watermark). It advances to a row once `lookback` has passed since the row was seen.
  All lower ids were already assigned, so their transactions have ended or have exceeded `lookback`.
* The buckets (key `bands`): row counts for ranges below the floor. A growing count reveals rows that
  committed too late. They can no longer be identified, but they are reported.

Existing rows that wait for a choice have a record: they are the rows up to the `floor` of the first
poll, and those of its window (`recent`). To run them, a second cursor moves up to their `top`.
"""

from __future__ import annotations

import datetime
import decimal
import math
import re
import struct
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing
from typing import TYPE_CHECKING, Any, NamedTuple

from coflux._logs import log_warning
from coflux._options import milliseconds, names
from coflux._skipped import Skipped
from coflux._sources._existing import SourceTrigger
from coflux._sources._table import NAME, TABLE, Spec, Table, comparable, digest_of
from coflux._triggers import Trigger, poll_settings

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
    existing: bool | None = None,
    requires: Tags | None = None,
    secrets: Names = (),
    name: str | None = None,
    expect: str | None = None,
) -> Trigger:
    """Starts a workflow for each new row of a table: `@workflow(on=new_rows(connect, "orders"))`.

    The workflow's first parameter receives the row as a dict. Rows are found even if their
    transactions commit out of order, within `lookback` and 100,000 later rows.

    The tested drivers are psycopg, psycopg2 and pg8000 for PostgreSQL, PyMySQL and
    mysql-connector-python for MariaDB, sqlite3, and pyodbc for all three. Write a query as you
    would in a SQL console, without escaping `%`.

    For rows that become ready later, use `order_by="paid_at", key="id"`: rows wait while that
    column is `NULL`, or MySQL's zero date `0000-00-00`.

    SQLite without `AUTOINCREMENT` reuses the ID of a deleted last row, so the trigger refuses such
    a table until you pass `key=`. If the table is emptied regularly, use
    `order_by="created_at", key="id"`.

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
    existing: whether rows that already exist at the first poll also start runs. By default they
        wait until you set this, or choose with `coflux triggers resume`. New rows do not wait.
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
    if not re.fullmatch(TABLE, query) and not re.search(r"\bselect\b", query, re.IGNORECASE):
        raise ValueError(
            f"source must be the name of a table or a SELECT statement, not {source!r}"
        )
    for column in (order_by, *names(key)):
        if not isinstance(column, str) or not re.fullmatch(NAME, column):
            raise ValueError(f"order_by and key take plain column names, not {column!r}")
    if not isinstance(max_per_poll, int) or not 1 <= max_per_poll <= 50_000:
        raise ValueError(f"max_per_poll must be a number from 1 to 50,000, not {max_per_poll!r}")
    spec = Spec(
        query,
        order_by,
        names(key),
        milliseconds("lookback", lookback) / 1000,
        max_per_poll,
    )

    def poll(state: dict[str, Any], record: dict[str, Any], choice: bool | None) -> list[Any]:
        with closing(connect()) as connection, closing(connection.cursor()) as cursor:
            table = Table(cursor, spec)
            found = _poll(spec, table, state, record, choice)
            if choice is False:
                record.clear()
            elif choice and record:
                return _read_existing(spec, table, record, spec.max_per_poll - len(found)) + found
            return found

    settings = poll_settings(every, timeout, batch, requires, secrets, name, expect)
    return SourceTrigger(f"new_rows({spec.table})", poll, existing, **settings)


class _Entry(NamedTuple):
    """The stored record of a delivered row in the window."""

    content: bytes  # a digest of all its columns at the time of delivery
    since: int  # when it was found, or when it was first missing
    missing: bool = False


_PACKED = struct.Struct(">8s4sI?")  # the digest of a row's key, and its _Entry


def _poll(
    spec: Spec, table: Table, state: dict[str, Any], record: dict[str, Any], existing: bool | None
) -> list[Any]:
    """Returns the new rows, and updates the state and the record."""
    _check_state(spec, state)
    table.check_id_reuse()
    if state and "window" not in state:  # a hand-written trigger that kept the last id
        floor = top = state["last"]
    else:
        floor, top = state.get("floor"), state.get("top")
    entries = {row[0]: _Entry(*row[1:]) for row in _PACKED.iter_unpack(state.get("window", b""))}
    floor, top = comparable(floor), comparable(top)
    buckets: list[list[Any]] = [list(map(comparable, bucket)) for bucket in state.get("bands", ())]
    cutoff = time.time() - spec.lookback  # take this before reading the keys, and `now` after
    skip = not state and not existing
    if skip:
        keys = table.keys(None, MIN_WINDOW + BUCKET_ROWS, descending=True)[::-1]
        if len(keys) == MIN_WINDOW + BUCKET_ROWS:
            floor = keys[0][0]
            keys = [key for key in keys if key[0] != floor]
        complete = True
    else:
        limit = len(entries) + spec.max_per_poll
        keys = table.keys(floor, limit)
        if keys and str(top).startswith("0000-00-00") and not isinstance(keys[0][0], str):
            top = None  # version 0.2.0 tracked zero dates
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
    recent = _unpack_digests(record.get("recent", b""))
    for digest, row in rows if skip else _within_size_limits(rows):
        content = digest_of(row.values())[:4]
        # A row that reappears unchanged was hidden by a reload or a lagging replica. If its content
        # differs, it is a new row with a reused id.
        if not skip and (digest not in entries or entries[digest].content != content):
            found.append(row)
            recent.discard(digest)
        entries[digest] = _Entry(content, now)
        top = window[digest][0] if top is None else max(top, window[digest][0])

    found += _recount(spec, table, buckets)
    lowest = buckets[0][0] if buckets else floor
    if not window and lowest is not None:  # the ids may have restarted below all buckets
        buckets.insert(0, [None, lowest, table.count(None, lowest)])
    for value, count in _retire(entries, window, cutoff):
        if not buckets or buckets[-1][2] >= BUCKET_ROWS:
            buckets = [*buckets[1 - MAX_BUCKETS :], [floor, value, 0]]
        floor = buckets[-1][1] = value
        buckets[-1][2] += count

    if skip and existing is None and (window or floor is not None):
        recent = set(entries)
        last = keys[-1][0] if keys else floor
        record.update(count=table.count(None, last), floor=floor, top=last)
    if record:
        record["recent"] = b"".join(sorted(recent))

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


def _read_existing(spec: Spec, table: Table, record: dict[str, Any], limit: int) -> list[Any]:
    """Returns up to limit more of the existing rows, and clears the record after the last.

    The cursor is the value `after`, and the digests of the rows above it that were `read`.
    """
    if limit <= 0:
        return []
    floor, top, after = (comparable(record.get(name)) for name in ("floor", "top", "after"))
    recent = _unpack_digests(record["recent"])
    read = _unpack_digests(record.get("read", b""))
    requested = len(read) + limit
    keys = table.keys(after, requested)
    page = _by_digest(spec, [key for key in keys if key[0] <= top])
    unread = [
        digest
        for digest, key in page.items()
        if digest not in read and (digest in recent or (floor is not None and key[0] <= floor))
    ]
    rows = dict(
        _within_size_limits(table.rows({digest: page[digest] for digest in unread[:limit]}))
    )
    digests = list(page)
    if rows and next(reversed(rows)) != unread[-1]:
        digests = digests[: digests.index(next(reversed(rows))) + 1]
    elif unread and not rows:  # they were deleted after the scan
        return []
    elif len(page) < requested:
        record.clear()
        return list(rows.values())
    last = page[digests[-1]][0]  # more rows may have this value
    after = max((page[digest][0] for digest in digests if page[digest][0] < last), default=after)
    read.update(digests)
    read.difference_update(digest for digest in digests if page[digest][0] < last)
    record.update(after=after, read=b"".join(sorted(read)))
    return list(rows.values())


def _unpack_digests(packed: bytes) -> set[bytes]:
    return {digest for (digest,) in struct.iter_unpack("8s", packed)}


def _within_size_limits(
    rows: Iterable[tuple[bytes, dict[str, Any]]],
) -> Iterator[tuple[bytes, dict[str, Any]]]:
    """Yields rows until they reach MAX_BLOBS or MAX_BYTES."""
    blobs = size = 0
    for digest, row in rows:
        yield digest, row
        row_size = sum(len(cell if isinstance(cell, bytes) else str(cell)) for cell in row.values())
        blobs += (row_size > _BLOB_SIZE) + sum(
            not isinstance(cell, _INLINE) for cell in row.values()
        )
        size += row_size
        if blobs >= MAX_BLOBS or size >= MAX_BYTES:
            return


def _describe(spec: Spec) -> str:
    return re.sub(r'["`\[\]]', "", f"{spec.table} by {', '.join(spec.columns)}").lower()


def _check_state(spec: Spec, state: dict[str, Any]) -> None:
    """Rejects state that was saved for a different table, key or function."""
    if not state or state.get("reads") == _describe(spec) or list(state) == ["last"]:
        return
    previous = (
        f"was reading {state['reads']}" if "reads" in state else "has the state of another function"
    )
    raise ValueError(
        f"this trigger {previous}, and cannot continue with {_describe(spec)}. Undo the change, or"
        " start over with 'coflux triggers forget', after which all rows count as existing"
    )


def _by_digest(spec: Spec, keys: list[tuple[Any, ...]]) -> dict[bytes, tuple[Any, ...]]:
    """Returns the keys by their digests, in order, and refuses keys that cannot be tracked."""
    window = {}
    for key in keys:
        value, digest = key[0], digest_of(key)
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


def _recount(spec: Spec, table: Table, buckets: list[list[Any]]) -> list[Skipped]:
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
