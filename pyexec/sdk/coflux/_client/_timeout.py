"""The client's timeout, which counts only the time in which a request makes no progress."""

from __future__ import annotations

import math
import time


class IdleTimeout:
    """The time that a request has left, across all its attempts."""

    def __init__(self, seconds: float | None) -> None:
        self._progress_at = time.monotonic()
        self._deadline = self._progress_at + (math.inf if seconds is None else seconds)

    @property
    def expired(self) -> bool:
        return time.monotonic() >= self._deadline

    def limit(self, seconds: float, extra: float = 0) -> float:
        """Shortens a wait to the remaining time plus extra. The result is always positive."""
        return max(min(seconds, self._deadline - time.monotonic() + extra), 0.001)

    def start_transfer(self) -> None:
        self._progress_at = time.monotonic()

    def record_progress(self) -> None:
        """Extends the deadline by the time that the latest chunk of a transfer took."""
        now = time.monotonic()
        self._deadline += now - self._progress_at
        self._progress_at = now
