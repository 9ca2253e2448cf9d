"""Errors for writes whose outcome is unknown, and the keys with which they are retried."""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Mapping

MAY_BE_APPLIED = "the change may have been applied, or may be applied later"

_PREFIX = "retry-"
_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

# The POST routes that change nothing.
_READS = ("/api/await_runs", "/api/await_calls", "/api/check_runtime", "/api/hold_blobs")


class OutcomeUnknown(Exception):
    """A client's write has failed, but it may have been applied, or may be applied later.

    The exception is also an instance of the class for its cause, usually ConnectionError.

    retry_key: pass it to Client.with_retry_key() to retry safely. It is None if the key has
        expired, and for Run.cancel(), which is always safe to repeat.
    """

    retry_key: str | None = None

    def __str__(self) -> str:
        text = annotate(super().__str__())
        if self.retry_key:
            text += (
                ". To retry safely, repeat the call within ten minutes on"
                f" client.with_retry_key({self.retry_key!r})"
            )
        return text


class OutcomeUnknownConnectionError(OutcomeUnknown, ConnectionError):
    pass


class OutcomeUnknownRuntimeError(OutcomeUnknown, RuntimeError):
    pass


class OutcomeUnknownLookupError(OutcomeUnknown, LookupError):
    pass


class OutcomeUnknownTypeError(OutcomeUnknown, TypeError):
    pass


class OutcomeUnknownPermissionError(OutcomeUnknown, PermissionError):
    pass


_SUBCLASSES: dict[type[Exception], type[OutcomeUnknown]] = {
    ConnectionError: OutcomeUnknownConnectionError,
    RuntimeError: OutcomeUnknownRuntimeError,
    LookupError: OutcomeUnknownLookupError,
    PermissionError: OutcomeUnknownPermissionError,
    TypeError: OutcomeUnknownTypeError,
}


def annotate(message: str) -> str:
    """Adds the unknown outcome to a message, unless the node has already done so."""
    return message if MAY_BE_APPLIED in message else f"{message}; {MAY_BE_APPLIED}"


def error(kind: type[Exception], message: str, unknown: bool) -> Exception:
    """Returns an exception of a built-in class, which is also an OutcomeUnknown if unknown is set."""
    return _SUBCLASSES[kind](message) if unknown else kind(message)


def reword(exc: Exception, kind: type[Exception], message: str) -> Exception:
    """Returns an exception of another built-in class, with the outcome and retry key of exc."""
    if not isinstance(exc, OutcomeUnknown):
        return kind(message)
    reworded = _SUBCLASSES[kind](message)
    reworded.retry_key = exc.retry_key
    return reworded


def is_write(method: str, path: str) -> bool:
    """Reports whether a request changes the state. An upload alone does not."""
    return method == "POST" and path not in _READS


def may_be_applied(status: int, document: Mapping[str, object]) -> bool:
    """Reports whether a write may be applied despite this error response."""
    if "outcome" in document:
        return document["outcome"] != "not_applied"
    return status >= 500 and document.get("error") != "importing"  # an older node or a proxy


def new_key(milliseconds: int) -> str:
    """Returns a retry key, which is a ULID with a prefix."""
    return _PREFIX + _base32(milliseconds << 80 | int.from_bytes(os.urandom(10), "big"), 26)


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
    return "".join(_ALPHABET[number >> 5 * place & 31] for place in reversed(range(digits)))


class Retry:
    """The retry of one write. Copies of a client share it."""

    def __init__(self, key: str | None) -> None:
        if key is None:
            raise ValueError("there is no retry key: check whether the change was applied")
        if not re.fullmatch(f"{_PREFIX}[0-7][{_ALPHABET}]{{25}}", key):
            raise ValueError(f"{key!r} is not a retry key: use the retry_key of the exception")
        self.key = key
        self.succeeded = False
