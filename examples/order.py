"""Processes an order in durable steps, and undoes them if one fails.

    coflux dev --nodes 3 --path examples --repo order
    coflux submit order/place chair 4           # from another terminal

While it runs, stop a node with kill -9: the order resumes on another node. Order a sofa to see the
payment fail.
"""

import time

from coflux import task, workflow


@task(retries=5)
def reserve(item: str, count: int):
    time.sleep(2)
    return f"{count} x {item}"


@task
def release(reservation: str):
    print("back on the shelf:", reservation)


# If the node is lost, the card may already have been charged, so the task is not restarted.
@task(restart=False)
def charge(reservation: str):
    time.sleep(2)
    if "sofa" in reservation:
        raise ValueError("the card has expired")
    return "paid"


@task(retries=5)
def ship(reservation: str):
    time.sleep(2)
    return f"{reservation} is on its way"


@workflow(durable=True)
def place(item: str, count: int = 1):
    reservation = reserve(item, count)
    try:
        charge(reservation)
    except Exception:
        release(reservation)
        raise
    return ship(reservation)
