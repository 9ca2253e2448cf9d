"""The test clock."""

from __future__ import annotations

import time


def real_time() -> float:
    """Returns monotonic seconds from a source that libraries such as freezegun do not replace."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)


class Clock:
    """Tracks real time from the start of a test, except when it is paused or advanced.

    The node's log time (node/testnode/clock.go) advances equally, but it started with the
    first test. So only durations may be sent to the node, never points in time.
    """

    def __init__(self) -> None:
        self._skipped = 0.0
        self._paused_at: float | None = None
        self._epoch = time.time() - real_time()

    def monotonic(self) -> float:
        return (self._paused_at or real_time()) + self._skipped

    def time(self) -> float:
        return self._epoch + self.monotonic()

    def time_ns(self) -> int:
        return int(self.time() * 1e9)

    def set(self, seconds: float) -> None:
        """Sets the time since the epoch, without affecting the monotonic time."""
        self._epoch = seconds - self.monotonic()

    def skip(self, seconds: float) -> None:
        self._skipped += seconds

    @property
    def paused(self) -> bool:
        return self._paused_at is not None

    def set_paused(self, paused: bool) -> None:
        if paused:
            self._paused_at = self._paused_at or real_time()
        elif self._paused_at is not None:
            self._skipped, self._paused_at = self._skipped - (real_time() - self._paused_at), None
