"""The settings that new_mail passes to the IMAP poller."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple


class Account(NamedTuple):
    """The options of new_mail that a poll needs."""

    host: str
    port: int
    starttls: bool
    ca_file: str | None
    user: str
    password_secret: str | None
    oauth_token: Callable[[], str] | None
    folder: str
    max_size: int
    timeout: float
