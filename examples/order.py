"""Processes an order in durable steps, and undoes them if the payment is declined.

    coflux dev --nodes 3 --path examples --repo order
    coflux submit order/place chair 4 A-17      # from another terminal

While it runs, stop a node with kill -9: the order resumes on another node, and the card is charged
once, even if you submit order A-17 again. Each payment is a file in examples/payments. Order a sofa
to see the payment fail.
"""

import time
from pathlib import Path

from coflux import EffectRefused, current, task, workflow

PAYMENTS = Path(__file__).with_name("payments")


def gateway_charge(description: str, idempotency_key: str) -> None:
    """Stands in for a payment provider, which ignores a request whose key it has seen."""
    if "sofa" in description:
        raise EffectRefused("the card has expired")
    PAYMENTS.mkdir(exist_ok=True)
    try:
        (PAYMENTS / idempotency_key).touch(exist_ok=False)
        print("charged for", description)
    except FileExistsError:
        print("already charged for", description)
    time.sleep(2)  # the card is charged, but the response has not arrived


@task(retries=5)
def reserve(item: str, count: int):
    time.sleep(2)
    return f"{count} x {item}"


@task
def release(reservation: str):
    print("back on the shelf:", reservation)


# If its node is lost, the task runs again with the same idempotency key.
@task(once="charge:{order_id}")
def charge(order_id: str, reservation: str):
    gateway_charge(reservation, current().idempotency_key)


@task(retries=5)
def ship(reservation: str):
    time.sleep(2)
    return f"{reservation} is on its way"


@workflow(durable=True)
def place(item: str, count: int = 1, order_id: str = ""):
    reservation = reserve(item, count)
    try:
        charge(order_id or current().run_id, reservation)
    except EffectRefused:  # after any other error, the card may have been charged
        release(reservation)
        raise
    return ship(reservation)
