"""Recognizes writes that are safe to repeat or have an unknown outcome, and creates retry keys."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Mapping

_PREFIX = "retry-"
_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_PAIRS = [first + second for first in _ALPHABET for second in _ALPHABET]

# The POST routes that change nothing.
_READS = (
    "/api/await_runs",
    "/api/await_calls",
    "/api/check_runtime",
    "/api/hold_blobs",
    "/api/inspect_celery",
    "/api/unmask_result",
)

# The POST routes that are safe to repeat without a request ID of their own. A batch has one for
# each item.
_REPEATABLE = ("/api/await_runs", "/api/await_calls", "/api/hold_blobs", "/api/submit_workflows")


def is_repeatable(method: str, path: str, body: object) -> bool:
    """Reports whether a request may go to another node while a silent one may still serve it.

    That one may do so after the caller's later requests. The mesh remembers a request ID until it
    refuses it as expired, so such a write has no effect then.
    """
    has_id = isinstance(body, dict) and "requestId" in body
    return has_id or method == "GET" or path in _REPEATABLE


def is_write(method: str, path: str) -> bool:
    """Reports whether a request changes the state. An upload alone does not."""
    return method == "POST" and path not in _READS


def may_be_applied(status: int, document: Mapping[str, object]) -> bool:
    """Reports whether a write may be applied despite this error response."""
    if "outcome" in document:
        return document["outcome"] != "not_applied"
    return status >= 500  # from a proxy


def new_key(milliseconds: int) -> str:
    """Returns a retry key, which is a ULID with a prefix."""
    return _PREFIX + _base32(milliseconds << 80 | int.from_bytes(os.urandom(10), "big"), 26)


def item_key(key: str, index: int) -> str:
    """Derives the retry key of an item of submit_many() from that of the call."""
    digest = hashlib.sha256(f"{key} {index}".encode()).digest()
    return key[:-16] + _base32(int.from_bytes(digest[:10], "big"), 16)


def request_id(key: str, path: str, body: Mapping[str, object]) -> str:
    """Derives the id of a write from its retry key and its subject, as the Go client does."""
    ulid = key.removeprefix(_PREFIX)
    subject = [
        f"{name}={body[name]}" for name in ("name", "module", "target", "key") if name in body
    ]
    text = "\n".join([ulid, path, *subject, "1"])
    digest = hashlib.sha256(text.encode(errors="surrogatepass")).digest()
    return ulid[:10] + _base32(int.from_bytes(digest[:10], "big"), 16)


def _base32(number: int, digits: int) -> str:
    """Encodes a number with an even number of digits."""
    return "".join([_PAIRS[number >> shift & 1023] for shift in range(5 * digits - 10, -1, -10)])


class Retry:
    """The retry of one write. Copies of a client share it."""

    def __init__(self, key: str | None) -> None:
        if key is None:
            raise ValueError("there is no retry key: check whether the change was applied")
        if not re.fullmatch(f"{_PREFIX}[0-7][{_ALPHABET}]{{25}}", key):
            raise ValueError(f"{key!r} is not a retry key: use the retry_key of the exception")
        self.key = key
        self.succeeded = False

    def check_unused(self) -> None:
        if self.succeeded:  # the mesh would drop another write as a duplicate
            raise ValueError("the retry has succeeded: use the original client for other calls")
