"""Skipped lets a trigger report an undeliverable event without blocking later events."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Skipped:
    """A placeholder in a trigger's results for an undeliverable event, such as a malformed email.

    It gets its own run, even with `batch=`. That run fails with the reason before the workflow is
    called, so it appears in the run history and in alerts. Your own `@trigger` can also return it.

    reason: what was skipped, why, and what to do about it.
    """

    reason: str
