"""Tests new_rows with one driver on one real database: rows.py DATABASE DRIVER ADDRESS [TEST...].

The address is a port on loopback, or the path of SQLite's file.
"""

from __future__ import annotations

import copy
import datetime
import decimal
import hashlib
import importlib
import random
import struct
import sys
import threading
import time
import unittest
from collections.abc import Callable
from contextlib import closing
from typing import Any
from unittest import mock

from coflux import Skipped, new_rows
from coflux._sources import _database, _table

DATABASE, DRIVER, ADDRESS = sys.argv[1:4]
POSTGRES, MARIADB, SQLITE = (DATABASE == name for name in ("postgres", "mariadb", "sqlite"))
driver = importlib.import_module(DRIVER)

BY_TIME: dict[str, Any] = {"order_by": "created_at", "key": "id"}

# A query with a percent sign takes another path than a table does.
SOURCES = ("orders", "select * from orders where item like '%'")


def connect(**options: Any) -> Any:
    user, database = ("shop", "postgres") if POSTGRES else ("root", "test")
    if DRIVER == "pyodbc":
        name = {"postgres": "PostgreSQL Unicode", "mariadb": "MariaDB Unicode", "sqlite": "SQLite3"}
        server = f"Server=127.0.0.1;Port={ADDRESS};Uid={user};Database={database}"
        return driver.connect(
            f"Driver={name[DATABASE]};{f'Database={ADDRESS}' if SQLITE else server}"
        )
    if SQLITE:
        return driver.connect(ADDRESS, timeout=60)
    if MARIADB:
        options["ssl_disabled"] = True  # loading the system's certificates takes most of the time
    elif DRIVER == "pg8000":
        options["ssl_context"] = False
    options["dbname" if DRIVER == "psycopg" else "database"] = database
    return driver.connect(host="127.0.0.1", port=int(ADDRESS), user=user, **options)


def execute(*statements: str) -> None:
    with closing(connect()) as db:
        for statement in statements:
            db.cursor().execute(statement)
        db.commit()


def session(statement: str) -> Callable[[], Any]:
    """Returns a connection factory that runs a statement first."""

    def factory() -> Any:
        db = connect()
        db.cursor().execute(statement)
        return db

    return factory


def insert(times: dict[int, str]) -> None:
    rows = ", ".join(f"({id}, 'tea', '{at}')" for id, at in times.items())
    execute(f"insert into orders (id, item, created_at) values {rows}")


def drain(state: dict[str, Any], source: str, via: Any = connect, **options: Any) -> list[Any]:
    """Polls until nothing is new, and returns the ids and the reasons of Skipped results."""
    found: list[Any] = []
    for _ in range(50):
        if not (rows := new_rows(via, source, **options)(state)):
            return found
        found += [row.reason if isinstance(row, Skipped) else row["id"] for row in rows]
    raise AssertionError(f"the rows repeat: {found[-20:]}")


def small_window() -> Any:
    """Makes the floor follow the newest rows closely, so that it is used as a bound."""
    return mock.patch.multiple(_database, MIN_WINDOW=2, MAX_WINDOW=3, BUCKET_ROWS=4)


