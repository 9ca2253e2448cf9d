"""Tests new_rows with one driver against a real server: rows.py DRIVER URL_OR_PORT."""

from __future__ import annotations

import datetime
import decimal
import importlib
import random
import sys
import threading
import time
import unittest
from contextlib import closing
from typing import Any
from unittest import mock

from coflux import new_rows
from coflux._sources import _database

DRIVER, ADDRESS = sys.argv[1:]
MYSQL = DRIVER == "pymysql"


def connect(**options: Any) -> Any:
    driver = importlib.import_module(DRIVER)
    if MYSQL:
        return driver.connect(
            host="127.0.0.1", port=int(ADDRESS), user="root", database="test", **options
        )
    return driver.connect(ADDRESS, **options)


def execute(*statements: str) -> None:
    with closing(connect()) as db:
        for statement in statements:
            db.cursor().execute(statement)
        db.commit()


class RowsTest(unittest.TestCase):
    def setUp(self) -> None:
        columns = (
            "created_at datetime(6) default now(6), scan blob"
            if MYSQL
            else "created_at timestamptz default now(), scan bytea"
        )
        execute(
            "drop table if exists orders",
            f"create table orders (id serial primary key, item text, total decimal(9, 2), {columns})",
        )

    def test_values_and_percent_signs(self) -> None:
        execute(
            "insert into orders (item, total, scan) values ('100% tea', 1.10, 'abc'), ('coffee', 1, null)"
        )
        orders, state = new_rows(connect, "select * from orders where item like '100%';"), {}
        (row,) = orders(state)
        self.assertIsInstance(row.pop("created_at"), datetime.datetime)
        self.assertEqual(
            (row, type(row["scan"])),
            (
                {"id": 1, "item": "100% tea", "total": decimal.Decimal("1.10"), "scan": b"abc"},
                bytes,
            ),
        )
        self.assertEqual(orders(state), [])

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

    def test_the_standard_syntax_for_a_limit(self) -> None:
        execute("insert into orders (item) values ('tea'), ('coffee')")
        with mock.patch.object(_database, "_FETCH_DRIVERS", (DRIVER,)):
            self.assertEqual(
                [row["id"] for row in new_rows(connect, "orders", max_per_poll=1)({})], [1]
            )

    @unittest.skipIf(MYSQL, "DATETIME has no time zone")
    def test_the_time_zone_of_the_session_does_not_matter(self) -> None:
        execute("insert into orders (item) values ('tea')")
        state: dict[str, Any] = {}
        for zone, count in (("UTC", 1), ("Asia/Tokyo", 0)):
            orders = new_rows(
                lambda zone=zone: connect(options=f"-c timezone={zone}"),
                "orders",
                order_by="created_at",
                key="id",
            )
            self.assertEqual(len(orders(state)), count)

    def test_concurrent_writers(self) -> None:
        committed: list[str] = []

        def write(seed: int) -> None:
            rng = random.Random(seed)
            with closing(connect()) as db:
                for number in range(40):
                    db.cursor().execute(
                        "insert into orders (item) values (%s)", [f"{seed}/{number}"]
                    )
                    time.sleep(rng.choice([0, 0.01, 0.1]))
                    if rng.random() < 0.2:
                        db.rollback()
                    else:
                        db.commit()
                        committed.append(f"{seed}/{number}")

        writers = [threading.Thread(target=write, args=[seed]) for seed in range(4)]
        triggers = [
            (new_rows(connect, "orders", **options), {}, [])
            for options in ({}, {"order_by": "created_at", "key": "id"})
        ]
        for writer in writers:
            writer.start()
        writing = True
        while writing:
            writing = any(writer.is_alive() for writer in writers)
            for poll, state, found in triggers:
                found += poll(state)
        self.assertGreater(len(committed), 100)
        for _, _, found in triggers:
            self.assertEqual(sorted(row["item"] for row in found), sorted(committed))

    @unittest.skipUnless(DRIVER == "psycopg", "once is enough")
    def test_a_backlog_beyond_the_window(self) -> None:
        execute("insert into orders (item) select 'tea' from generate_series(1, 120000)")
        orders, state, ids = new_rows(connect, "select id from orders", max_per_poll=50_000), {}, []
        while found := orders(state):
            ids += [row["id"] for row in found]
        self.assertEqual(ids, list(range(1, 120_001)))
        self.assertEqual(len(state["window"]), 100_000 * 17)


unittest.main(argv=sys.argv[:1])
