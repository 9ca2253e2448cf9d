"""Reserves an item, waits for payment and ships the item, or undoes the completed steps."""

import json
import os
from http.client import HTTPException
from typing import Any, TypedDict
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from coflux import Retries, current, task, wait_for_event, workflow

PAYMENT_TIMEOUT = "1h"


class Payment(TypedDict):
    status: str
    cents: int


class Rejected(Exception):
    """The service declined the request and made no changes."""


class Unavailable(Exception):
    """The request may or may not have taken effect."""


# There is no retry limit, because a step can be undone only once its outcome is known.
@task(retries=Retries(backoff=(1, 30), when=Unavailable), secrets=("SERVICES_URL",))
def call(action: str, order: str, **fields: str | int) -> Any:
    """Calls a service. Every attempt sends the same key, so the action takes effect once."""
    body = json.dumps({"order": order, **fields}).encode()
    url = f"{os.environ['SERVICES_URL']}/{action}"
    headers = {"Content-Type": "application/json", "Idempotency-Key": current().idempotency_key}
    request = Request(url, body, headers)
    try:
        with urlopen(request, timeout=30) as response:
            return json.load(response)
    except HTTPError as error:
        with error:
            if error.code == 422:
                raise Rejected(json.load(error)["error"]) from None
        if error.code == 429 or error.code >= 500:
            raise Unavailable(f"{action}: {error}") from None
        raise RuntimeError(f"{action}: {error}") from None
    except (OSError, HTTPException) as error:
        raise Unavailable(f"{action}: {error}") from None


def wait_for_payment(order: str) -> Payment:
    payment: Payment
    try:
        payment = wait_for_event(f"payment:{order}", Payment, timeout=PAYMENT_TIMEOUT)
    except TimeoutError:
        # The callback may be late or lost. Closing the payment makes its status final.
        payment = call("close_payment", order)
    return payment


@workflow(durable=True, once="order:{order}")
def place(order: str, item: str, cents: int, address: str) -> str:
    undo: list[str] = []
    try:
        call("reserve", order, item=item)
        undo.append("release")

        call("open_payment", order, cents=cents)
        payment = wait_for_payment(order)
        if payment["status"] != "paid":
            raise Rejected(f"payment {payment['status']}")
        undo.append("refund")
        if payment["cents"] != cents:
            raise Rejected(f"paid {payment['cents']} cents instead of {cents}")

        call("ship", order, address=address)
    except Rejected as error:
        for action in reversed(undo):
            call(action, order)
        return f"cancelled: {error}"
    return "shipped"
