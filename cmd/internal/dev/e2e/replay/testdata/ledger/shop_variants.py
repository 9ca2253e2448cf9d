"""Extends examples/card-payments for TestLedgerOfShop."""

import json
import os
import uuid
from datetime import datetime
from urllib.request import urlopen

import services
import shop
import shop_clients

from coflux import (
    EffectRefused,
    EffectUnknown,
    Retries,
    State,
    current,
    task,
    wait_for_event,
    workflow,
)

# The version that is rolled back sets this.
IS_BAD = False


def traced_urlopen(request, timeout):
    for name, value in shop_clients.trace_headers().items():
        request.add_header(name, value)
    if request.selector in ("/charge", "/ship", "/refund"):
        order = json.loads(request.data)["order"]
        request.full_url = shop_clients.provider_url(order) + request.selector
    response = urlopen(request, timeout=600)
    shop_clients.crash_if_asked(response.headers)
    return response


services.urlopen = traced_urlopen


def post_without_key(action, **fields):
    try:
        return services.post(action, "", **fields)
    except services.Unavailable as error:
        raise EffectUnknown(str(error)) from None


@task(once="charge:{order}", once_compare=["cents"])
def charge_without_key(order, cents, card):
    if IS_BAD:
        print("charging")  # a change that must not repeat the charge
    return post_without_key("charge", order=order, cents=cents, card=card)


@task(once="ship:{order}")
def ship_without_key(order, payment, address):
    return post_without_key("ship", order=order, payment=payment, address=address)


@task(once="refund:{payment}")
def refund_without_key(order, payment):
    if not services.is_shipped(payment):
        shop.forget_undone(f"charge:{order}")
        post_without_key("refund", order=order, payment=payment)


# These leave it to the node to tell which errors may be retried.
RETRIES = Retries(30, backoff=(0.05, 0.5))


@task(once="charge:{order}", once_compare=["cents"], retries=RETRIES)
def charge_with_library(order, cents, card):
    return shop_clients.post("charge", order=order, cents=cents, card=card)


@task(once="ship:{order}", retries=RETRIES)
def ship_with_library(order, payment, address):
    return shop_clients.post("ship", order=order, payment=payment, address=address)


@task(once="refund:{payment}", retries=RETRIES)
def refund_with_library(order, payment):
    if not services.is_shipped(payment):
        shop.forget_undone(f"charge:{order}")
        shop_clients.post("refund", order=order, payment=payment)


def is_mispriced(order):
    return IS_BAD and int(order.rpartition("-")[2]) % 3 > 0


@task(inline=True)
def price(order, cents):
    return cents * 100 if is_mispriced(order) else cents


def tasks_for(order):
    if order.startswith("keyed"):
        return shop.charge, shop.ship, shop.refund
    if order.startswith("plain"):
        return charge_without_key, ship_without_key, refund_without_key
    return charge_with_library, ship_with_library, refund_with_library


def sell(order, cents, cards, address):
    charge, ship, refund = tasks_for(order)
    if os.environ.get("HAS_PRICES"):  # elsewhere, all calls of checkout() have once=
        cents = price(order, cents)
    if address == "abroad":
        services._request("customs", {"order": order}, {})
        wait_for_event(f"cleared {order}", timeout=None)
    else:
        assert not is_mispriced(order)
    for card in cards:
        try:
            payment = charge(order, cents, card)
            break
        except EffectRefused:
            if card == cards[-1]:
                raise
    assert not IS_BAD or is_mispriced(order)  # the others fail after a right charge
    try:
        return ship(order, payment, address)
    except EffectRefused:
        refund(order, payment)
        raise


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place(order, cents, card, address):
    return sell(order, cents, [card], address)


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place_with_fallback(order, cents, card, address):
    return sell(order, cents, [card, "backup"], address)


@workflow(once="checkout:{order}")
def checkout(order, cents, card, address):
    return sell(order, cents, [card], address)


@task
def book(order):
    services._request("book", {"order": order}, {})


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place_and_book(order, cents, card, address):
    """Must not succeed, and mark the order as booked, if the call that it never reads fails."""
    parcel = sell(order, cents, [card], address)
    book.submit(order)
    State(f"booked:{order}").set(True)
    return parcel


# The remaining workflows are not deterministic.


def has_charged(order):
    """Reports whether this run has made a charge, unless the operator has removed the guard."""
    return services._request("guard", {"order": order, "run": current().run_id}, {})["charged"]


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place_unless_charged(order, cents, card, address):
    if has_charged(order):
        return "already handled"
    return sell(order, cents, [card], address)


@task(inline=True)
def confirm(order, run):
    """Has an effect that nothing declares. The gateway ignores only a repeat of the same call."""
    services._request("confirm", {"order": order, "run": run}, {})


def confirm_and_sell(order, cents, card, address, run):
    confirm(order, run)
    return sell(order, cents, [card], address)


@task
def settle(order, cents, card, address, run, at):
    return confirm_and_sell(order, cents, card, address, run)


@workflow(strict=True)
def settle_in_child(order, cents, card, address, run, request):
    return confirm_and_sell(order, cents, card, address, run)


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place_with_time(order, cents, card, address):
    return settle(order, cents, card, address, current().run_id, datetime.now())


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place_with_uuid(order, cents, card, address):
    return settle_in_child(order, cents, card, address, current().run_id, str(uuid.uuid4()))
