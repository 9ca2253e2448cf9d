"""Fetches the sales of all stores in parallel. Each call runs in its own process, on any node."""

import random

from coflux import task, workflow


@task(retries=8)
def fetch(store):
    if random.random() < 0.1:
        raise ConnectionError(f"store {store} is not responding")
    return [random.randint(1, 100) for _ in range(5)]


@workflow(durable=True)
def report(stores: int = 4):
    sales = fetch.map(range(stores))
    print("sold", sum(map(sum, sales)), "in", stores, "stores")
    return {store: max(days) for store, days in enumerate(sales)}
