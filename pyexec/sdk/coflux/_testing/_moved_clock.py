"""Moves the clock that a workflow reads directly, so that check_replay finds what depends on it."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest import mock

from coflux._execution import _context

# Seconds by which each attempt is later than the one before. The day, weekday and hour all change.
_PER_ATTEMPT = 25 * 3600 + 61
# Seconds, times the number of earlier attempts, that pass between two readings.
_PER_READING = 3661

_FUNCTIONS = "time", "monotonic", "perf_counter"


class Offset:
    """How far the clock is ahead in one attempt.

    namespace: the globals of the workflow's module. Libraries keep the real clock.
    """

    def __init__(self, namespace: dict[str, Any] | None, earlier_attempts: int) -> None:
        self.namespace, self._earlier_attempts = namespace, earlier_attempts
        self._readings = 0

    def next(self) -> int:
        """Returns the seconds to add to the next reading."""
        self._readings += 1
        return self._earlier_attempts * (_PER_ATTEMPT + self._readings * _PER_READING)


@contextmanager
def patch() -> Iterator[None]:
    """Makes the time module apply the clock_offset of the current execution."""
    with ExitStack() as patches:
        for function in _FUNCTIONS:
            for name, unit in ((function, 1), (f"{function}_ns", 10**9)):
                patches.enter_context(
                    mock.patch.object(time, name, _Moved(getattr(time, name), unit))
                )
        yield


class _Moved:
    """A clock function. Like a built-in function, it does not become a method of a class."""

    def __init__(self, read: Callable[[], float], unit: int) -> None:
        self._read, self._unit = read, unit

    def __call__(self) -> float:
        offset: Offset | None = getattr(_context.entered(), "clock_offset", None)
        if offset is None or sys._getframe(1).f_globals is not offset.namespace:
            return self._read()
        return self._read() + offset.next() * self._unit
