"""Extends examples/card-payments for TestLedgerOfShop."""

import os
import signal
import uuid
from datetime import datetime
from urllib.request import urlopen

import services
import shop

from coflux import EffectRefused, EffectUnknown, current, task, workflow


def traced_urlopen(request, timeout):
    request.add_header("Run", current().run_id)
    request.add_header("Reference", current()._key)  # which does not count as reading the key
    response = urlopen(request, timeout=600)
    if response.headers["Crash"]:
        os.kill(os.getpid(), signal.SIGKILL)
    return response


services.urlopen = traced_urlopen


def post_without_key(action, **fields):
    try:
        return services.post(action, "", **fields)
    except services.Unavailable as error:
        raise EffectUnknown(str(error)) from None


@task(once="charge:{order}", once_compare=["cents"])
def charge_without_key(order, cents, card):
    return post_without_key("charge", order=order, cents=cents, card=card)


@task(once="ship:{order}")
def ship_without_key(order, payment, address):
    return post_without_key("ship", order=order, payment=payment, address=address)


@task(once="refund:{payment}")
def refund_without_key(order, payment):
    if not services.is_shipped(payment):
        shop.forget_undone(f"charge:{order}")
        post_without_key("refund", order=order, payment=payment)


def sell(order, cents, cards, address):
    charge, ship, refund = shop.charge, shop.ship, shop.refund
    if order.startswith("plain"):
        charge, ship, refund = charge_without_key, ship_without_key, refund_without_key
    for card in cards:
        try:
            payment = charge(order, cents, card)
            break
        except EffectRefused:
            if card == cards[-1]:
                raise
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


# The remaining workflows are not deterministic.


def has_charged(order):
    """Reports whether this run has made a charge, unless the operator has removed the guard."""
    return services._request("guard", {"order": order, "run": current().run_id}, {})["charged"]


@workflow(strict=True, concurrency={"order:{order}": 1}, keep_limits=True)
def place_unless_charged(order, cents, card, address):
    if has_charged(order):
        return "already handled"
    return sell(order, cents, [card], address)


@task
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