class RowsTest(unittest.TestCase):
    def setUp(self) -> None:
        columns = {
            "postgres": "id serial primary key, created_at timestamptz default now(), scan bytea",
            "mariadb": "id serial primary key, created_at datetime(6) default now(6), scan blob",
            "sqlite": "id integer primary key autoincrement,"
            " created_at timestamp default current_timestamp, scan blob",
        }[DATABASE]
        execute(
            "drop table if exists orders",
            f"create table orders ({columns}, item varchar(50), total decimal(9, 2))",
        )

    def test_values(self) -> None:
        scan = "'abc'" if POSTGRES else "x'616263'"
        execute(f"insert into orders (item, total, scan) values ('Tee', 1.50, {scan})")
        (row,) = new_rows(connect, "orders")({})
        self.assertIsInstance(
            row.pop("created_at"), str if DRIVER == "sqlite3" else datetime.datetime
        )
        self.assertEqual(decimal.Decimal(row.pop("total")), decimal.Decimal("1.5"))
        self.assertEqual(row, {"id": 1, "item": "Tee", "scan": b"abc"})
        self.assertIsInstance(row["scan"], bytes)

    def test_placeholder_characters_in_the_query(self) -> None:
        insert({id: f"2027-03-01 10:00:0{id}.25" for id in range(1, 7)})
        month = {
            "postgres": "to_char(created_at, 'YYYY-MM')",
            "mariadb": "date_format(created_at, '%Y-%m')",
            "sqlite": "strftime('%Y-%m', created_at)",
        }[DATABASE]
        texts = ("5%", "%%", "%s", "%(id)s", "?", ":name", ":p1", ":1", "$1", "{0}", "-- /* a */")
        cases = [
            *((f"'{text}'", "", text) for text in texts),
            (month, "", "2027-03"),
            ("'x'", "where id % 1 = 0 and 'on sale' like '%sale'", "x"),
            ("'x'", "/* really? :name */ -- why? :name", "x"),
            ("'x'", "-- it's 100%s", "x"),
        ]
        if POSTGRES:
            cases.append(("id::text", "", None))
        if POSTGRES and DRIVER != "pyodbc":  # ODBC reserves the question mark
            cases.append(("'x'", """where '{"a": 1}'::jsonb ? 'a'""", "x"))
        for column, rest, note in cases:
            for options in ({}, BY_TIME):
                with self.subTest(column=column, rest=rest, **options), small_window():
                    query = f"select id, created_at, {column} as note from orders {rest}"
                    poll, state = new_rows(connect, query, max_per_poll=4, **options), {}
                    self.assertEqual(
                        [(row["id"], row["note"]) for _ in range(2) for row in poll(state)],
                        [(id, note or str(id)) for id in range(1, 7)],
                    )

    def test_each_type_of_order_by(self) -> None:
        types = {
            "bigint": "900719925474099{}",
            "decimal(12, 8)": "0.0000000{}",
            "double precision": "0.{}",
            "date": "'2027-03-0{}'",
            "datetime" if MARIADB else "timestamp": "'2027-03-01 10:00:0{}'",
            "varchar(30)": "'2027-03-01T10:00:0{}Z'",
        }
        if SQLITE:
            del types["decimal(12, 8)"]  # it has no such type
        for kind, value in types.items():
            rows = ", ".join(f"({id}, 'tea', {value.format(id)})" for id in range(1, 10))
            execute(
                "drop table orders",
                f"create table orders (id int, item text, place {kind})",
                f"insert into orders values {rows}",
            )
            for source in SOURCES:
                with self.subTest(kind, source=source), small_window():
                    found = drain({}, source, order_by="place", max_per_poll=3)
                    self.assertEqual(found, list(range(1, 10)))

    def test_timestamps_that_are_rounded_when_bound(self) -> None:
        """Oracle's drivers drop the fraction, and SQL Server's datetime counts in 1/300 s."""
        run = _table.Table._run
        for shift in (None, 0, 999_999):  # as the driver does, down, and up

            def rounding(table: Any, sql: str, values: Any, shift: Any = shift) -> Any:
                rounded = tuple(
                    (value + datetime.timedelta(microseconds=shift)).replace(microsecond=0)
                    if isinstance(value, datetime.datetime) and shift is not None
                    else value
                    for value in values
                )
                return run(table, sql, rounded)

            for source in SOURCES:
                with (
                    self.subTest(shift=shift, source=source),
                    small_window(),
                    mock.patch.object(_table.Table, "_run", rounding),
                ):
                    execute("delete from orders")
                    insert({id: f"2027-03-01 10:00:{id * 0.310007:09.6f}" for id in range(1, 17)})
                    state: dict[str, Any] = {}
                    found = drain(state, source, max_per_poll=3, **BY_TIME)
                    self.assertEqual(found, list(range(1, 17)))
                    # Just below and just above the floor, which is row 13.
                    insert({17: "2027-03-01 10:00:04.020001", 18: "2027-03-01 10:00:04.040001"})
                    new, report = drain(state, source, **BY_TIME)
                    self.assertEqual(new, 18)
                    self.assertRegex(report, "^1 row of orders")

    @unittest.skipUnless(MARIADB, "only MySQL and MariaDB have zero dates")
    def test_a_zero_date_counts_as_null(self) -> None:
        for kind in ("datetime", "timestamp", "date"):
            for source in SOURCES:
                with self.subTest(kind, source=source), small_window():
                    execute("delete from orders", f"alter table orders modify created_at {kind}")
                    insert(dict.fromkeys(range(11, 16), "0000-00-00"))
                    state: dict[str, Any] = {}
                    self.assertEqual(drain(state, source, max_per_poll=2, **BY_TIME), [])
                    insert({id: f"2027-03-0{id}" for id in range(1, 7)})
                    found = drain(state, source, max_per_poll=2, **BY_TIME)
                    self.assertEqual(found, list(range(1, 7)))
                    insert({16: "0000-00-00"})
                    execute("update orders set created_at = '2027-03-09' where id = 11")
                    self.assertEqual(drain(state, source, **BY_TIME), [11])
        self.assertEqual(len(drain({}, "orders")), 12)

    @unittest.skipUnless(DRIVER == "pymysql", "the other drivers have their own errors")
    def test_a_partly_zero_date_is_named(self) -> None:
        insert({1: "2027-02-01", 2: "2027-03-00"})
        with self.assertRaisesRegex(ValueError, "invalid date in created_at.*2027-03-00"):
            drain({}, "orders", **BY_TIME)

    def test_a_position_of_version_0_2_0(self) -> None:
        insert({id: f"2027-03-01 10:00:00.{id}25" for id in range(1, 7)})
        with closing(connect()) as db:
            cursor = db.cursor()
            cursor.execute("select created_at, id from orders order by id")
            keys = cursor.fetchall()

        def entry(at: Any, id: int) -> bytes:
            text = ascii([str(at.timestamp() if getattr(at, "tzinfo", None) else at), str(id)])
            return struct.pack(">8s4sI?", hashlib.sha256(text.encode()).digest(), b"", 0, False)

        for source in SOURCES:
            state = {
                "reads": "orders by created_at, id",
                "source": source,
                "floor": keys[1][0],
                "top": keys[3][0],
                "window": entry(*keys[2]) + entry(*keys[3]),
                "bands": [[None, keys[1][0], 2]],
            }
            self.assertEqual(drain(state, source, **BY_TIME), [5, 6])
        if DRIVER == "pymysql":
            zero = "0000-00-00 00:00:00.000000"
            insert({7: zero})
            state.update(floor=None, top=zero, window=entry(zero, 7), bands=[])
            self.assertEqual(drain(state, source, **BY_TIME), [1, 2, 3, 4, 5, 6])

    def test_a_failed_or_truncated_query_loses_nothing(self) -> None:
        insert({id: f"2027-03-01 10:00:0{id}" for id in range(1, 7)})
        state: dict[str, Any] = {}
        run = _table.Table._run
        with small_window():
            drain(state, "orders", **BY_TIME)
            insert({id: f"2027-03-01 10:00:0{id}" for id in range(7, 10)})
            with mock.patch.object(_table.Table, "_run", autospec=True, side_effect=run) as spy:
                new_rows(connect, "orders", **BY_TIME)(copy.deepcopy(state))
            self.assertGreater(spy.call_count, 3)
            for failing in range(spy.call_count):
                calls = iter(range(100))

                def disconnect(table: Any, *query: Any) -> Any:
                    if next(calls) == failing:  # noqa: B023
                        raise ConnectionError
                    return run(table, *query)

                with (
                    mock.patch.object(_table.Table, "_run", disconnect),
                    self.assertRaises(ConnectionError),
                ):
                    drain(state, "orders", **BY_TIME)
            for position, existing in ((state, True), ({}, False)):
                with (
                    mock.patch.object(_table.Table, "_run", lambda *query: run(*query)[:2]),
                    self.assertRaisesRegex(RuntimeError, "returned only 2 rows of orders"),
                ):
                    drain(position, "orders", existing=existing, **BY_TIME)
            self.assertEqual(drain(state, "orders", **BY_TIME), [7, 8, 9])

    def test_existing_rows_wait_for_a_choice(self) -> None:
        insert({id: f"2027-03-01 10:00:0{id // 3}.5" for id in range(1, 15)})
        for new_id, options in ((15, {}), (16, BY_TIME)):
            orders = new_rows(connect, "orders", max_per_poll=2, **options)
            state: dict[str, Any] = {}
            with small_window():
                self.assertEqual(orders.poll(state, 0), ([], new_id - 1))
                insert({new_id: f"2027-03-{new_id}"})
                found = [row["id"] for row in orders.poll(state, new_id - 1)[0]]
                self.assertEqual(found, [new_id])
                for _ in range(10):
                    found += [row["id"] for row in orders.poll(state, True)[0]]
            self.assertEqual(found, [new_id, *range(1, new_id)])

    @unittest.skipIf(SQLITE, "it has no server")
    def test_a_statement_timeout_loses_nothing(self) -> None:
        insert({1: "2027-03-01", 2: "2027-03-02"})
        limit, sleep = (
            ("statement_timeout = 100", "pg_sleep(20 * (id - 1)) is not null")
            if POSTGRES
            else ("max_statement_time = 0.1", "sleep(20 * (id - 1)) = 0")
        )
        state: dict[str, Any] = {}
        with self.assertRaises(driver.Error):
            drain(state, f"select id from orders where {sleep}", session(f"set {limit}"))
        self.assertEqual(drain(state, "orders"), [1, 2])

    @unittest.skipUnless(SQLITE, "only SQLite reuses ids")
    def test_reused_ids_are_refused(self) -> None:
        execute("drop table orders", "create table orders (id integer primary key)")
        with self.assertRaisesRegex(ValueError, "no AUTOINCREMENT"):
            drain({}, "orders")

    @unittest.skipUnless(DRIVER in ("psycopg", "psycopg2", "pymysql"), "it has no such option")
    def test_dict_cursors(self) -> None:
        execute("insert into orders (item) values ('tea')")
        option, module, name = {
            "psycopg": ("row_factory", "rows", "dict_row"),
            "psycopg2": ("cursor_factory", "extras", "RealDictCursor"),
            "pymysql": ("cursorclass", "cursors", "DictCursor"),
        }[DRIVER]
        factory = getattr(importlib.import_module(f"{DRIVER}.{module}"), name)
        self.assertEqual(
            new_rows(lambda: connect(**{option: factory}), "select id, item from orders")({}),
            [{"id": 1, "item": "tea"}],
        )

    @unittest.skipUnless(POSTGRES and DRIVER != "pyodbc", "its timestamps have no time zone")
    def test_the_time_zone_of_the_session_does_not_matter(self) -> None:
        # In Berlin, the hour from 02:00 repeats.
        insert({id: f"2027-10-31 0{id // 4}:{id % 4 * 15:02}+00" for id in range(9)})
        for source in SOURCES:
            state: dict[str, Any] = {}
            with small_window():
                for zone, ids in (("Europe/Berlin", list(range(9))), ("Asia/Tokyo", [])):
                    via = session(f"set timezone = '{zone}'")
                    self.assertEqual(drain(state, source, via, max_per_poll=1, **BY_TIME), ids)

    def test_concurrent_writers(self) -> None:
        committed: list[str] = []

        def write(seed: int) -> None:
            rng = random.Random(seed)
            with closing(connect()) as db:
                for number in range(15):
                    db.cursor().execute(f"insert into orders (item) values ('{seed}/{number}')")
                    time.sleep(rng.choice([0, 0.01, 0.01 if SQLITE else 0.1]))
                    if rng.random() < 0.2:
                        db.rollback()
                    else:
                        db.commit()
                        committed.append(f"{seed}/{number}")

        writers = [threading.Thread(target=write, args=[seed]) for seed in range(4)]
        triggers = [(new_rows(connect, "orders", **options), {}, []) for options in ({}, BY_TIME)]
        for writer in writers:
            writer.start()
        writing = True
        while writing:
            writing = any(writer.is_alive() for writer in writers)
            for poll, state, found in triggers:
                found += poll(state)
        self.assertGreater(len(committed), 40)
        for _, _, found in triggers:
            self.assertEqual(sorted(row["item"] for row in found), sorted(committed))

    @unittest.skipUnless(DRIVER == "psycopg", "once is enough")
    def test_a_backlog_beyond_the_window(self) -> None:
        execute("insert into orders (item) select 'tea' from generate_series(1, 120000)")
        state: dict[str, Any] = {}
        ids = drain(state, "select id from orders", max_per_poll=50_000)
        self.assertEqual(ids, list(range(1, 120_001)))
        self.assertEqual(len(state["window"]), 100_000 * 17)


unittest.main(argv=[sys.argv[0], *sys.argv[4:]])
