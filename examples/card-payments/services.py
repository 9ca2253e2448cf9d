"""The client of the payment provider and the carrier. It turns each response into an outcome."""

import json
import os
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from coflux import EffectRefused, EffectUnknown


class Unavailable(Exception):
    """The request may or may not have had its effect. Repeat it with the same idempotency key."""


def post(action: str, idempotency_key: str, **fields: str | int) -> str:
    """Has an effect, and returns its ID."""
    return str(_request(action, fields, {"Idempotency-Key": idempotency_key})["id"])


def is_shipped(payment: str) -> bool:
    """Reports whether an order has shipped for a payment."""
    return bool(_request("status", {"payment": payment}, {})["shipped"])


def _request(action: str, fields: dict[str, str | int], headers: dict[str, str]) -> Any:
    url = f"{os.environ['SERVICES_URL']}/{action}"
    headers = {"Content-Type": "application/json", **headers}
    try:
        with urlopen(Request(url, json.dumps(fields).encode(), headers), timeout=30) as response:
            return json.load(response)
    except HTTPError as error:
        with error:
            if error.code == 402:  # such as a declined card: nothing has happened
                raise EffectRefused(json.load(error)["error"]) from None
        if error.code == 409:  # an interrupted call has used the key, as with another card
            raise EffectUnknown(f"{action}: the key was used with other parameters") from None
        if error.code == 429 or error.code >= 500:
            raise Unavailable(f"{action}: {error}") from None
        raise RuntimeError(f"{action}: {error}") from None
    except (OSError, HTTPException) as error:
        raise Unavailable(f"{action}: {error}") from None
