"""Creates both databases if necessary, and adds sales: python sample_data.py COUNT."""

import os
import sqlite3
import sys
from contextlib import closing

SHOP = """
CREATE TABLE IF NOT EXISTS sales (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    sold_at TEXT NOT NULL, product TEXT NOT NULL, cents INTEGER NOT NULL
);
"""
WAREHOUSE = """
CREATE TABLE IF NOT EXISTS sales (id INTEGER PRIMARY KEY, day TEXT, product TEXT, cents INTEGER);
CREATE TABLE IF NOT EXISTS rejected (id INTEGER PRIMARY KEY, reason TEXT);
CREATE VIEW IF NOT EXISTS revenue AS SELECT day, sum(cents) AS cents FROM sales GROUP BY day;
"""


def add_sales(count: int, sold_at: str = "2026-03-01T23:30:00-05:00") -> None:
    with closing(sqlite3.connect(os.environ["WAREHOUSE_DB"])) as db:
        db.executescript(WAREHOUSE)
    with closing(sqlite3.connect(os.environ["SHOP_DB"])) as db, db:
        db.executescript(SHOP)
        db.executemany("INSERT INTO sales VALUES (NULL, ?, 'tea', 400)", [(sold_at,)] * count)


if __name__ == "__main__":
    add_sales(int(sys.argv[1]))
