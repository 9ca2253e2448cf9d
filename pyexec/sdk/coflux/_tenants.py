"""Tenants: the customers among which a token's share of the mesh is divided."""

from __future__ import annotations

import contextlib
import contextvars
import uuid
from collections.abc import Iterator

_MAX_BYTES = 200  # as in scheduler/core/tenants.go

_current = contextvars.ContextVar("coflux_tenant", default="")


def tenant(name: str | int | uuid.UUID | None) -> contextlib.AbstractContextManager[None]:
    """Names the customer of the runs that a block submits: `with coflux.tenant(account.id): ...`.

    Tenants take turns within their token's share, so that one's backlog does not delay the others.
    It applies to a Client, an Outbox, Django tasks and Celery tasks.

    name: the customer's ID, or None for no tenant.
    """
    return _using(encode(name))


@contextlib.contextmanager
def _using(name: str) -> Iterator[None]:
    token = _current.set(name)
    try:
        yield
    finally:
        _current.reset(token)


def current() -> str:
    """Returns the tenant of the enclosing block, or ""."""
    return _current.get()


def encode(name: object) -> str:
    """Returns the text of a tenant, or "" for None."""
    if name is None:
        return ""
    if isinstance(name, bool) or not isinstance(name, (str, int, uuid.UUID)):
        raise TypeError(
            f"a tenant must be a string, an integer or a UUID, not {type(name).__name__}: pass the"
            " customer's ID"
        )
    text = str(name)
    is_one_line = text.isprintable() and text == text.strip()
    if not is_one_line or not 0 < len(text.encode()) <= _MAX_BYTES:
        raise ValueError(
            f"a tenant must be one line of 1 to {_MAX_BYTES} bytes, without surrounding spaces, not"
            f" {text!r}: pass the customer's ID, or None"
        )
    return text
