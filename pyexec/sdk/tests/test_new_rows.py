"""new_rows against SQLite. A row inserted with an explicit, lower id simulates a late commit."""

from __future__ import annotations

import copy
import random
import sqlite3
import sys
import types
import unittest
from contextlib import closing
from itertools import count, islice
from typing import Any
from unittest import mock

from coflux import Skipped, new_rows, workflow
from coflux._sources import _database

ORDERS = "create table orders (id integer primary key autoincrement, item, created_at)"


class NewRowsTestCase(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 1_800_000_000.0
        self.patch(time=types.SimpleNamespace(time=lambda: self.now))
        self.reset()

    def patch(self, **values: Any) -> None:
        patcher = mock.patch.multiple(_database, **values)
        patcher.start()
        self.addCleanup(patcher.stop)

    def reset(self, schema: str = ORDERS) -> None:
        self.uri = f"file:{random.getrandbits(64)}?mode=memory&cache=shared"
        self.db = self.connect()
        self.addCleanup(self.db.close)
        self.db.execute(schema)
        self.state: dict[str, Any] = {}

    def connect(self) -> sqlite3.Connection:
        return sqlite3.connect(self.uri, uri=True, isolation_level=None)

    def insert(self, *ids: Any, item: Any = "tea", at: str | None = None) -> None:
        self.db.executemany("insert into orders values (?, ?, ?)", [(id, item, at) for id in ids])

    def poll(self, source: str = "orders", **options: Any) -> list[Any]:
        """Returns the ids of the new rows, and the reason for each Skipped result."""
        found = new_rows(self.connect, source, **options)(self.state)
        return [row.reason if isinstance(row, Skipped) else row["id"] for row in found]


class PollingTest(NewRowsTestCase):
    def test_late_commits_trigger_one_run_each(self) -> None:
        self.insert(104, 106, 108)
        self.assertEqual(self.poll(), [104, 106, 108])
        self.insert(105, 107, 109)
        self.db.execute("update orders set item = 'changed'")
        self.assertEqual(self.poll(), [105, 107, 109])
        saved_state = copy.deepcopy(self.state)
        self.now += 60
        self.assertEqual(
            (self.poll(), self.state), ([], saved_state)
        )  # an idle poll writes nothing

    def test_row_is_a_dict_with_any_row_factory(self) -> None:
        self.insert(1)
        for factory in (
            None,
            sqlite3.Row,
            lambda cursor, row: dict(zip([column[0] for column in cursor.description], row)),
        ):

            def connect(factory: Any = factory) -> sqlite3.Connection:
                db = self.connect()
                db.row_factory = factory
                return db

            self.assertEqual(
                new_rows(connect, "orders")({}), [{"id": 1, "item": "tea", "created_at": None}]
            )

    def test_existing_false_skips_old_rows_but_not_late_commits(self) -> None:
        self.patch(MIN_WINDOW=3, BUCKET_ROWS=5)
        self.insert(*range(1, 16), 17, 18, 20)
        self.assertEqual(self.poll(existing=False), [])
        self.insert(16, 19, 21)
        self.assertEqual(self.poll(existing=False)[:3], [16, 19, 21])

    def test_empty_table_counts_as_the_first_poll(self) -> None:
        self.assertEqual(self.poll(existing=False), [])
        self.insert(1)
        self.assertEqual(self.poll(existing=False), [1])

    def test_backlog_is_paginated_with_a_bounded_state(self) -> None:
        self.patch(MIN_WINDOW=5, MAX_WINDOW=40, BUCKET_ROWS=20)
        self.insert(*range(1, 1001, 2))
        for start in range(1, 1001, 50):
            self.assertEqual(self.poll(max_per_poll=25), list(range(start, start + 50, 2)))
            self.assertLessEqual(len(self.state["window"]), 40 * _database._PACKED.size)
            self.assertLessEqual(len(self.state["bands"]), _database.MAX_BUCKETS)

    def test_large_and_binary_rows_end_a_poll_early(self) -> None:
        self.patch(MAX_BLOBS=2)
        for id, item in enumerate([b"a", "b", "c" * 5000, b"d"], 1):
            self.insert(id, item=item)
        self.assertEqual([self.poll(), self.poll()], [[1, 2, 3], [4]])

    def test_row_beyond_the_lookback_is_reported_once(self) -> None:
        self.patch(MIN_WINDOW=2)
        self.insert(1, 3, 4, 5)
        self.poll()
        self.now += 3601
        self.poll()
        self.insert(2, 6)
        new, report = self.poll()
        self.assertEqual(new, 6)
        self.assertRegex(report, "1 row of orders with id <= 3 appeared .* raise lookback=")
        self.assertEqual(self.poll(), [])

    def test_pause_longer_than_the_lookback_loses_nothing(self) -> None:
        self.patch(MIN_WINDOW=1)
        self.insert(1, 3, 4, 5)
        self.poll()
        self.insert(2)
        self.now += 10 * 3600
        self.assertEqual(self.poll(), [2])

    def test_restarted_ids_are_reported(self) -> None:
        self.patch(MIN_WINDOW=2, MAX_WINDOW=4, BUCKET_ROWS=2)
        self.insert(*range(1, 30))
        self.poll()
        self.db.execute("delete from orders")
        self.assertEqual(self.poll(), [])
        self.insert(1)
        self.assertIn("If the ids have restarted", self.poll()[0])

    def test_reloaded_row_is_not_new_but_a_reused_id_is(self) -> None:
        self.insert(1, 2)
        self.poll()
        self.db.execute("delete from orders")
        self.poll()
        self.insert(1)
        self.insert(2, item="coffee")
        self.assertEqual(self.poll(), [2])

    def test_sqlite_reuses_ids_between_two_polls(self) -> None:
        self.reset(ORDERS.replace(" autoincrement", ""))
        self.insert(None, at="2027-01-01 10:00")
        for source in ("orders", 'select * from "Orders" where 1'):
            with self.assertRaisesRegex(ValueError, 'no AUTOINCREMENT.*key="created_at"'):
                self.poll(source)
        self.assertEqual(self.poll(key="created_at"), [1])
        self.db.execute("delete from orders")
        self.insert(None, at="2027-01-01 10:01")
        self.assertEqual(self.poll(key="created_at"), [1])
        self.assertEqual(len(new_rows(self.connect, "orders", key="id")({})), 1)

    def test_equal_timestamps_span_pages(self) -> None:
        self.patch(MIN_WINDOW=1)
        self.reset("create table orders (id primary key, item, created_at)")
        self.insert("d", "b", "c", at="2027-01-01 10:00")
        options: Any = {"order_by": "created_at", "key": "id", "max_per_poll": 2, "lookback": 0}
        self.assertEqual([self.poll(**options), self.poll(**options)], [["b", "c"], ["d"]])
        self.insert("a", at="2027-01-01 10:00")
        self.assertEqual(self.poll(**options), ["a"])

    def test_position_survives_a_query_change_but_not_a_table_change(self) -> None:
        self.insert(1)
        self.db.execute(ORDERS.replace("orders", "returns"))
        self.poll()
        self.insert(2)
        with mock.patch.object(_database, "log_warning") as warning:
            self.assertEqual(
                self.poll("select id, 'from x' as note\nfrom ORDERS -- all of them;"), [2]
            )
        warning.assert_called_once()
        for source, options in (("returns", {}), ("orders", {"key": "item"})):
            with self.assertRaisesRegex(ValueError, "was reading orders by id.*triggers forget"):
                self.poll(source, **options)

    def test_resumes_from_the_state_of_a_custom_trigger(self) -> None:
        self.insert(1, 2, 3)
        self.state = {"last": 2}
        self.assertEqual([self.poll(), self.poll()], [[3], []])
        self.state = {"offset": 2}
        with self.assertRaisesRegex(ValueError, "state of another function"):
            self.poll()

    def test_random_histories(self) -> None:
        """Each committed row triggers one run, or is reported if it is beyond the lookback."""
        self.patch(MIN_WINDOW=2, BUCKET_ROWS=10, MAX_BUCKETS=100)
        for seed in range(18):
            with self.subTest(seed=seed):
                self.reset()
                self.check_history(
                    random.Random(seed), max_delay=100 if seed % 2 else 500, by_time=seed % 3 == 0
                )

    def check_history(self, rng: random.Random, max_delay: int, by_time: bool) -> None:
        options: Any = {"lookback": 100, "max_per_poll": rng.choice([3, 10, 100])}
        if by_time:
            options.update(order_by="created_at", key="id")
        pending: list[tuple[float, int, Any]] = []
        committed, slow, found, last_id = [], set(), [], 0
        for step in range(90):
            for _ in range(rng.choice([0, 1, 1, 2, 8]) if step < 40 else 0):
                last_id += 1
                duration = rng.choice([0, 0, rng.uniform(0, max_delay)])
                if duration > 100:
                    slow.add(last_id)
                if rng.random() > 0.2:  # the others roll back
                    pending.append((self.now + duration, last_id, int(self.now)))
            self.now += rng.uniform(1, 40)
            for entry in [entry for entry in pending if entry[0] <= self.now]:
                pending.remove(entry)
                self.insert(entry[1], at=entry[2])
                committed.append(entry[1])
            saved_state = copy.deepcopy(self.state)
            result = self.poll(**options)
            if rng.random() < 0.1 and step < 50:  # the node dies before the poll is committed
                self.state = saved_state
            else:
                found += result
        ids = [item for item in found if isinstance(item, int)]
        missed = set(committed) - set(ids)
        self.assertEqual(len(ids), len(set(ids)))
        self.assertLessEqual(missed, slow)
        self.assertEqual(
            sum(int(item.split()[0]) for item in found if isinstance(item, str)), len(missed)
        )


class DriverTest(NewRowsTestCase):
    def test_every_paramstyle(self) -> None:
        self.insert(1, 2, item="100%")
        translations: dict[str, Any] = {
            "qmark": lambda sql, values: (sql, values),
            "named": lambda sql, values: (sql, dict(values)),
            "numeric": lambda sql, values: (
                sql,
                {str(number): value for number, value in enumerate(values, 1)},
            ),
            "format": lambda sql, values: (sql % (("?",) * len(values)), values),
        }
        for style, translate in translations.items():

            class Cursor(sqlite3.Cursor):
                __module__ = "driver.cursors"

                def execute(self, sql: str, values: Any = None, translate: Any = translate) -> Any:
                    return (
                        super().execute(sql)
                        if values is None
                        else super().execute(*translate(sql, values))
                    )

            def connect(factory: Any = Cursor) -> Any:
                db = self.connect()
                return types.SimpleNamespace(cursor=lambda: db.cursor(factory), close=db.close)

            with (
                self.subTest(style),
                mock.patch.dict(
                    sys.modules, driver=types.SimpleNamespace(__name__="driver", paramstyle=style)
                ),
            ):
                rows = new_rows(connect, "select id from orders where item = '100%'")({})
                self.assertEqual(rows, [{"id": 1}, {"id": 2}])

    def test_value_that_does_not_round_trip_is_rejected(self) -> None:
        self.insert(1, at="2027-01-01T10:00")
        self.addCleanup(sqlite3.converters.pop, "SPACED")
        sqlite3.register_converter("spaced", lambda value: value.decode().replace("T", " "))
        self.db.execute("create table events (at spaced)")
        self.db.execute("insert into events select created_at from orders")
        with self.assertRaisesRegex(ValueError, "cannot be selected by that value"):
            new_rows(
                lambda: sqlite3.connect(self.uri, uri=True, detect_types=sqlite3.PARSE_DECLTYPES),
                "events",
                order_by="at",
            )({})

    def test_invalid_arguments_have_helpful_errors(self) -> None:
        self.patch(MAX_WINDOW=1)
        self.insert(1, 2, at="2027-01-01")
        with closing(self.connect()) as connection:
            for invalid_call, pattern in [
                (lambda: new_rows(connection, "orders"), "a connection factory"),
                (lambda: self.poll("all orders"), "name of a table or a SELECT"),
                (lambda: self.poll(order_by="id desc"), "plain column names"),
                (lambda: self.poll(max_per_poll=0), "from 1 to"),
                (lambda: self.poll(order_by="item"), 'order_by="created_at", key="item"'),
                (lambda: self.poll(order_by="created_at"), 'distinguish them, such as key="id"'),
                (lambda: self.poll(order_by="created_at", key="id"), "too many to track"),
            ]:
                with (
                    self.subTest(pattern),
                    self.assertRaisesRegex((TypeError, ValueError), pattern),
                ):
                    invalid_call()
        self.assertEqual(self.state, {})

    def test_declaration(self) -> None:
        def confirm(rows: Any) -> None: ...

        source = new_rows(
            self.connect,
            "select * from shop.orders o",
            batch=5,
            secrets="DB_URL",
            name="orders",
            expect="0 8 * * *",
        )
        declared = workflow(on=source)(confirm)
        expected = {
            "kind": "function",
            "what": ["new_rows(shop.orders)"],
            "every": 60_000,
            "timeout": 300_000,
            "batch": 5,
            "secrets": ["DB_URL"],
        }
        expected.update(name="orders", expect="0 8 * * *")
        self.assertLessEqual(expected.items(), declared.definition["trigger"].items())


class ExistingRowsTest(NewRowsTestCase):
    """Polls as a node does, which lets existing rows wait for a choice."""

    def reset(self, schema: str = ORDERS) -> None:
        super().reset(schema)
        self.status: int | bool = 0

    def poll(self, source: str = "orders", **options: Any) -> list[Any]:
        trigger = new_rows(self.connect, source, **options)
        found, self.status = trigger.poll(self.state, self.status)
        return [row["id"] for row in found]

    def test_existing_rows_wait_while_new_ones_start(self) -> None:
        self.insert(1, 2, 4)
        self.assertEqual((self.poll(), self.status), ([], 3))
        self.insert(3, 5)
        self.assertEqual((self.poll(), self.status), ([3, 5], 3))
        self.insert(6)
        self.assertEqual(self.poll(existing=True), [1, 2, 4, 6])
        self.assertIs(self.status, True)
        self.assertEqual(self.poll(), [])

    def test_skipping_is_final(self) -> None:
        self.insert(1, 2)
        self.poll()
        self.insert(3)
        self.assertEqual(self.poll(existing=False), [3])
        self.assertIs(self.status, False)
        self.assertEqual(self.poll(existing=True), [])

    def test_choice_before_the_first_poll(self) -> None:
        for choice, expected in ((True, [1]), (False, [])):
            self.reset()
            self.insert(1)
            self.status = choice
            self.assertEqual([self.poll(), self.poll()], [expected, []])

    def test_nothing_waits_in_an_empty_table_or_a_running_trigger(self) -> None:
        self.assertEqual((self.poll(), self.status), ([], 0))
        self.insert(1)
        self.assertEqual((self.poll(), self.status), ([1], 0))
        self.reset()
        self.insert(1, 2)
        self.assertEqual(self.poll(existing=True, max_per_poll=1), [1])
        self.assertEqual((self.poll(), self.status), ([2], 0))

    def test_each_row_gets_one_run(self) -> None:
        self.patch(MIN_WINDOW=4, BUCKET_ROWS=6, MAX_BLOBS=3)
        for seed in range(100):
            with self.subTest(seed=seed):
                self.check_history(random.Random(seed))

    def check_history(self, rng: random.Random) -> None:
        """Mixes equal timestamps, large rows and deletions with a choice at a random time."""
        self.reset()
        ids = count(1)
        ties = rng.choice([1, 3, 9])
        expected: set[int] = set()

        def insert(rows: int) -> None:
            for id in islice(ids, rows):
                item = rng.choice(["tea", "tea", b"blob"])
                self.insert(id, item=item, at=f"2027-01-01 {id // ties:05}")
                expected.add(id)

        options: dict[str, Any] = {
            "order_by": "created_at",
            "key": "id",
            "max_per_poll": rng.randint(3, 12),
        }
        existing = rng.randint(1, 60)
        insert(existing)
        found = self.poll(**options)
        self.assertEqual((found, self.status), ([], existing))
        chosen_at = rng.randint(0, 5)
        for step in range(100):
            if step == chosen_at:
                self.assertTrue(all(id > existing for id in found))
                self.status = True
            if step < 10:
                insert(rng.randint(0, 2))
                deleted = rng.randint(1, existing)
                self.db.execute("delete from orders where id = ?", [deleted])
                expected -= {deleted} - set(found)
            rows = self.poll(**options)
            self.assertLessEqual(len(rows), options["max_per_poll"])
            found += rows
        self.assertEqual(sorted(found), sorted(expected))
        self.assertNotIn("existing", self.state)
