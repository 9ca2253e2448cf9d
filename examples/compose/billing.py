"""The workflow that the node runs."""

import os

import coflux
import psycopg

TAX_PERCENT = 20


@coflux.task()
def add_tax(cents: int) -> int:
    return cents + cents * TAX_PERCENT // 100


@coflux.task(retries=5)
def store_invoice(order_id: str, cents: int) -> None:
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        # A retry may follow an attempt that has already committed.
        db.execute("INSERT INTO invoices VALUES (%s, %s) ON CONFLICT DO NOTHING", (order_id, cents))


@coflux.workflow(durable=True)
def invoice(order_id: str, cents: int) -> int:
    total = add_tax(cents)
    store_invoice(order_id, total)
    return total
