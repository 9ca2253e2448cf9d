"""Streams outside of a run."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

from coflux._streams import Steps

if TYPE_CHECKING:
    from collections.abc import Iterator


class Made:
    """The items of a generator outside of a run, each made when it is first wanted."""

    def __init__(self, generator: object) -> None:
        self._steps = Steps(generator)
        self._items: list[Any] = []
        self._end: BaseException | None = None
        self._lock = threading.Lock()

    def read(self, start: int, stop: int | None, step: int) -> Iterator[Any]:
        position = start
        while (stop is None or position < stop) and self._has(position):
            yield self._items[position]
            position += step

    def _has(self, position: int) -> bool:
        with self._lock:
            while len(self._items) <= position and self._end is None:
                try:
                    self._items.append(self._steps.next())
                except BaseException as exc:
                    self._end = exc
        if len(self._items) > position:
            return True
        if isinstance(self._end, (StopIteration, StopAsyncIteration)):
            return False
        assert self._end is not None
        raise self._end
