"""How a trigger reports an event that it cannot deliver, without blocking the events after it."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Skipped:
    """Stands in a trigger's results for something that it could not deliver, such as a broken mail.

    It gets a run of its own, also with `batch=`. That run fails with the reason before the workflow
    is called, so it shows in the run history and in alerts. Your own `@trigger` can return it, too.

    reason: what was skipped, why, and what to do about it.
    """

    reason: str
